"""What the patterns of anomalies share: the operations of one key, and the sentences about them.

All explanations have one form. The first sentence is the whole in one line: "Client p3 on n3 read 17 at 0.031 s, but 18
had replaced it." The operations follow, then their order in time, then what the nodes' traces add. `#93` is an
operation's number in the history. Times are left out if the history has none.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from capsize.checker.explain.anomalies.ledger import Ledger, register_ledger
from capsize.checker.explain.anomalies.phrases import action, client
from capsize.checker.explain.context import Context, fate_of
from capsize.checker.explain.minimize.ddmin import Item
from capsize.checker.models.model import Model
from capsize.history.operation import Operation, Value
from capsize.text.formatting import DECIMALS, count, seconds
from capsize.text.joining import joined

MAX_STEPS = 40
"""Operations described one by one."""
MAX_NAMED = 4

Proof = tuple[tuple[Item, ...], Model[Any]]
"""The `items` and the `model` of a `Match`."""


@dataclass(frozen=True, slots=True)
class Match:
    """A recognised pattern: its name, its argument, and the operations that prove it, as they are checked.

    `model` must find them impossible: it allows at least what the history's own model allows.
    `beside` are operations that are shown with them and prove nothing by themselves. `wrong` is the answer that the
    argument proves wrong: an old value, or the "ok" to a change that was lost; None if it could be one of several.
    """

    name: str
    because: list[str]
    items: tuple[Item, ...]
    model: Model[Any]
    beside: tuple[Operation, ...] = ()
    wrong: Operation | None = None
    either_read: bool = False
    """Whether the first sentence names two reads, and the history does not prove which of them is stale."""
    is_confirmed: bool = True
    """Whether the oracle found `items` impossible. If not, only the engine's search of the whole key proves it."""
    assertion: Mapping[str, str] | None = None
    """The wrong answer as a failed assertion, for the details of the anomaly."""


