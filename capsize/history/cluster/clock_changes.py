"""What faults did to the nodes' clocks. The times of a history itself stay on capsize's one monotonic clock."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.json_object import JsonObject

if TYPE_CHECKING:
    from capsize.history.columns import History

NEVER_NS = 2**62
"""The end of a change whose end was not recorded."""
DEFAULT_SKEW_S = 1.0


@dataclass(frozen=True, slots=True)
class Skip:
    """All clocks of all nodes moved forward by `seconds`, at some moment between `start_ns` and `end_ns`."""

    start_ns: int
    end_ns: int
    seconds: float
    is_certain: bool = True
    """False if the skip failed half-way, or capsize ended during it: each node may or may not have skipped."""


class Shift(NamedTuple):
    """In this span, two readings of the nodes' clocks may differ by `max_ns` more; NEVER_NS if that is unknown."""

    start_ns: int
    end_ns: int
    max_ns: int


def skips(history: History) -> list[Skip]:
    """Return the skips of a run, in order."""
    return skips_in(Timeline.of(history))


def skips_in(timeline: Timeline) -> list[Skip]:
    """Return the skips of a timeline, in order."""
    planned = (fault for fault in timeline.faults.values() if fault.facts.skips_time and "intend" in fault.last)
    began = [fault for fault in planned if not fault.skipped]
    return sorted(map(_skip_of, began), key=lambda skip: skip.start_ns)


def without_skips(node_ns: int, of_run: Sequence[Skip]) -> int:
    """Return the time in the history at which the nodes' clocks, counted from the same start, showed `node_ns`.

    >>> without_skips(65 * 10**9, [Skip(2 * 10**9, 3 * 10**9, 60.0), Skip(8 * 10**9, 9 * 10**9, 5.0)])
    5000000000
    """
    for skip in of_run:
        length_ns = round(skip.seconds * 1e9)
        if node_ns < skip.start_ns + length_ns:
            break
        node_ns -= length_ns
    return node_ns


def wall_shifts(history: History) -> list[Shift]:
    """Return the spans in which a node's wall clock, or the rate of a clock, may differ from the others'.

    A fault that capsize does not know, such as a user's own, may set clocks, too.
    """
    return sorted(
        _shift_of(fault)
        for fault in Timeline.of(history).faults.values()
        if fault.facts.layer in ("clock", None) and fault.last.keys() != {"skip"}
    )


def _shift_of(fault: RecordedFault) -> Shift:
    """A strobe has no bound, because a server may add up its forward jumps."""
    start_ns = fault.lines[0].time_ns
    end_ns = fault.over_ns if fault.over_ns is not None and fault.healed is not False else NEVER_NS
    plan = JsonObject.of(fault.plan)
    name, offset_s, rate = plan.text("fault"), plan.number("offset_s"), plan.number("rate")
    max_ns: float = NEVER_NS
    if name == "clock-skew":  # one clock is ahead, and another one is behind
        max_ns = 2e9 * abs(DEFAULT_SKEW_S if offset_s is None else offset_s)
    elif name == "clock-jump" and offset_s is not None:
        max_ns = 1e9 * abs(offset_s)
    elif name == "clock-rate" and rate is not None:
        max_ns = abs(rate - 1) * (end_ns - start_ns)
    return Shift(start_ns, end_ns, min(round(max_ns), NEVER_NS))


def _skip_of(fault: RecordedFault) -> Skip:
    seconds = fault.plan.get("seconds")
    ends_ns = (fault.time_ns("inject"), fault.over_ns, NEVER_NS)
    end_ns = next(time_ns for time_ns in ends_ns if time_ns is not None)
    return Skip(fault.start_ns, end_ns, float(seconds) if isinstance(seconds, int | float) else 0.0, bool(fault.landed))
