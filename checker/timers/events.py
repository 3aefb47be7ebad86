"""The events of one object as its watchers received them. They are known before the search, which only counts them."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import Any

from capsize.checker.models.model import SpecError
from capsize.checker.spec.text import brief
from capsize.checker.spec.timers import Delay
from capsize.checker.timers.clock import Deadlines
from capsize.checker.workloads.deliveries import Deliveries
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly


class EventLog(Deliveries[Value]):
    """All watches of an object. Each watcher begins at revision 1, and continues after its last event.

    `anomalies` are the contradictions between the watches. If there is none, `events` has the object's events in order.
    """

    def __init__(self, watches: Iterable[Operation]) -> None:
        super().__init__()
        self._watches = sorted(watches, key=lambda watch: watch.call)
        answered = sorted((each for each in self._watches if each.outcome == "ok"), key=lambda each: each.ret or 0)
        wrong = [anomaly for watch in answered for anomaly in self.add_watch(watch)]
        revisions = sorted(self.known)
        self.anomalies: list[Anomaly] = [*(each for watch in answered for each in self.lost(watch, revisions)), *wrong]
        covered = 1
        for watch in sorted(answered, key=self.start_of):
            if self.start_of(watch) <= covered:  # after a gap, such as a compaction, events cannot be counted
                covered = max(covered, self.end_of(watch))
        self._covered = covered
        self._revisions = revisions[: bisect_left(revisions, covered)]
        self.events = [self.known[revision][0] for revision in self._revisions]
        self.receivers = [self.known[revision][1] for revision in self._revisions]
        """For each event, the watch that got it first."""

    def events_of(self, watch: Operation) -> Iterator[tuple[int, Value]]:
        result: Any = () if watch.result is None else watch.result
        if type(result) is not tuple or not all(
            type(pair) is tuple and len(pair) == 2 and type(pair[0]) is int for pair in result
        ):
            raise SpecError(f"the client answered a watch with {brief(result)}; expected [[revision, event], …]")
        yield from result

    def text(self, event: Value) -> str:
        return brief(event)

    def start_of(self, watch: Operation) -> int:
        start = watch.meta.get("from", watch.value)
        if type(start) is not int:
            raise SpecError(f"a watch has the value {brief(start)}; expected its first revision")
        return start

    def silences(self, deadlines: Deadlines, limit_s: float) -> dict[int, tuple[Operation, Operation]]:
        """Return the first and the last watch of each silence, by the number of events that its watcher had.

        In a silence, one client asked again and again for `limit_s` of undisturbed time, and got nothing. So the next
        event had not happened when the silence began. Of several, the one that began last counts.
        """
        limit, silences = Delay(0, limit_s, is_monotonic=True), dict[int, tuple[Operation, Operation]]()
        by_client = sorted(self._watches, key=lambda watch: watch.process)
        for (_, start, is_empty), group in groupby(
            by_client,
            key=lambda watch: (watch.process, self.start_of(watch), watch.outcome == "ok" and not watch.result),
        ):
            watches = list(group)
            if not is_empty or start > self._covered:
                continue
            count = bisect_right(
                watches, watches[-1].call_ns, key=lambda watch: deadlines.latest_ns(watch.call_ns, limit)
            )
            received = bisect_left(self._revisions, start)
            if count and (received not in silences or silences[received][0].call < watches[count - 1].call):
                silences[received] = watches[count - 1], watches[-1]
        return silences
