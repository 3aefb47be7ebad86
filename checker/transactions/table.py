"""The transactions of a history in flat arrays: their times, and the write that each read saw.

A transaction is an operation `txn` whose value is a list of micro-operations: `["append", key, element]`,
`["r", key, null]`, `["w", key, value]` (also `read` and `write`); its result is the same list, reads filled in.
An element is appended, or a value written, only once to a key, so the answer of a read identifies the write.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import chain, compress
from operator import ne
from typing import Any, NoReturn

import numpy as np
import numpy.typing as npt

from capsize.checker.models.model import plain, typed
from capsize.errors import HistoryError
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import INFO, OK, History
from capsize.history.operation import Operation, Value
from capsize.history.value_table import NONE

Ints = npt.NDArray[np.signedinteger[Any]]
Flags = npt.NDArray[np.bool_]
POSITION = np.int32
"""The type of micro-operation numbers: 32 bits, because memory limits the speed with millions of them."""
NEVER = 1 << 60
"""The return of a transaction that never returned."""
INITIAL, UNKNOWN, FOREIGN = -1, -2, -3
"""Reads that saw no write: the initial state, an unknown answer, or a value that was never written."""
READS = frozenset({"r", "read"})
WRITES = frozenset({"w", "write"})
_READ, _WRITE, _APPEND = 0, 1, 2
_KINDS = {**dict.fromkeys(READS, _READ), **dict.fromkeys(WRITES, _WRITE), "append": _APPEND}


@dataclass(slots=True)
class Transactions:
    """`count` transactions; the micro-operations of transaction t have the numbers `first[t]` to `first[t + 1]`.

    row, process, call, ret, outcome   one for each transaction; `call` and `ret` are positions in the order of events
    owner, key, writes                 one for each micro-operation; `key` is a number into `keys`
    seen         for a read the last write that it saw, or INITIAL, UNKNOWN, FOREIGN
    length       for a read of a list its length, if it is a beginning of the key's longest read; else -1
    chain        for each key that is a list the writes of its longest read, in order; FOREIGN for an unknown element
    revision     per transaction the revision at which the system reports its commit; -1 if it reports none
    odd          for each key whose reads contradict each other, or show an element twice: the writes in these reads,
                 by read; the longest one first
    """

    first: Ints
    row: Ints
    process: Ints
    call: Ints
    ret: Ints
    outcome: npt.NDArray[np.int8]
    owner: Ints
    key: Ints
    writes: Flags
    seen: Ints
    length: Ints
    keys: list[Value]
    chain: dict[int, Ints]
    last_reads: int = NEVER
    timed: bool = True
    revision: Ints | None = None
    odd: dict[int, dict[int, list[int]]] = field(default_factory=dict[int, dict[int, list[int]]])
    answered_otherwise: tuple[int, ...] = ()
    """Rows of transactions whose answer belongs to another request; their effect is unknown."""

    @property
    def count(self) -> int:
        """The number of transactions."""
        return len(self.row)


def transactions_of(history: History) -> Transactions:
    """Return the transactions of `history`, without its other operations.

    Raises HistoryError for an invalid micro-operation, and if clients wrote one value twice to a key: then a read does
    not show which of the two writes it saw.
    """
    rows = np.flatnonzero(history.columns.f == (history.words.index("txn") if "txn" in history.words else -1))
    try:
        return _transactions(history, rows)
    except HistoryError as error:
        otherwise = tuple(row for row in rows.tolist() if _answered_otherwise(history[row]))
        if not otherwise:
            where = f"{history.source}, {error.where}" if history.source else error.where
            raise HistoryError(error.problem, where=where) from None
        return _transactions(history, rows, otherwise)


def _answered_otherwise(op: Operation) -> bool:
    """Return whether the answer has other micro-operations, or other writes, than the request."""
    if op.outcome != "ok" or not isinstance(op.value, tuple) or not isinstance(op.result, tuple):
        return False
    return bool(op.value) and _without_reads(op.value) != _without_reads(op.result)


def _without_reads(operations: tuple[Value, ...]) -> list[Value]:
    return [item[:2] if isinstance(item, tuple) and item and item[0] in READS else item for item in operations]


def _transactions(history: History, rows: Ints, otherwise: tuple[int, ...] = ()) -> Transactions:
    columns, table = history.columns, history.table
    outcomes = columns.outcome[rows]
    outcomes[np.isin(rows, otherwise)] = INFO  # whether they happened is not known either
    asked, codes = columns.value[rows].tolist(), np.where(outcomes == OK, columns.result[rows], NONE).tolist()
    answered = [isinstance(table[code], tuple) for code in codes]
    parts: list[Any] = [
        table[code if known else value] for code, value, known in zip(codes, asked, answered, strict=True)
    ]
    steps: list[Any] = list(chain.from_iterable(parts)) if _are_tuples(parts) else [None]
    if not (
        _are_tuples(steps) and {*map(len, steps)} <= {3} and all(map(_KINDS.__contains__, [step[0] for step in steps]))
    ):
        _refuse(parts, columns.row[rows])
    if _may_differ([table[value] or part for value, part in zip(asked, parts, strict=True)], steps):
        found = tuple(row for row in rows.tolist() if row not in otherwise and _answered_otherwise(history[row]))
        if found:
            return _transactions(history, rows, (*otherwise, *found))
    sizes = np.fromiter(map(len, parts), dtype=np.int64, count=len(parts))
    reader = _Reader(steps, np.repeat(outcomes == OK, sizes), np.repeat(np.array(answered, dtype=bool), sizes))
    if len(reader.written) < np.count_nonzero(reader.kind):
        _refuse(parts, columns.row[rows])
    ret = columns.ret[rows]
    return reader.finish(
        first=np.concatenate([[0], np.cumsum(sizes)]),
        owner=np.repeat(np.arange(len(parts), dtype=POSITION), sizes),
        row=rows,
        process=columns.process[rows],
        call=columns.call[rows],
        ret=np.where((outcomes == INFO) | (ret < 0), NEVER, ret),
        outcome=outcomes,
        timed=not history.sessions_only,
        last_reads=_last_reads(history),
        revision=_revisions(history, rows),
        answered_otherwise=otherwise,
    )


def _may_differ(requests: list[Any], steps: list[Any]) -> bool:
    """Return whether the micro-operations of all answers are not those of the `requests`; quicker than one by one."""
    asked: list[Any] = list(chain.from_iterable(requests)) if _are_tuples(requests) else []
    try:
        return len(asked) != len(steps) or any(
            one[0] != other[0] or one[1] != other[1] or one[0] not in READS
            for one, other in compress(zip(asked, steps, strict=True), map(ne, asked, steps))
        )
    except TypeError, IndexError:  # a request is no list of micro-operations
        return True


def _are_tuples(values: list[Any]) -> bool:
    return all(issubclass(kind, tuple) for kind in {*map(type, values)})


def _refuse(parts: list[Any], rows: Ints) -> NoReturn:
    """Raise HistoryError for the first value that is no transaction, or the first second write of a value to a key."""
    written = set[Any]()
    for operations, row in zip(parts, rows.tolist(), strict=True):
        if problem := _malformed(operations):
            raise HistoryError(problem, where=f"operation {row}")
        for f, key, value in operations:
            if f in READS:
                continue
            if (write := (_same(key), _same(value))) in written:
                problem = f"{plain(value)} was written to {plain(key)} twice; expected values that are written once"
                raise HistoryError(problem, where=f"operation {row}")
            written.add(write)
    raise AssertionError("these transactions are valid")


def _revisions(history: History, rows: Ints) -> Ints | None:
    """Return the `revision` in the system's evidence of each operation; None unless at least two have one."""
    if not history.has_evidence("revision"):
        return None
    reported = [history.evidence(row).get("meta", {}).get("revision") for row in rows.tolist()]
    revisions = np.array([at if type(at) is int and 0 <= at < NEVER else -1 for at in reported], dtype=np.int64)
    return revisions if (revisions >= 0).sum() > 1 else None


