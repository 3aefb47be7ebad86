"""Check watches: a watch must deliver every change exactly once, complete and in order.

A watch names its first revision (`meta.from`) and the one from which its client continues (`meta.next`), so it claims
to have shown every revision between the two. Acknowledged writes and all watches together show the real revisions.
Reads of a key at an old revision (`meta.at`) are compared with them, too.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from capsize.checker.explain.anomalies.phrases import client
from capsize.checker.workloads.deliveries import WATCHES, Deliveries, until
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds

Changes = Mapping[Value, Value]
"""By key, what it was set to; None where it was deleted."""


def every_change_once(history: History) -> Iterator[Anomaly]:
    """A watch did not show every change once, whole and in order."""
    log = _Log()
    wrong = [anomaly for op in history if op.f not in (*WATCHES, "read") for anomaly in log.add_write(op)]
    watches = [op for op in history if op.f in WATCHES and op.outcome == "ok"]
    wrong += [anomaly for watch in watches for anomaly in log.add_watch(watch)]
    revisions = sorted(log.known)
    yield from (anomaly for watch in watches for anomaly in log.lost(watch, revisions))
    yield from wrong
    yield from log.went_back()
    yield from log.misread([op for op in history if op.f == "read" and op.outcome == "ok"])


class _Log(Deliveries[Changes]):
    """The revisions that writes and watches have shown."""

    def __init__(self) -> None:
        super().__init__()
        self.writers: dict[Value, Operation] = {}
        """The write of each value; no value is written twice."""
        self.deleters: dict[Value, list[Operation]] = defaultdict(list)
        self.write_revisions: dict[tuple[int, int], tuple[Operation, int, Operation]] = {}
        """Each write whose revision is known, that revision, and the operation that showed it first."""
        self.learned: list[tuple[int, int, Operation]] = []
        """The time at which a client learned of a revision, that revision, and the operation."""

    def add_write(self, op: Operation) -> Iterator[Anomaly]:
        """Add a write, and its revision if the answer names one; yield contradictions with earlier operations."""
        changes = changes_of(op)
        self.writers |= {value: op for value in changes.values() if value is not None}
        if op.f == "delete":
            self.deleters[op.key].append(op)
        revision: Any = op.meta.get("revision")
        if op.outcome == "ok" and revision and (op.f != "delete" or op.meta.get("deleted")):
            self.learned.append((op.return_ns or 0, revision, op))
            yield from self._placed(revision, changes, op, op)

    def add_watch(self, watch: Operation) -> Iterator[Anomaly]:
        """Add the revisions of a watch; yield its contradictions, in itself and with earlier operations."""
        start, ended = self.start_of(watch), watch.meta.get("ended")
        if isinstance(ended, int):
            yield Anomaly(
                "watch-ended",
                (
                    f"Client {client(watch)} had all changes before revision {start}, and watched "
                    f"until {until(watch)}.",
                    f"But {watch.node or 'the server'} ended the watch, because changes "
                    f"before revision {ended} are compacted.",
                ),
                (watch,),
            )
        yield from super().add_watch(watch)
        if revisions := [revision for revision, _ in self.events_of(watch)]:
            self.learned.append((watch.return_ns or 0, max(revisions), watch))

    def events_of(self, watch: Operation) -> Iterator[tuple[int, Changes]]:
        result: Any = watch.result
        for revision, pairs in result or ():
            yield revision, dict(pairs)

    def text(self, event: Changes) -> str:
        return ", ".join(f"key {key} is {'deleted' if value is None else value}" for key, value in event.items())

    def add_event(self, revision: int, changes: Changes, watch: Operation) -> Iterator[Anomaly]:
        writer: Operation | None = None
        for key, value in changes.items():
            shown = f"Client {client(watch)} got revision {revision} at {until(watch)}: {self.text({key: value})}."
            if anomaly := self._never_written(key, value, shown, watch):
                yield anomaly
                return
            writer = writer if value is None else self.writers[value]
        if writer is not None and changes != changes_of(writer):
            yield Anomaly(
                "fractured-read",
                (
                    f"Client {client(watch)} got revision {revision} at {until(watch)}: {self.text(changes)}.",
                    f"The whole write of {client(writer)}, called at {seconds(writer.call_ns)}, was: "
                    f"{self.text(changes_of(writer))}.",
                ),
                (writer, watch),
            )
            return
        yield from self._placed(revision, changes, writer, watch)

    def _never_written(self, key: Value, value: Value, shown: str, op: Operation) -> Anomaly | None:
        """Return the anomaly if no write can have made the change that `op` showed; `shown` is its first sentence."""
        if value is None:
            asked = self.deleters[key]
        else:
            asked = [self.writers[value]] if value in self.writers else []
        asked = [write for write in asked if key in changes_of(write)]
        if not asked:
            return Anomaly("garbage-read", (shown, "No client ever tried to write that."), (op,))
        if all(write.outcome == "fail" for write in asked):
            because = f"{client(asked[0])} tried to write that, but it failed at {until(asked[0])}."
            return Anomaly("dirty-read", (shown, because), (*asked, op))
        return None

    def _placed(
        self, revision: int, changes: Changes, writer: Operation | None, source: Operation
    ) -> Iterator[Anomaly]:
        """Add the changes of a revision as `source` showed them; yield contradictions with earlier operations."""
        if anomaly := self.place(revision, changes, source):
            yield anomaly
        elif writer is not None:
            _, first_revision, first = self.write_revisions.setdefault(writer.identity, (writer, revision, source))
            if first_revision != revision:
                yield Anomaly(
                    "duplicate-event",
                    (
                        f"Client {client(writer)} wrote once, at {seconds(writer.call_ns)}: {self.text(changes)}.",
                        f"That is revision {first_revision} for {client(first)}, but "
                        f"revision {revision} for {client(source)}.",
                    ),
                    self.witness([changes], first, source),
                )

    def misread(self, reads: Sequence[Operation]) -> Iterator[Anomaly]:
        """Yield reads with another value than their key had at the requested revision."""
        changed: dict[Value, list[int]] = defaultdict(list)
        for revision, (changes, _) in sorted(self.known.items()):
            for key in changes:
                changed[key].append(revision)
        unplaced = {key for key, those in self.deleters.items() if any(op.outcome == "info" for op in those)}
        for read in reads:
            key, value, at_revision = read.key, read.result, read.meta.get("at")
            assert isinstance(at_revision, int)
            shown = f"Client {client(read)} read revision {at_revision} at {until(read)}: {self.text({key: value})}."
            if value is not None and (anomaly := self._never_written(key, value, shown, read)):
                yield anomaly
                continue
            writer = None if value is None else self.writers[value]
            placed = None if writer is None else self.write_revisions.get(writer.identity)
            if placed is not None and placed[1] > at_revision:
                because = f"That is revision {placed[1]}, as {client(placed[2])} learned at {until(placed[2])}."
                yield Anomaly("diverged-reads", (shown, because), self.witness([{key: value}], placed[2], read))
                continue
            before = changed[key][: bisect_left(changed[key], at_revision + 1)]
            if not before or (placed is None and (writer is not None or key in unplaced)):
                continue
            changes, first = self.known[before[-1]]
            if changes[key] != value:
                yield Anomaly(
                    "stale-read",
                    (
                        shown,
                        f"Revision {before[-1]} had changed that, as {client(first)} learned at {until(first)}: "
                        f"{self.text(changes)}.",
                    ),
                    self.witness([changes] if value is None else [changes, {key: value}], first, read),
                )

    def witness(self, revisions: Sequence[Changes], *operations: Operation) -> tuple[Operation, ...]:
        """Return `operations` and the writes of `revisions`, each once."""
        changes = (change for revision in revisions for change in revision.items())
        asked = [self.deleters[key][0] if value is None else self.writers[value] for key, value in changes]
        return tuple({op.identity: op for op in (*asked, *operations)}.values())

    def went_back(self) -> Iterator[Anomaly]:
        """Yield writes whose revision is not above one that a client already knew when they were called."""
        learned = sorted(self.learned, key=lambda item: item[0])
        newest, highest, at_most = 0, None, 0
        for writer, revision, source in sorted(self.write_revisions.values(), key=lambda item: item[0].call_ns):
            while at_most < len(learned) and learned[at_most][0] < writer.call_ns:
                if learned[at_most][1] > newest:
                    _, newest, highest = learned[at_most]
                at_most += 1
            if highest is not None and revision <= newest:
                yield Anomaly(
                    "revision-went-back",
                    (
                        f"Client {client(highest)} learned of revision {newest} at {until(highest)}.",
                        f"{client(writer)} wrote later, from {seconds(writer.call_ns)} on, "
                        f"but got revision {revision}.",
                    ),
                    self.witness([], highest, writer, source),
                )


def changes_of(op: Operation) -> Changes:
    """Return the changes of a write."""
    if op.f == "txn":
        parts: Any = op.value
        return {key: value for f, key, value in parts if f == "w"}
    return {op.key: op.value}
