"""When a timer may run, in the time of the history.

A timer is never early: its earliest moment counts from the call of the command that started it. Its deadline counts
from the answer, and only over an undisturbed stretch, because a new leader may start every timer again.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate

from capsize.checker.cluster.trouble import every_trouble
from capsize.checker.liveness.limits import Limits, ns
from capsize.checker.spec.timers import Delay
from capsize.history.cluster.active_faults import ActiveFault
from capsize.history.cluster.clock_changes import NEVER_NS, skips, wall_shifts
from capsize.history.cluster.timeline import Timeline, group_of_event
from capsize.history.columns import History
from capsize.history.operation import Operation

ROUNDING_NS = 20_000_000
"""A timer may be this much too early, because servers read coarse clocks and round times."""
POLL_DELAY_NS = 500_000_000
"""The history may show a new leader this much later, however short the election was."""

Span = tuple[int, int]


class RunClock:
    """What a run did to all of its timers: skips, shifted clocks, disturbances, and slow requests.

    `waiting` are the operations that may wait by design, such as watches. They say nothing about the machine.
    """

    def __init__(self, history: History, waiting: Iterable[str] = ()) -> None:
        timeline, waiting = Timeline.of(history), set(waiting)
        limits = Limits.of(timeline)
        self.silence_s = limits.silence_s
        self.skips, self.wall_shifts = skips(history), wall_shifts(history)
        self.drifts = [_span_of(fault) for fault in timeline.intended() if fault.facts.drifts]
        """The spans in which even a monotonic clock may run too fast."""
        self.disturbances = [*_faults(timeline), *_elections(history, ns(limits.election_s) + POLL_DELAY_NS)]
        # A skip can cause an election, which only the nodes' statuses would show.
        self.disturbances += [
            (skip.start_ns, skip.end_ns) for skip in self.skips if not skip.is_certain or not timeline.leaders
        ]
        self.disturbances += [(trouble.start_ns, trouble.end_ns) for trouble in every_trouble(timeline)]
        if history.truncated:  # what disturbed the end may be missing
            self.disturbances.append((0, NEVER_NS))
        self.answered: list[Span] = []
        for op, row in zip(history, history.columns.row.tolist(), strict=True):
            if op.f in waiting:
                continue
            end_ns = history.gave_up.get(row, op.call_ns) if op.return_ns is None else op.return_ns
            if op.outcome == "ok" or op.meta.get("not_leader"):
                self.answered.append((op.call_ns, end_ns))
            else:
                self.disturbances.append((op.call_ns, end_ns))
        self._slow: dict[int, list[Span]] = {}

    def slower_than(self, duration_ns: int) -> list[Span]:
        """Return the spans of the answered requests that took longer."""
        if duration_ns not in self._slow:
            self._slow[duration_ns] = [span for span in self.answered if span[1] - span[0] > duration_ns]
        return self._slow[duration_ns]

    def earliest_ns(self, start_ns: int, delay: Delay) -> int:
        """Return the first moment at which a timer may run that was started at `start_ns` or later."""
        due_ns = start_ns + ns(delay.seconds)
        for skip in self.skips:
            if skip.end_ns >= start_ns and skip.start_ns <= due_ns:
                due_ns = max(start_ns, skip.start_ns, due_ns - ns(skip.seconds))
        for begin_ns, end_ns in self.drifts if delay.is_monotonic else self.wall_shifts:
            if end_ns >= start_ns:
                due_ns = min(due_ns, max(start_ns, begin_ns))
        return due_ns

    def most_elapsed_s(self, start_ns: int, end_ns: int) -> float:
        """Return the most time that the nodes' clocks can have counted between two moments."""
        skipped = (skip.seconds for skip in self.skips if skip.end_ns >= start_ns and skip.start_ns <= end_ns)
        return max(0, end_ns - start_ns) / 1e9 + sum(skipped)

    def least_elapsed_s(self, start_ns: int, end_ns: int) -> float:
        """Return the least time that the nodes' clocks can have counted between two moments."""
        skipped = (
            skip.seconds
            for skip in self.skips
            if skip.is_certain and start_ns <= skip.start_ns <= skip.end_ns <= end_ns
        )
        return max(0, end_ns - start_ns) / 1e9 + sum(skipped)


