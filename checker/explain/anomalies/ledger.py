"""One table for a key: for each value, the operations that wrote it, saw it, missed it and took it."""

from bisect import bisect_right
from collections.abc import Callable, Hashable, Iterable, Iterator
from dataclasses import dataclass, field

from capsize.checker.explain.effects import asked, observed, written
from capsize.checker.models.model import typed
from capsize.history.operation import Operation, Value

PUTS = frozenset({"add", "append", "enqueue", "put", "write"})


@dataclass(slots=True, eq=False)
class Entry:
    """One value, and the operations on it by their calls.

    `puts` wrote it or may have; `refused` tried to, and certainly did not. `seen` were answered and found it. `takes`
    removed it or may have; a dequeue that was answered with it is in both.
    """

    value: Value
    puts: list[Operation] = field(default_factory=list[Operation])
    refused: list[Operation] = field(default_factory=list[Operation])
    seen: list[Operation] = field(default_factory=list[Operation])
    takes: list[Operation] = field(default_factory=list[Operation])

    @property
    def put(self) -> Operation:
        """Return the first operation that wrote it."""
        return self.puts[0]

    @property
    def is_unique(self) -> bool:
        """Return whether exactly one operation can have written it."""
        return len(self.puts) == 1


@dataclass(frozen=True, slots=True)
class Read:
    """An answer with `entries`, in its order; `shown` has them as a set. A `contains` asks only `about` one entry."""

    op: Operation
    entries: tuple[Entry, ...] = ()
    shown: frozenset[Entry] = frozenset()
    about: Entry | None = None

    def lacks(self, entry: Entry) -> bool:
        """Return whether the answer says that `entry` was not there."""
        return entry not in self.shown and self.about in (None, entry)


def elements_of(op: Operation) -> tuple[Value, ...]:
    """Return the elements that a read of a set, list or queue returned."""
    return op.result if isinstance(op.result, tuple) else ()


class Ledger:
    """The operations on a set, list or queue, which must come in the order of their calls; `ledger[value]` is an entry.

    `shows` returns the elements in the answer to a read. Cost: linear in the operations and in those elements.
    """

    def __init__(
        self, operations: Iterable[Operation] = (), shows: Callable[[Operation], tuple[Value, ...]] = elements_of
    ) -> None:
        self._entries: dict[Hashable, Entry] = {}
        self.reads: list[Read] = []
        self.empty: list[Read] = []
        """Dequeues that found the queue empty."""
        self.pending: list[Operation] = []
        """Dequeues without an answer: each may have taken any element."""
        for op in operations:
            if op.f in PUTS:
                entry = self[op.value]
                (entry.refused if op.outcome == "fail" else entry.puts).append(op)
            elif op.f == "remove" and op.outcome != "fail":
                self[op.value].takes.append(op)
            elif op.f == "dequeue" and op.outcome == "info":
                self.pending.append(op)
            elif op.outcome != "ok":
                continue
            elif op.f == "dequeue" and op.result is None:
                self.empty.append(Read(op))
            elif op.f == "dequeue":
                entry = self[op.result]
                entry.seen.append(op)
                entry.takes.append(op)
            elif op.f == "contains":
                self._add_read(op, (op.value,) if op.result is True else (), self[op.value])
            else:
                self._add_read(op, shows(op))

    def _add_read(self, op: Operation, values: tuple[Value, ...], about: Entry | None = None) -> None:
        entries = tuple(self[value] for value in values)
        self.reads.append(read := Read(op, entries, frozenset(entries), about))
        for entry in read.shown:
            entry.seen.append(op)

    def __getitem__(self, value: Value) -> Entry:
        word = typed(value)
        return self._entries.get(word) or self._entries.setdefault(word, Entry(value))

    def __iter__(self) -> Iterator[Entry]:
        return iter(self._entries.values())

    def __len__(self) -> int:
        return len(self._entries)

    def missed(self, entry: Entry, after: int = -1) -> Iterator[Operation]:
        """Yield the reads that lack `entry` and were called after the position `after`."""
        start = bisect_right(self.reads, after, key=lambda read: read.op.call)
        return (read.op for read in self.reads[start:] if read.lacks(entry))


def register_ledger(operations: Iterable[Operation]) -> Ledger:
    """Return the table of a key that holds one value at a time; it has only `puts`, `refused` and `seen`."""
    ledger = Ledger()
    for op in operations:
        for value in asked(op):
            (ledger[value].puts if written(op) else ledger[value].refused).append(op)
        for value in observed(op) if op.outcome == "ok" else ():
            ledger[value].seen.append(op)
    return ledger
