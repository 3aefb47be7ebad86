"""What every watch promises: each revision once, in order, and with the same event for all watchers.

A watch answers `[revision, event]` pairs. It claims to have shown every revision from its start to its last one, or up
to `meta.next`.
"""

from abc import ABC, abstractmethod
from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from capsize.checker.explain.anomalies.phrases import client
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds

WATCHES = ("watch", "replay")


class Deliveries[E](ABC):
    """The revisions that the clients know of."""

    def __init__(self) -> None:
        self.known: dict[int, tuple[E, Operation]] = {}
        """By revision, its event, and the operation that showed it first."""
        self.watchers: Counter[int] = Counter()
        """By revision, the number of watches that showed it."""

    @abstractmethod
    def events_of(self, watch: Operation) -> Iterator[tuple[int, E]]:
        """Yield each revision that a watch showed, with its event."""

    @abstractmethod
    def text(self, event: E) -> str:
        """Return an event in words."""

    def start_of(self, watch: Operation) -> int:
        """Return the first revision that a watch covers."""
        start = watch.meta.get("from", 1)
        assert isinstance(start, int)
        return start

    def end_of(self, watch: Operation) -> int:
        """Return the revision after the last one that a watch covers."""
        end: Any = watch.meta.get("next", max((revision for revision, _ in self.events_of(watch)), default=0) + 1)
        return int(end)

    def witness(self, revisions: Sequence[E], *operations: Operation) -> tuple[Operation, ...]:
        """Return `operations`, each once, and whatever else shows where the events of `revisions` came from."""
        return tuple({op.identity: op for op in operations}.values())

    def add_watch(self, watch: Operation) -> Iterator[Anomaly]:
        """Add the revisions of a watch; yield its contradictions, in itself and with earlier operations."""
        start = self.start_of(watch)
        newest, before = start - 1, set[int]()
        for revision, event in self.events_of(watch):
            if revision in before:
                reason = f"got revision {revision} twice, the second time as {self.text(event)}."
                yield Anomaly("duplicate-event", (f"Client {client(watch)} {reason}",), (watch,))
                continue
            if revision <= newest:
                reason = (
                    f"got revision {revision} after revision {newest}"
                    if newest >= start
                    else (f"watched from revision {start}, but got revision {revision}")
                )
                yield Anomaly("out-of-order", (f"Client {client(watch)} {reason} at {until(watch)}.",), (watch,))
            before.add(revision)
            newest = max(newest, revision)
            self.watchers[revision] += 1
            yield from self.add_event(revision, event, watch)

    def add_event(self, revision: int, changes: E, watch: Operation) -> Iterator[Anomaly]:
        """Add one revision of a watch; yield its contradictions with earlier operations."""
        if anomaly := self.place(revision, changes, watch):
            yield anomaly

    def place(self, revision: int, event: E, source: Operation) -> Anomaly | None:
        """Add the event of a revision as `source` showed it; return the anomaly if an earlier operation disagrees."""
        other, first = self.known.setdefault(revision, (event, source))
        if other == event:
            return None
        return Anomaly(
            "diverged-reads",
            (
                f"Client {client(first)} learned at {until(first)} that revision {revision} is: {self.text(other)}.",
                f"{client(source)} learned at {until(source)} that it is: {self.text(event)}.",
            ),
            self.witness([other, event], first, source),
        )

    def lost(self, watch: Operation, revisions: Sequence[int]) -> Iterator[Anomaly]:
        """Yield an anomaly if a watch missed one of the known `revisions`, which are sorted."""
        start, end = self.start_of(watch), self.end_of(watch)
        shown = {revision for revision, _ in self.events_of(watch)}
        missing = [
            revision
            for revision in revisions[bisect_left(revisions, start) : bisect_left(revisions, end)]
            if revision not in shown
        ]
        if missing:
            event, first = self.known[missing[0]]
            verb = "got it" if first.f in WATCHES else "wrote it, acknowledged"
            which = "revision" if len(missing) == 1 else f"{len(missing):,} revisions, the first of them"
            others = self.watchers[missing[0]] - (first.f in WATCHES)
            yield Anomaly(
                "lost-event",
                (
                    f"Client {client(watch)} watched "
                    f"revisions {start} to {end - 1} until {until(watch)}, but did not "
                    f"get {which} {missing[0]}: {self.text(event)}.",
                    f"{client(first)} {verb} at {until(first)}. {f'{others} other' if others else 'No other'} "
                    f"watch{'es' if others > 1 else ''} got it.",
                ),
                self.witness([event], first, watch),
            )


def until(op: Operation) -> str:
    """Return when an operation was answered, as text."""
    return seconds(op.return_ns or 0)
