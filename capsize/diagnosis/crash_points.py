"""Names the crash point at which a failed node was crashed, and its last file operations."""

from collections.abc import Collection, Sequence
from typing import NamedTuple

from capsize.history.cluster.crash_points import DEPOSED, RECOVERING, Crash, base_rank, crashes_of
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Operation
from capsize.text.formatting import count, seconds


class CrashText(NamedTuple):
    """What was done to the node, and its file operations up to the point."""

    sentence: str
    operations: tuple[str, ...]


def last_right_ns(operations: Sequence[Operation]) -> int | None:
    """Return when the last but one operation of an example began. Usually only the last one shows the damage."""
    return sorted(op.call_ns for op in operations)[-2] if len(operations) > 1 else None


def by_suspicion(crashes: Sequence[Crash], nodes: Collection[str], right_ns: int | None = None) -> list[Crash]:
    """Return the crashes of these nodes first, beginning with those of their last recovery.

    `right_ns` is the last time at which the damaged data was right; every crash since then is as suspect as those.
    Among equals, points at which more has changed come first, and then later ones. This only orders what is shown
    and tried.
    """
    latest_first = crashes[::-1]
    own = [crash for crash in latest_first if crash.node in nodes]
    last_recovery: list[Crash] = []
    for crash in (each for each in own if each.node == own[0].node):
        last_recovery.append(crash)
        if crash.state not in (RECOVERING, DEPOSED):
            break

    def order(crash: Crash) -> tuple[int, ...]:
        is_rename = crash.point.startswith("after rename")
        is_recent = crash in last_recovery or (right_ns is not None and crash.fault.start_ns >= right_ns)
        return crash.node not in nodes, not is_recent, base_rank(crash.point), not is_rename

    return sorted(latest_first, key=order)


def describe_crash(
    timeline: Timeline, nodes: Collection[str], until_ns: int, right_ns: int | None = None, *, since_ns: int = 0
) -> CrashText | None:
    """Describe the most suspect crash of these nodes in a period, and name that node's other points in it."""
    of_nodes = (each for each in crashes_of(timeline).values() if each.node in nodes)
    crashes = [each for each in of_nodes if since_ns <= each.fault.start_ns <= until_ns]
    if not crashes:
        return None
    first, *others = by_suspicion(crashes, nodes, right_ns)
    verb = "lost its power" if first.fault.facts.loses_unsynced else "was killed"
    sentence = f"{first.node} {verb} `{first.point}` at {seconds(first.fault.start_ns)}"
    points = list(dict.fromkeys(each.point for each in others if each.node == first.node and each.point != first.point))
    if points:
        sentence += f"; also `{points[0]}`"
    if points[1:]:
        sentence += f" and at {count(len(points) - 1, 'more point')}"
    return CrashText(sentence, first.operations)