def _last_reads(history: History) -> int:
    """Return the position at which the final reads of a run began, or NEVER."""
    began = Timeline.of(history).began_ns("final")
    late = history.columns.call[history.columns.call_ns >= (NEVER if began is None else began)]
    return int(late[0]) if len(late) else NEVER


class _Reader:
    """Finds the write that each read saw. Each array and list has one item for each micro-operation."""

    def __init__(self, steps: list[tuple[Any, Any, Any]], succeeded: Flags, answered: Flags) -> None:
        """`answered`: the transaction has an answer, so that null is what a read saw."""
        count = len(steps)
        words, keys, values = zip(*steps, strict=True) if steps else ((), (), ())
        same = _all_same(keys)
        codes = {key: code for code, key in enumerate(dict.fromkeys(same))}
        first_names = dict(zip(reversed(same), reversed(keys), strict=True))
        self.names: list[Value] = [first_names[key] for key in codes]
        self.values: tuple[Any, ...] = values
        self.kind = np.fromiter(map(_KINDS.__getitem__, words), dtype=np.int8, count=count)
        self.key = np.fromiter(map(codes.__getitem__, same), dtype=POSITION, count=count)
        present = np.fromiter([value is not None for value in values], dtype=bool, count=count)
        self.shown = np.flatnonzero((self.kind == _READ) & succeeded & (present | answered)).tolist()
        """The reads whose answers are known."""
        writes = np.flatnonzero(self.kind)
        written = _all_same([*compress(values, self.kind.tolist())])
        self.written = dict(zip(zip(self.key[writes].tolist(), written, strict=True), writes.tolist(), strict=True))
        """The position of the write of each key and value."""

    def finish(self, **columns: Any) -> Transactions:
        lists, registers = ({*self.key[self.kind == kind].tolist()} for kind in (_APPEND, _WRITE))
        if lists & registers:
            raise HistoryError(
                f"{plain(self.names[min(lists & registers)])} is appended to and written; expected one of both"
            )
        of_shown, values = self.key[self.shown].tolist(), self.values
        lists |= {
            code for code, position in zip(of_shown, self.shown, strict=True) if isinstance(values[position], tuple)
        } - registers
        reads: dict[int, list[int]] = {}
        seen = np.full(len(values), UNKNOWN, dtype=POSITION)
        length = np.full(len(values), -1, dtype=POSITION)
        for code, position in zip(of_shown, self.shown, strict=True):
            if code in lists:
                reads.setdefault(code, []).append(position)
            elif values[position] is None:
                seen[position] = INITIAL
            else:
                seen[position] = self.written.get((code, _same(values[position])), FOREIGN)
        self._find_initial_values(seen, columns)
        chains, odd = dict[int, Ints](), dict[int, dict[int, list[int]]]()
        for code in sorted(lists):
            chains[code] = self._read_list(code, reads.get(code, []), seen, length, odd)
        return Transactions(
            key=self.key,
            writes=self.kind != _READ,
            seen=seen,
            length=length,
            keys=self.names,
            chain=chains,
            odd=odd,
            **columns,
        )

    def _find_initial_values(self, seen: Ints, columns: dict[str, Any]) -> None:
        """Treat a value that was never written as the register's initial value, if that is possible.

        A system need not start empty. Then all reads of an unknown value see the same one, none sees an absent value,
        and one of them was called before any write was acknowledged.
        """
        foreign: dict[int, list[int]] = {}
        for position in np.flatnonzero(seen == FOREIGN).tolist():
            foreign.setdefault(int(self.key[position]), []).append(position)
        if not foreign:
            return
        empty = {*self.key[seen == INITIAL].tolist()}
        owner, call, ret = (columns[name] for name in ("owner", "call", "ret"))
        acknowledged = (self.kind != _READ) & (columns["outcome"][owner] == OK)
        for code, positions in foreign.items():
            earliest = call[owner[positions]].min()
            same = len({_same(self.values[position]) for position in positions}) == 1
            first = ret[owner[acknowledged & (self.key == code)]].min(initial=NEVER)
            if same and code not in empty and earliest < first:
                seen[positions] = INITIAL

    def _read_list(
        self, code: int, reads: list[int], seen: Ints, length: Ints, odd: dict[int, dict[int, list[int]]]
    ) -> Ints:
        """Compare every read of a list with the longest; only that and contradicting reads are processed in full."""
        values = self.values
        longest = max(reads, key=lambda position: len(values[position] or ()), default=None)
        if longest is None:
            return np.empty(0, dtype=POSITION)
        shown: tuple[Any, ...] = values[longest] or ()
        simple = {int, str}.issuperset(map(type, shown))
        bits = [at for at, element in enumerate(shown) if element in (0, 1)] if simple else []
        chain = self._writes_of(code, shown)
        common, contradicting = len(chain), {longest: chain}
        for position in reads:
            value: tuple[Any, ...] = values[position] or ()
            size = len(value)
            if simple and value == shown[:size] and all(type(value[at]) is int for at in bits if at < size):
                agreed = size
            else:
                differ = (at for at in range(size) if typed(value[at]) != typed(shown[at]))
                agreed = next(differ, size)
            if agreed == size:
                length[position] = size
                seen[position] = chain[size - 1] if size else INITIAL
            else:
                contradicting[position] = self._writes_of(code, value)
                common = min(common, agreed)
        for position, writes in contradicting.items():
            if FOREIGN in writes:
                seen[position] = FOREIGN
            else:
                seen[position] = writes[-1] if writes else INITIAL
        if common < len(chain):  # beyond it the order is not known
            length[[position for position in reads if length[position] > common]] = -1
        if len(contradicting) > 1 or len({*chain}) < len(chain):
            odd[code] = contradicting
        return np.array(chain[:common], dtype=POSITION)

    def _writes_of(self, code: int, shown: tuple[Any, ...]) -> list[int]:
        return [self.written.get((code, _same(element)), FOREIGN) for element in shown]


def _malformed(operations: Value) -> str | None:
    """Return why a value is not a list of micro-operations; None if it is one."""
    if not isinstance(operations, tuple):
        return f"a transaction of {plain(operations)}; expected a list of micro-operations"
    for item in operations:
        if not (isinstance(item, tuple) and len(item) == 3 and isinstance(item[0], str)):
            return f"{plain(item)} in a transaction; expected [f, key, value]"
        if item[0] not in _KINDS:
            return f"{item[0]!r} in a transaction; expected append, r or w"
    return None


def _all_same(values: Sequence[Any]) -> Sequence[Any]:
    """Return `_same` of each value."""
    return values if {int, str}.issuperset(map(type, values)) else [*map(_same, values)]


def _same(value: Any) -> Any:
    """Return a key that only equal values of the same type share."""
    return value if type(value) in (int, str) else typed(value)