class Deadlines:
    """The deadlines of one object's timers. `served` are its operations that only a working leader can have answered.

    A disturbance lasts until such an operation has been sent after it, and answered. Each object may have a leader of
    its own.
    """

    def __init__(self, clock: RunClock, served: Sequence[Operation]) -> None:
        self._clock = clock
        spans = sorted((op.call_ns, op.return_ns) for op in served if op.return_ns is not None)
        self._calls = [call_ns for call_ns, _ in spans]
        self._first_answers = [*accumulate((return_ns for _, return_ns in reversed(spans)), min, initial=NEVER_NS)]
        self._first_answers.reverse()
        self._disturbances = _merged(map(self._until_served, clock.disturbances))
        self._delays: dict[int, list[Span]] = {}

    def latest_ns(self, start_ns: int, delay: Delay) -> int:
        """Return the deadline of a timer that was started at `start_ns` or before; NEVER_NS if it has none."""
        if delay.late is None:
            return NEVER_NS
        end_ns = self._undisturbed_ns(start_ns, ns(delay.seconds), ns(delay.late))
        for begin_ns, over_ns in self._disturbances:
            if over_ns >= start_ns and begin_ns <= end_ns:
                start_ns = over_ns
                end_ns = self._undisturbed_ns(start_ns, ns(delay.seconds), ns(delay.late))
        # A server may keep its latest reading of a wall clock, and so stay ahead long after that clock was set back.
        if not delay.is_monotonic and any(begin_ns <= end_ns for begin_ns, _ in self._clock.wall_shifts):
            return NEVER_NS
        return min(end_ns, NEVER_NS)

    def _undisturbed_ns(self, start_ns: int, length_ns: int, late_ns: int) -> int:
        """Return the deadline without disturbances. After a skip or a slow request, the server gets `late_ns` again."""
        due_ns = start_ns + length_ns
        for skip in self._clock.skips:
            if start_ns <= skip.start_ns < due_ns:
                due_ns = max(min(due_ns, skip.end_ns), due_ns - ns(skip.seconds))
        if late_ns not in self._delays:
            skipped = [self._until_served((skip.start_ns, skip.end_ns)) for skip in self._clock.skips]
            self._delays[late_ns] = _merged([*skipped, *self._clock.slower_than(late_ns // 2)])
        for begin_ns, end_ns in self._delays[late_ns]:
            if begin_ns <= due_ns + late_ns:
                due_ns = max(due_ns, end_ns)
        return due_ns + late_ns

    def _until_served(self, span: Span) -> Span:
        return span[0], self._first_answers[bisect_left(self._calls, span[1])]


def _span_of(fault: ActiveFault) -> Span:
    return fault.start_ns, NEVER_NS if fault.end_ns is None else fault.end_ns


def _faults(timeline: Timeline) -> Iterator[Span]:
    """Yield the spans of the faults, and of whatever else stops or restarts nodes."""
    for fault in timeline.intended():
        if not fault.facts.skips_time:
            yield _span_of(fault)
    for line in timeline.lines("crash"):
        yield line.time_ns, NEVER_NS
    if (survival_ns := timeline.began_ns("survival")) is not None:
        yield survival_ns, NEVER_NS


def _elections(history: History, election_ns: int) -> Iterator[Span]:
    """Yield the spans in which any Raft group may have had no leader. A poll sees an election only after its start."""
    since_ns: dict[str | None, int | None] = {}
    """By group, since when it has had no leader."""
    for event in history.faults:
        time_ns, value, group = event.get("time_ns"), event.get("value"), group_of_event(event)
        if event.get("f") != "leader" or not isinstance(time_ns, int) or not isinstance(value, dict):
            continue
        begin_ns = since_ns.get(group)
        if begin_ns is None:
            begin_ns = time_ns - election_ns
        yield begin_ns, time_ns
        since_ns[group] = None if value.get("leader") else begin_ns
    yield from ((begin_ns, NEVER_NS) for begin_ns in since_ns.values() if begin_ns is not None)


def _merged(spans: Iterable[Span]) -> list[Span]:
    """Return spans in order, with those that overlap joined."""
    merged: list[Span] = []
    for begin_ns, end_ns in sorted(spans):
        if merged and begin_ns <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(merged[-1][1], end_ns)
        else:
            merged.append((begin_ns, end_ns))
    return merged