@dataclass(frozen=True)
class Case:
    """A key that is not linearizable: the proof so far, every operation on the key, their numbers, the surroundings.

    `until` is the position in the history at which the engine had no order left. Times are written with
    `decimals` digits after the point.
    """

    key: Value
    proof: tuple[Item, ...]
    everything: tuple[Operation, ...]
    numbers: Mapping[tuple[int, int], int]
    context: Context
    timed: bool = True
    until: int | None = None
    decimals: int = DECIMALS[0]

    def number(self, op: Operation) -> str:
        """Return the operation's number: "#93"."""
        return f"#{self.numbers[op.process, op.call]}"

    @cached_property
    def happened(self) -> tuple[Operation, ...]:
        """Return the operations that took effect, or may have."""
        return tuple(op for op in self.everything if op.outcome != "fail")

    @cached_property
    def register(self) -> Ledger:
        """Return the table of the key's values, for a key that holds one value at a time."""
        return register_ledger(by_call(self.everything))

    def match(
        self,
        name: str,
        summary: str,
        proof: Proof,
        *remarks: str,
        beside: Sequence[Operation] = (),
        wrong: Operation | None = None,
        either_read: bool = False,
    ) -> Match:
        """Return a match in the usual form: `summary`, all its operations and their order, then the `remarks`."""
        shown = {item.shown.identity: item for item in (*as_they_are(beside), *proof[0])}
        return Match(
            name, [summary, *self.account(shown.values()), *remarks], *proof, tuple(beside), wrong, either_read
        )

    # --- sentences ---

    def at(self, time_ns: int | None, before: str = " at ") -> str:
        """Return " at 12.377 s"; "" if the history has no times."""
        return "" if time_ns is None or not self.timed else f"{before}{seconds(time_ns, self.decimals)}"

    def when(self, op: Operation) -> str:
        """Return when and by which server `op` was answered: " at 0.022 s (term 4, index 93)", as far as known."""
        server = op.meta.get("served_by")
        facts = [f"served by {server}"] if server and server != op.node else []
        facts += [f"term {op.meta['term']}"] if isinstance(op.meta.get("term"), int) else []
        facts += [f"index {op.meta['log_index']}"] if op.meta.get("log_index") else []
        return self.at(op.return_ns) + (f" ({', '.join(facts)})" if facts else "")

    def opening(self, op: Operation, did: str = "") -> str:
        """Return the beginning of a first sentence: "Client p2 on n2 wrote 18 at 0.022 s (term 4, index 93)"."""
        return f"Client {client(op)} {did or action(op)}{self.when(op)}"

    def describe(self, op: Operation) -> str:
        """Return "p2 on n2 wrote 18 to key 3 (#5, called at 0.020 s, answered at 0.022 s, served by n2 in term 4)"."""
        facts = [self.number(op)]
        facts += [f"called{self.at(op.call_ns)}"] if self.timed else []
        facts += [f"answered{self.at(op.return_ns)}"] if self.timed and op.return_ns is not None else []
        facts += ["outcome unknown"] if op.outcome == "info" else []
        evidence = [f"served by {op.meta['served_by']}"] if op.meta.get("served_by") else []
        evidence += [f"in term {op.meta['term']}"] if isinstance(op.meta.get("term"), int) else []
        evidence += [f"at log index {op.meta['log_index']}"] if op.meta.get("log_index") else []
        return (
            f"{client(op)} {action(op, self.key)} ({', '.join([*facts, *([' '.join(evidence)] if evidence else [])])})"
        )

    def steps(self, *operations: Operation) -> list[str]:
        """Return a sentence for each operation."""
        return [f"{self.describe(op)}." for op in operations]

    def account(self, items: Iterable[Item]) -> list[str]:
        """Return a sentence for each operation of a proof, and then sentences about their order in time."""
        ordered = sorted(items, key=lambda item: item.checked.call)
        sentences: list[str] = []
        for item in ordered[:MAX_STEPS]:
            late = item.checked.ret is None and item.shown.ret is not None
            sentences.append(self.describe(item.shown) + ("; only its call matters." if late else "."))
        if len(ordered) > MAX_STEPS:
            sentences.append(f"And {count(len(ordered) - MAX_STEPS, 'more operation')}.")
        ops = [item.checked for item in ordered[:MAX_STEPS]]
        for first in ops:
            after = [op for op in ops if ends_before(first, op)]
            if nearest := [op for op in after if not any(ends_before(other, op) for other in after)]:
                sentences.append(self.before(first, *nearest))
        return sentences

    def before(self, first: Operation, *later: Operation) -> str:
        """Return "#3 was answered before #5 was called."."""
        verb = "was" if len(later) == 1 else "were"
        return f"{self.number(first)} was answered before {self.several(later)} {verb} called."

    def fate(self, op: Operation, until_ns: int | None) -> list[str]:
        """Return what the nodes' traces say about the log entry of a change, from its answer on."""
        return list(fate_of(op, until_ns, self.context).sentences)

    def is_gone(self, op: Operation, read: Operation) -> bool:
        """Return whether the traces show that no node had the log entry of a change any more when `read` returned."""
        return fate_of(op, read.return_ns, self.context).gone

    def several(self, operations: Sequence[Operation]) -> str:
        """Return "#1, #2 and #3"; of many the first few, and how many more."""
        more = [f"{len(operations) - MAX_NAMED:,} more"] if len(operations) > MAX_NAMED else []
        return joined([*map(self.number, operations[:MAX_NAMED]), *more])


# --- operations ---


def by_call(operations: Iterable[Operation]) -> list[Operation]:
    """Return the operations in the order of their calls."""
    return sorted(operations, key=lambda op: op.call)


def as_they_are(operations: Iterable[Operation]) -> tuple[Item, ...]:
    """Return the operations by their calls, each checked as it is shown."""
    return tuple(Item(op, op) for op in by_call(operations))


def returned(op: Operation) -> int:
    """Return the position of the answer to an operation that has one."""
    return op.ret or 0


def ends_before(first: Operation, second: Operation) -> bool:
    """Return whether `first` had returned before `second` was called."""
    return first.ret is not None and first.ret < second.call


def may_lie_between(op: Operation, start: Operation, end: Operation) -> bool:
    """Return whether `op` is a third operation that can have taken effect after `start` and before `end`."""
    return op is not start and op is not end and op.call < returned(end) and not ends_before(op, start)


class Before:
    """Finds, among the operations that returned before a call, the last called or the `best` one; log n a call."""

    def __init__(self, operations: Iterable[Operation], best: Callable[[Operation], int] = lambda op: op.call) -> None:
        answered = sorted((op for op in operations if op.ret is not None), key=returned)
        self._returns = list(map(returned, answered))
        self._best: list[Operation] = []
        for op in answered:
            self._best.append(op if not self._best or best(op) > best(self._best[-1]) else self._best[-1])

    def of(self, op: Operation) -> Operation | None:
        """Return the best of those that had returned before `op` was called."""
        at = bisect_left(self._returns, op.call)
        return self._best[at - 1] if at else None
