"""`History`: the operations of a run, stored in columns so that a million of them fit into memory.

A `History` is a sequence of `Operation`s, which are built on access. Fast checkers read its `Columns` and the value
table instead.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from itertools import pairwise
from typing import Any, overload

import numpy as np
import numpy.typing as npt

from capsize.errors import HistoryError
from capsize.history.extras import Extras
from capsize.history.operation import FAIL, INFO, OK, OUTCOME_CODES, OUTCOMES, Operation, Value
from capsize.history.recording import Columns, Ints, Recording
from capsize.history.value_table import ValueTable

__all__ = ["FAIL", "INFO", "OK", "Columns", "History", "Ints"]

_ROWS_AT_ONCE = 256
"""Iteration converts this many rows to Python's integers at once."""


class History(Recording, Sequence[Operation]):
    """An immutable sequence of operations, in the order of their calls.

    `Recording` describes its fields.
    """

    # --- constructors ---

    @classmethod
    def of(cls, operations: Iterable[Operation]) -> History:
        """Return the history of `operations`, given in any order.

        Times order the events; at equal times, calls come before returns. If all times are equal, the positions
        `call` and `ret` order them. Positions that agree with the times are kept.
        """
        try:
            return _of_operations(sorted(operations, key=lambda op: (op.call_ns, op.call)))
        except OverflowError:
            raise HistoryError("a time or a process of more than 64 bits; expected a smaller number") from None

    @classmethod
    def from_events(cls, events: Iterable[Mapping[str, Any]]) -> History:
        """Return the history of event objects as `history.jsonl` holds them, in the order recorded.

        Raises HistoryError with the number of the wrong event, counted from 0.
        """
        from capsize.history.assembly.own_events import add_events  # here: few commands need them
        from capsize.history.assembly.pairing import Pairing

        pairing, objects = Pairing(), list(map(dict, events))
        add_events(pairing, range(len(objects)), objects)
        return pairing.finish(cls)

    # --- a sequence of operations ---

    def __len__(self) -> int:
        return len(self.columns.call)

    @overload
    def __getitem__(self, index: int) -> Operation: ...
    @overload
    def __getitem__(self, index: slice) -> History: ...
    def __getitem__(self, index: int | slice) -> Operation | History:
        if isinstance(index, slice):
            return self.take(range(len(self))[index])
        return self.operation(index)

    def __iter__(self) -> Iterator[Operation]:
        for first in range(0, len(self), _ROWS_AT_ONCE):
            yield from map(self._built, *(column[first : first + _ROWS_AT_ONCE].tolist() for column in self.columns))

    def __repr__(self) -> str:
        cut = ", truncated" if self.truncated else ""
        return f"History({len(self)} operations on {len(self.keys())} keys{cut})"

    @cached_property
    def asked(self) -> frozenset[str]:
        """The names of the operations that occur; `words` may have more."""
        return frozenset(self.words[code] for code in np.flatnonzero(np.bincount(self.columns.f)).tolist())

    @cached_property
    def last_ns(self) -> int:
        """Time of the last event, including the nemesis' events and clients that gave up; 0 for an empty history."""
        faults = [at for fault in self.faults if isinstance(at := fault.get("time_ns"), int)]
        answered, called = int(self.columns.return_ns.max(initial=0)), int(self.columns.call_ns.max(initial=0))
        return max(answered, called, *self.gave_up.values(), *faults, 0)

    def has_evidence(self, field: str) -> bool:
        """Return False if no operation has `field` in its evidence; quick, for histories whose systems report none."""
        return self.extras.mentions(field)

    def evidence(self, index: int) -> dict[str, Any]:
        """Return the recorded "error" and "meta" of operation number `index`."""
        return self.extras.get(self.columns.row.item(index))

    def operation(self, index: int) -> Operation:
        """Build operation number `index`."""
        return self._built(*[column.item(index) for column in self.columns])

    def _built(self, *cells: int) -> Operation:
        """Return the operation of one row of the columns."""
        row, process, f, key, value, result, outcome, call, ret, call_ns, return_ns, node = cells
        table, extra = self.table, self.extras.get(row)
        return Operation(
            process=process,
            f=self.words[f],
            key=table[key],
            value=self.extras.value(table, row, "value", value) if table.inexact else table[value],
            call_ns=call_ns,
            return_ns=None if ret < 0 else return_ns,
            outcome=OUTCOMES[outcome],
            result=self.extras.value(table, row, "result", result) if table.inexact else table[result],
            call=call,
            ret=None if ret < 0 else ret,
            node=None if node < 0 else self.nodes[node],
            error=extra.get("error"),
            meta=extra.get("meta", {}),
        )

    # --- parts ---

    def has_f(self, words: Collection[str]) -> npt.NDArray[np.bool_]:
        """Return the mask of the operations whose f is one of `words`."""
        return np.array([f in words for f in self.words], dtype=bool)[self.columns.f]

    def split(self) -> tuple[tuple[Value, Ints], ...]:
        """Return (key, its rows) for each key, in the order of first appearance. O(n), then cached."""
        return self._parts

    @cached_property
    def _parts(self) -> tuple[tuple[Value, Ints], ...]:
        codes = self.columns.key
        order = grouped(codes)
        cuts = np.flatnonzero(np.diff(codes[order])) + 1
        groups = [group for group in np.split(order, cuts) if len(group)]
        groups.sort(key=lambda group: int(group[0]))
        return tuple((self.table[int(codes[group[0]])], group) for group in groups)

    def keys(self) -> tuple[Value, ...]:
        """Return the keys in the order of first appearance."""
        return tuple(key for key, _ in self._parts)

    def by_key(self) -> Iterator[tuple[Value, History]]:
        """Yield each key with its operations."""
        for key, rows in self._parts:
            yield key, self.take(rows)

    def only(self, key: Value) -> History:
        """Return the operations on `key`."""
        code = self.table.find(key)
        for _, rows in self._parts:
            if self.columns.key[rows[0]] == code:
                return self.take(rows)
        return self.take([])

    def with_f(self, *words: str) -> History:
        """Return the operations whose f is one of `words`."""
        return self.take(self.has_f(words))

    def arguments(self, f: str) -> list[Value]:
        """Return the different values of the operations `f`, in the order in which they first appear."""
        codes = self.columns.value[self.has_f([f])]
        return [self.table[code] for code in dict.fromkeys(codes.tolist())]

    def answers(self, f: str) -> list[Value]:
        """Return the different answers to the successful operations `f`, in the order in which they first appear."""
        codes = self.columns.result[self.has_f([f]) & (self.columns.outcome == OK)]
        return [self.table[code] for code in dict.fromkeys(codes.tolist())]


