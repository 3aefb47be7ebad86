"""When a removal, or a call that capsize's disk refused, no longer explains the end of a process."""

import re

import numpy as np

from capsize.checker.cluster.trouble import AFTERMATH_NS
from capsize.checker.liveness.limits import ns
from capsize.history.cluster.active_faults import ActiveFault
from capsize.history.cluster.node_status import Status, integer
from capsize.history.cluster.roster import END_NS
from capsize.history.cluster.timeline import Line, Timeline
from capsize.history.columns import OK, History
from capsize.history.json_object import JsonObject

SHUTDOWN_NS = 3_000_000_000
"""A server that has applied its removal may run this much longer, including the time until a poll finds its end."""
FAILING_NS = 100_000_000
"""After a call that it cannot do without, a server may still take requests for this long."""
ENOUGH_SERVED = 10
NAMES_A_REFUSAL = re.compile(r"not (?:supported|implemented)|unsupported|ioctl|ENOTTY|ENOSYS|E(?:OP)?NOTSUPP?", re.I)


def is_member_again(timeline: Timeline, fault: ActiveFault, node: str, time_ns: int) -> bool:
    """Return whether the fault removed the node, and can no longer be the reason why its process ends at this time.

    The leader must list the node as a voter again. A node that was not wiped may still have to learn of its removal. If
    it then exits, its data may make it exit at each start.
    """
    if not fault.facts.fewer_members or fault.end_ns is None or fault.end_ns > time_ns:
        return False
    if not any(each.healed and each.over_ns == fault.end_ns for each in timeline.faults.values()):
        return False
    if fault.facts.kills:
        return True
    safe_ns = _caught_up_ns(timeline, node, fault.end_ns) + SHUTDOWN_NS
    return safe_ns < time_ns and not any(fault.start_ns <= at_ns <= safe_ns for at_ns in timeline.crashes_ns(node))


def _caught_up_ns(timeline: Timeline, node: str, since_ns: int) -> int:
    """Return when the node led, or had applied all that a leader had applied after `since_ns`."""
    later = [status for status in timeline.statuses if status.call_ns >= since_ns]
    goal = next((_applied(status) for status in later if status.role == "leader"), 0) or END_NS
    own = (status for status in later if status.node == node)
    return next((status.time_ns for status in own if status.role == "leader" or _applied(status) >= goal), END_NS)


def _applied(status: Status) -> int:
    return integer(status.line.get("applied_index", status.line.get("commit_index"))) or 0


def outlived_refusals(history: History, crash: Line) -> bool:
    """Return whether a process went on working after the first refusal of each kind, and does not blame one."""
    value = JsonObject.of(crash.value)
    ago_s = value.number("refused_ago_s")
    if ago_s is None or NAMES_A_REFUSAL.search(f"{value.text('last_words')}\n{value.text('last_lines')}"):
        return False
    since_ns = crash.time_ns - ns(ago_s) + FAILING_NS
    return (
        ns(ago_s) > AFTERMATH_NS or count_served(history, value.text("node"), since_ns, crash.time_ns) >= ENOUGH_SERVED
    )


def count_served(history: History, node: str, start_ns: int, end_ns: int = END_NS) -> int:
    """Return how many requests to the node were called in the closed interval, and succeeded."""
    columns = history.columns
    rows = np.flatnonzero((columns.outcome == OK) & (columns.call_ns >= start_ns) & (columns.call_ns <= end_ns))
    return sum(op.node == node for op in history.take(rows))
