"""The scenario in which a follower is asked while it is behind."""

from __future__ import annotations

from capsize.run.scenarios.session import Session

ANSWER_S = 0.5
"""How long the follower stays cut off for its answers. A sound one may answer only when it has caught up."""


def lagging_follower(session: Session) -> None:
    """Change objects while a follower is cut off, and ask it about them before it can catch up."""
    objects = session.objects(8).fill()
    node, leader = session.follower(), session.leader()
    objects.query(node)
    with session.cut(node):
        session.require(objects.change(leader), f"no command succeeded without {node.name}")
        answers = session.beside(lambda: objects.query(node))
        session.until(answers.done, ANSWER_S)
        session.reached(node, "was asked about changes that it had missed")
    answers.result()
    objects.examine()