def grouped(codes: npt.NDArray[Any]) -> Ints:
    """Return the stable order of numbers that are not negative. numpy sorts those of 16 bits in linear time."""
    return np.argsort(codes.astype(np.uint16) if codes.max(initial=0) < 1 << 16 else codes, kind="stable")


def _positions(operations: Sequence[Operation]) -> tuple[list[int], bool]:
    """Return the positions of all calls, then of all returns, such that intervals are closed; and whether times tie."""
    ends = [(op.call_ns, False, op.call) for op in operations]
    ends += [(op.return_ns, True, op.ret or 0) for op in operations if op.return_ns is not None]
    given = [op.call for op in operations]
    given += [op.ret for op in operations if op.return_ns is not None and op.ret is not None]
    positions_given = len(set(given)) == len(ends)
    times = {time for time, _, _ in ends}
    if positions_given and len(times) == 1:
        return given, False
    order = sorted(range(len(ends)), key=ends.__getitem__)  # at equal times, calls come first
    if not positions_given or any(given[one] > given[other] for one, other in pairwise(order)):
        given = sorted(range(len(order)), key=order.__getitem__)
    return given, len(times) < len(ends)


def _of_operations(operations: Sequence[Operation]) -> History:
    """Return the history of `operations`, which are in the order of their calls."""
    table, words, nodes, extras = ValueTable(), dict[str, int](), dict[str, int](), Extras()
    for row, op in enumerate(operations):
        if (op.outcome == "info") != (op.return_ns is None):
            raise HistoryError(
                f"{op.f} of process {op.process} is {op.outcome!r}; expected a return for ok and fail, none for info",
                where=f"operation {row}",
            )
        if op.error or op.meta:
            extras.set(row, op.error or None, dict(op.meta))
    positions, tied = _positions(operations)
    returns = iter(positions[len(operations) :])
    columns = Columns.of(
        process=[op.process for op in operations],
        f=[words.setdefault(op.f, len(words)) for op in operations],
        key=table.codes([op.key for op in operations]),
        value=table.codes([op.value for op in operations]),
        result=table.codes([op.result for op in operations]),
        outcome=[OUTCOME_CODES[op.outcome] for op in operations],
        call=positions[: len(operations)],
        ret=[-1 if op.return_ns is None else next(returns) for op in operations],
        call_ns=[op.call_ns for op in operations],
        return_ns=[-1 if op.return_ns is None else op.return_ns for op in operations],
        node=[-1 if op.node is None else nodes.setdefault(op.node, len(nodes)) for op in operations],
    )
    if table.inexact:
        extras.keep_exact(table, "value", range(len(operations)), [op.value for op in operations])
        extras.keep_exact(table, "result", range(len(operations)), [op.result for op in operations])
    return History(columns, tuple(words), tuple(nodes), table, extras, tied=tied)
