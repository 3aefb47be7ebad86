"""Scenarios in which a single write or fsync fails, and the disk works again afterwards."""

import contextlib

from capsize.test.scenarios.generated.story import ask_before_restart
from capsize.test.scenarios.session import Session

FAILURE_S = 2.0
"""How long a node may take from a command to its next write or fsync."""
ANSWER_S = 0.5
"""How long a node whose disk has failed gets for answers that it need not give."""


def failed_write(session: Session) -> None:
    """One write of a node fails, and the node is asked before a restart can repair it. It may refuse, or exit."""
    objects, node = session.objects(4).fill(), session.follower()
    watch = session.watch(node)
    objects[:2].add()
    session.caught_up(node)
    writes = [name for name in watch.operations() if name.startswith("write ")]
    point = f"before {session.rng.choice(writes) if writes else 'write **'}"
    with session.arm(node, point, fail=True) as failure:
        sent = objects.submit()
        session.require(failure.wait(FAILURE_S), f"{node.name} did not come {point}")
        session.until(lambda: all(each.done() for each in sent), ANSWER_S)
        then = "was asked without a restart" if node.process().alive else "exited"
        session.reached(node, f"had one failed {point.removeprefix('before ')}, and {then}")
        ask_before_restart(session, node, objects)
    session.caught_up(node)
    session.examine(node, objects)


def failed_sync(session: Session) -> None:
    """One fsync fails on a follower that the leader needs, and loses its pages, as on Linux. The follower reboots.

    If it has acknowledged the entries all the same, the next leader lacks them. No later command is sent, because its
    fsync could save the same pages.
    """
    objects, node = session.objects(2).fill(), session.follower()
    session.caught_up()
    behind, away = session.sides(node)
    with session.cut(behind, away), contextlib.ExitStack() as cuts:
        with session.arm(node, "before sync **", fail=True) as failure:
            sent = objects[:1].submit(away[0])
            session.require(failure.wait(FAILURE_S), f"{node.name} did not sync a command")
            session.until(lambda: all(each.done() for each in sent), ANSWER_S)
            cuts.enter_context(session.cut(node, away))
        session.reached(node, "was needed for a commit, had one failed fsync, and rebooted")
        objects.query(session.leader(without=away))
    session.examine(node, objects)
