"""The scenario that kills a node between two file operations of its own snapshot."""

from capsize.errors import Refused
from capsize.test.scenarios.session import Session

LATE_S = 2.0
"""How long a node that has reached its crash point may take to die."""


def crash_in_own_snapshot(session: Session) -> None:
    """Learn the file operations of a snapshot. Then provoke further ones, and kill a node at another point in each.

    Each crash has its own objects, and the node is examined before the next one could hide or repair a loss.
    """
    node = session.follower()
    session.objects(1).fill()
    session.snapshot(node)  # a node's first snapshot creates files, which later ones overwrite
    session.fill_log(4)
    operations = session.watch(node).without_timers(session.snapshot(node))
    changes = [each for each in operations if not each.startswith("sync")]
    session.require(changes, f"the snapshot of {node.name} showed no file operation of its own")
    has_crashed = has_points = False
    for point in session.each_point(operations):
        has_points = True
        objects, node = session.objects(4).fill(), session.follower()
        objects.add()
        session.caught_up(node)
        with session.arm(node, point) as crash:
            session.provoke_snapshot(node, until=crash.has_come)
            if not crash.wait(LATE_S if crash.has_come() else 0.0):  # not every snapshot takes the same steps
                continue
            has_crashed = True
            session.reached(node, f"crashed {point}")
        session.caught_up(node)
        session.examine(node, objects)
    if not has_points:
        raise Refused("the snapshot has so few crash points that other tests have all of them")
    session.require(has_crashed, f"{node.name} reached no file operation of a snapshot again")
