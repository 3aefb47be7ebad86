"""The part `then`: how the cluster depends on the node after its return. Any other step might repair the node first."""

from collections.abc import Callable, Mapping

from capsize.cluster.node import Node
from capsize.test.scenarios.generated.stage import Stage

ANSWER_S = 0.5
"""How long a follower gets for answers that it need not give."""


def _examine(stage: Stage, leader: Node) -> None:
    session = stage.session
    if stage.tail is not None and len(stage.tail) > len(stage.objects):
        session.lead(leader)
        stage.tail.query(leader)
    session.examine(leader, stage.objects)


def answers(stage: Stage) -> None:
    session = stage.session
    session.until(session.beside(lambda: stage.objects.query(stage.node)).done, ANSWER_S)
    _examine(stage, session.leader())


def leads(stage: Stage) -> None:
    _examine(stage, stage.node)


def votes(stage: Stage) -> None:
    """Of the majority that is left, only the node has the last writes. Whichever node wins must have them, too."""
    session, node = stage.session, stage.node
    if session.leader() is node:
        session.lead(session.others(node)[0])
    session.caught_up()
    behind, away = session.sides(node)
    with session.cut(behind, away):
        session.require(stage.objects[-3:].add(away[0]), f"no command succeeded with the vote of {node.name}")
        with session.cut(node, away):
            session.restart(node)
            session.reached(node, "alone had the last writes of a majority, restarted, and voted")
            winner = session.elected(node, without=away)
            for objects in filter(None, (stage.tail, stage.objects)):
                objects.query(winner)
    _examine(stage, session.leader())


THEN: Mapping[str, Callable[[Stage], None]] = {"answers": answers, "leads": leads, "votes": votes}
