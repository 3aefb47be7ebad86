"""The events of one object as its watchers received them. They are known before the search, which only counts them."""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from itertools import groupby
from operator import itemgetter
from typing import Any

from capsize.checker.explain.anomalies.phrases import client
from capsize.checker.models.model import SpecError
from capsize.checker.spec.text import brief
from capsize.checker.timers.clock import Deadlines
from capsize.checker.workloads.deliveries import Deliveries
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly

Batch = tuple[Value, ...]
"""The events of one revision."""


class EventLog(Deliveries[Batch]):
    """All watches of an object. Each watcher begins at revision 1, and continues after its last event.

    `anomalies` are the contradictions between the watches. If there is none, `events` has the object's events in order.
    Only the class knows which parts of an event may differ between watchers, so each form of it is kept.
    """

    def __init__(self, watches: Iterable[Operation]) -> None:
        super().__init__()
        self._other_forms: dict[int, dict[Batch, Anomaly]] = {}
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
        self.is_watched = bool(self._watches)
        self._revisions: list[int] = []
        self.events: list[Value] = []
        self.receivers: list[Operation] = []
        """For each event, the watch that got it first."""
        self.variants: list[list[Value]] = []
        """For each event, the other forms in which watchers got it."""
        self.suspicions: dict[int, Anomaly] = {}
        """By the index of an event that differs or came twice, the anomaly if the class does not allow that."""
        for revision in revisions[: bisect_left(revisions, covered)]:
            self._append(revision)

    def _append(self, revision: int) -> None:
        batch, watch = self.known[revision]
        for position, event in enumerate(batch):
            forms = self._other_forms.get(revision, {})
            others = {form[position]: anomaly for form, anomaly in forms.items() if form[position] != event}
            if others:
                self.suspicions[len(self.events)] = next(iter(others.values()))
            elif event in batch[:position]:
                self.suspicions[len(self.events)] = _duplicate(watch, revision, event)
            self._revisions.append(revision)
            self.events.append(event)
            self.receivers.append(watch)
            self.variants.append(list(others))

    def events_of(self, watch: Operation) -> Iterator[tuple[int, Batch]]:
        result: Any = () if watch.result is None else watch.result
        if type(result) is not tuple or not all(
            type(pair) is tuple and len(pair) == 2 and type(pair[0]) is int for pair in result
        ):
            raise SpecError(f"the client answered a watch with {brief(result)}; expected [[revision, event], …]")
        for revision, pairs in groupby(result, key=itemgetter(0)):
            yield revision, tuple(event for _, event in pairs)

    def add_event(self, revision: int, changes: Batch, watch: Operation) -> Iterator[Anomaly]:
        if anomaly := self.place(revision, changes, watch):
            first, receiver = self.known[revision]
            if len(changes) == len(first):
                self._other_forms.setdefault(revision, {}).setdefault(changes, anomaly)
            elif set(changes) == set(first):
                yield _duplicate(watch if len(changes) > len(first) else receiver, revision, changes[-1])
            else:
                yield anomaly

    def text(self, event: Batch) -> str:
        return " and ".join(map(brief, event))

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
        silences: dict[int, tuple[Operation, Operation]] = {}
        by_client = sorted(self._watches, key=lambda watch: watch.process)
        for (_, start, is_empty), group in groupby(
            by_client,
            key=lambda watch: (watch.process, self.start_of(watch), watch.outcome == "ok" and not watch.result),
        ):
            watches = list(group)
            if not is_empty or start > self._covered or len(watches) == 1:
                continue
            count = bisect_right(
                watches, watches[-1].call_ns, key=lambda watch: deadlines.delivery_ns(watch.call_ns, limit_s)
            )
            received = bisect_left(self._revisions, start)
            if count and (received not in silences or silences[received][0].call < watches[count - 1].call):
                silences[received] = watches[count - 1], watches[-1]
        return silences


def _duplicate(watch: Operation, revision: int, event: Value) -> Anomaly:
    sentence = f"Client {client(watch)} got revision {revision} twice, the second time as {brief(event)}."
    return Anomaly("duplicate-event", (sentence,), (watch,))
