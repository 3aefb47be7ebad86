"""When a timer may run, in the time of the history.

A timer is never early: its earliest moment counts from the call of the command that started it. Its deadline counts
from the answer, and only over an undisturbed stretch, because a new leader may start every timer again.
"""

from bisect import bisect_left
from collections.abc import Collection, Iterator, Sequence
from functools import cache
from itertools import accumulate, pairwise

from capsize.checker.liveness.limits import LINE as LIMITS
from capsize.checker.liveness.limits import Limits, merge_spans, ns
from capsize.checker.spec.timers import Delay
from capsize.checker.timers.disturbances import (
    Span,
    classify_requests,
    held_up,
    overlaps,
    recorded_disturbances,
)
from capsize.checker.timers.lines import follows_skips
from capsize.history.cluster.clock_changes import NEVER_NS, Shift, skips, wall_shifts
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.history.operation import Operation

ROUNDING_NS = 20_000_000
"""A timer may be this much too early, because servers read coarse clocks and round times."""
COMMIT_NS = 500_000_000
"""In an undisturbed cluster, a server may read its clock for a command this long before the command takes effect."""
BACKLOG_NS = 1_000_000_000
"""The most time that the timers of one command add to the backlog after a skip."""


class RunClock:
    """What a run did to all of its timers: skips, shifted clocks, disturbances, and slow requests.

    `waiting` are the operations that may wait by design, such as watches. They say nothing about the machine.
    `commands` are those that may start timers.
    """

    def __init__(self, history: History, waiting: Collection[str] = (), commands: Collection[str] = ()) -> None:
        timeline = self.timeline = Timeline.of(history)
        self.silence_s = Limits.of(timeline).silence_s
        nodes = {*history.nodes, *Limits.of(timeline).without_clients}
        self.may_miss_elections = not timeline.leaders and len(nodes) > 1
        """Whether a leader may have changed between two requests. Only statuses would show that."""
        self.skips, self.wall_shifts = skips(history), wall_shifts(history)
        skipped = [Shift(skip.start_ns, skip.end_ns, ns(skip.seconds)) for skip in self.skips]
        drifts = [
            Shift(fault.start_ns, NEVER_NS if fault.end_ns is None else fault.end_ns, NEVER_NS)
            for fault in timeline.intended()
            if fault.facts.drifts
        ]
        self._monotonic_gains, self._wall_gains = sorted(skipped + drifts), sorted(skipped + self.wall_shifts)
        self.answered, failures = classify_requests(history, waiting)
        recorded = list(recorded_disturbances(history))
        # A skip can cause an election, which only the nodes' statuses would show.
        counts_skips = bool(timeline.leaders) and follows_skips(timeline)
        doubtful = [(skip.start_ns, skip.end_ns) for skip in self.skips if not (skip.is_certain and counts_skips)]
        # A history file may name one node, or none, although a cluster answered.
        is_single_node = bool(timeline.lines(LIMITS)) and len(nodes) == 1
        self.held_up = frozenset(() if timeline.leaders or is_single_node else held_up(self.answered))
        """The spans of the answered requests that may have waited for an election which no status shows."""
        self.disturbances = merge_spans([*recorded, *failures, *doubtful, *self.held_up])
        self.slower_than = cache(self._find_slower)
        self._failures = sorted(failures)
        self._holdups = merge_spans([*recorded, *self.slower_than(COMMIT_NS), *(each[:2] for each in skipped)])
        self.backlogs = list(self._backlogs(history, commands))
        """After each skip, the span in which the server may still work off the timers that became due at once."""

    def _backlogs(self, history: History, commands: Collection[str]) -> Iterator[Span]:
        """A server that keeps up in real time runs timers as fast as the commands started them."""
        if not self.skips:
            return
        calls = sorted(op.call_ns for op in history if op.f in commands and op.outcome != "fail")
        busy_ns = [0, 0, *accumulate(min(later - earlier, BACKLOG_NS) for earlier, later in pairwise(calls))]
        for skip in self.skips:
            backlog_ns = min(busy_ns[bisect_left(calls, skip.end_ns)], ns(skip.seconds), ns(self.silence_s))
            yield skip.start_ns, skip.end_ns + backlog_ns

    def _find_slower(self, duration_ns: int) -> list[Span]:
        """Return the merged spans of the answered requests that took longer."""
        return merge_spans(span for span in self.answered if span[1] - span[0] > duration_ns)

    def commits_promptly(self, lost: Operation, until_ns: int) -> bool:
        """Return whether nothing shows that the cluster can have held up a command whose answer was lost."""
        if not self.timeline.leaders:
            return False
        failures = bisect_left(self._failures, (until_ns,)) - bisect_left(self._failures, (lost.call_ns,))
        return failures <= 1 and not overlaps(self._holdups, lost.call_ns, until_ns)

    def earliest_ns(self, start_ns: int, delay: Delay) -> int:
        """Return the first moment at which any clock can have counted the delay since `start_ns`."""
        due_ns = start_ns + ns(delay.seconds)
        for gain in self._monotonic_gains if delay.is_monotonic else self._wall_gains:
            if gain.end_ns >= start_ns and gain.start_ns <= due_ns:
                due_ns = max(start_ns, gain.start_ns, due_ns - gain.max_ns)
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
        self._answers_after_waits = {span[1] for span in spans if span in clock.held_up}
        self._skips = [(skip.start_ns, self._served_ns(skip.end_ns)) for skip in clock.skips]
        self._latest: dict[tuple[int, Delay], int] = {}

    def latest_ns(self, start_ns: int, delay: Delay) -> int:
        """Return the deadline of a timer that was started at `start_ns` or before; NEVER_NS if it has none."""
        if delay.late is None:
            return NEVER_NS
        if (start_ns, delay) not in self._latest:
            pauses = merge_spans([*self._skips, *self._clock.backlogs, *self._clock.slower_than(ns(delay.late) // 2)])
            self._latest[start_ns, delay] = self._countdown_ns(start_ns, delay, pauses)
        return self._latest[start_ns, delay]

    def delivery_ns(self, start_ns: int, limit_s: float) -> int:
        """Return the deadline for a watcher that has waited for an event since `start_ns`."""
        pauses = merge_spans([*self._skips, *self._clock.slower_than(ns(limit_s) // 2)])
        return self._countdown_ns(start_ns, Delay(0, limit_s, is_monotonic=True), pauses)

    def _countdown_ns(self, start_ns: int, delay: Delay, pauses: Sequence[Span]) -> int:
        """Return the end of a countdown that each disturbance starts again."""
        disturbances = self._clock.disturbances
        end_ns = self._undisturbed_ns(start_ns, delay, pauses)
        first = bisect_left(disturbances, start_ns, key=lambda span: self._served_ns(span[1]))
        for index in range(first, len(disturbances)):
            begin_ns, over_ns = disturbances[index]
            if begin_ns > end_ns or end_ns >= NEVER_NS:
                break
            if (served_ns := self._served_ns(over_ns)) > start_ns:
                start_ns, end_ns = served_ns, self._undisturbed_ns(served_ns, delay, pauses)
        return min(end_ns, NEVER_NS)

    def _undisturbed_ns(self, start_ns: int, delay: Delay, pauses: Sequence[Span]) -> int:
        """Return the deadline without disturbances. After each of the `pauses`, the server may be late again."""
        due_ns, late_ns = start_ns + ns(delay.seconds), ns(delay.late or 0)
        # A server may keep its latest reading of a wall clock, and so stand still after that clock was set back.
        for shift in () if delay.is_monotonic else self._clock.wall_shifts:
            if shift.start_ns <= start_ns <= shift.end_ns + shift.max_ns:
                due_ns += shift.max_ns
        for skip in self._clock.skips:
            if start_ns <= skip.start_ns < due_ns < NEVER_NS:
                due_ns = max(min(due_ns, skip.end_ns), due_ns - ns(skip.seconds))
        for begin_ns, end_ns in pauses:
            if begin_ns <= due_ns + late_ns:
                due_ns = max(due_ns, end_ns)
        return due_ns + late_ns

    def _served_ns(self, after_ns: int) -> int:
        """Return when the object had answered a request that was sent at this time or later, or held up until then."""
        if after_ns in self._answers_after_waits:
            return after_ns
        return self._first_answers[bisect_left(self._calls, after_ns)]
