"""Pair invocations with their completions, block by block.

For all formats, this module refuses a completion without an invocation, two open operations of one process, an
invocation after `info`, and an unknown outcome.
"""

from array import array
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass
from itertools import compress, count
from typing import Any

import numpy as np

from capsize.errors import HistoryError
from capsize.history.assembly.ordering import TIME_LIMIT, in_order
from capsize.history.extras import Extras
from capsize.history.operation import INFO, OK, OUTCOME_CODES
from capsize.history.recording import Columns, Recording
from capsize.history.value_table import ValueTable

_CALL = 3
_KINDS = {"invoke": _CALL, **OUTCOME_CODES}

Process = int | str
"""A number, or a name. In the history, names get the numbers after all others."""


@dataclass(slots=True)
class Events:
    """A block of clients' events, as columns of equal length. The names are those of `history.jsonl`.

    `key`, `value`, `node` and `final` count on invocations, `result` on ok, `error` and `meta` on all completions.
    `word` is what the history calls the operation, usually its `f`. A completion may have None as its `f`.
    """

    line: Sequence[int]
    process: list[Any]
    type: list[Any]
    f: list[Any]
    word: list[Any]
    time_ns: list[Any]
    key: list[Any]
    value: list[Any]
    result: list[Any]
    error: list[Any]
    node: list[Any]
    meta: list[Any]
    final: list[Any]

    def __len__(self) -> int:
        return len(self.line)

    def where(self, mask: Sequence[bool]) -> Events:
        """Return the events for which `mask` is True."""
        columns: list[Any] = [list(compress(getattr(self, name), mask)) for name in self.__slots__]
        return Events(*columns)


class _Refused(Exception):
    """Some event of a block is wrong. The message is right if the block has only this event."""


class Pairing:
    """Collects events in their recorded order; `finish` returns the history.

    `source` is the file for error messages; "" for events from memory.
    """

    def __init__(self, source: str = "") -> None:
        self.source = source
        self.table = ValueTable()
        self.faults: list[Mapping[str, Any]] = []
        self.words: dict[str, int] = {}
        self.processes: dict[Process, int] = {}
        self.open: dict[Process, tuple[int, str]] = {}
        """The row and the f of each open operation."""
        self.ended: set[Process] = set()
        """The processes whose last operation is `info`."""
        self._nodes: dict[str | None, int] = {None: 0}
        self._extras = Extras()
        self._finals: set[int] = set()
        # Codes, one for each operation; results only for those that are ok, in the order of their answers.
        self.key, self.value, self._result = array("i"), array("i"), array("i")
        self._process, self._f, self._node = array("i"), array("i"), array("i")
        # One item for each event.
        self._kind, self._row, self._time, self._line = bytearray(), array("i"), array("q"), array("q")

    def copy(self) -> Pairing:
        """Return a pairing to finish while this one goes on. They share the values, which are only added to."""
        other = copy(self)
        vars(other).update(
            {name: copy(each) for name, each in vars(self).items() if isinstance(each, array | bytearray)}
        )
        return other

    def error(self, problem: str, line: int) -> HistoryError:
        """Return the error for an event."""
        return HistoryError(problem, where=f"{self.source}:{line}" if self.source else f"event {line}")

    def refuse(self, problem: str, line: int) -> None:
        """Raise the error for an event. If a subclass returns instead, the event is skipped."""
        raise self.error(problem, line) from None

    def add(self, events: Events) -> list[int]:
        """Add a block of events, and return the row of each one's operation; -1 if it was skipped.

        A refused block is added again in halves, down to the first wrong event. Raises HistoryError with its line.
        """
        size = len(events)
        try:
            return self._add(events) if size else []
        except _Refused as reason:
            if size == 1:
                self.refuse(str(reason), events.line[0])
                return [-1]
        first_half = [at < size // 2 for at in range(size)]
        return self.add(events.where(first_half)) + self.add(events.where([not first for first in first_half]))

    def _add(self, events: Events) -> list[int]:
        """Add all events, or raise _Refused and add none."""
        kinds = _checked_kinds(events)
        is_call = [kind == _CALL for kind in kinds]
        processes, words, keys, values, nodes = (
            list(compress(column, is_call))
            for column in (events.process, events.word, events.key, events.value, events.node)
        )
        _check_calls(processes, words, nodes)
        times = _checked_numbers("time", events.time_ns)
        rows, still_open, ended = self._pair(events)
        codes = self.table.transactions if set(words) == {"txn"} else self.table.codes
        is_ok, before = [kind == OK for kind in kinds], self.table.inexact
        try:
            keys, values = self.table.codes(keys), codes(values)
            between = self.table.inexact
            results = codes(list(compress(events.result, is_ok)))
        except TypeError as reason:
            raise _Refused(str(reason)) from None
        for column, given, mask, is_inexact in (
            ("value", events.value, is_call, between != before),
            ("result", events.result, is_ok, self.table.inexact != between),
        ):
            if is_inexact:
                self._extras.keep_exact(self.table, column, list(compress(rows, mask)), list(compress(given, mask)))

        self.open = still_open
        self.ended |= ended
        self.key.fromlist(keys)
        self.value.fromlist(values)
        self._result.fromlist(results)
        self._process.fromlist(_numbered(processes, self.processes))
        self._f.fromlist(_numbered(words, self.words))
        self._node.fromlist(_numbered(nodes, self._nodes))
        self._kind += kinds
        self._row.fromlist(rows)
        self._time += times
        self._line.fromlist(list(events.line))
        self._add_extras(events, rows)
        return rows

    def _pair(self, events: Events) -> tuple[list[int], dict[Process, tuple[int, str]], set[Process]]:
        """Return the row of each event, the operations that stay open, and the processes that end. Raises _Refused."""
        rows: list[int] = []
        row, still_open, ended_before, ended = len(self.key), dict(self.open), self.ended, set[Process]()
        for kind, process, f in zip(events.type, events.process, events.f, strict=True):
            if kind == "invoke":
                if process in still_open:
                    problem = f"process {process} invokes {f!r} while its {still_open[process][1]!r} is open"
                    raise _Refused(f"{problem}; expected the completion first, or info if the client gave up")
                if process in ended or process in ended_before:
                    problem = f"process {process} invokes {f!r} after its 'info'"
                    raise _Refused(f"{problem}; expected a new process id, for the old operation may still take effect")
                still_open[process] = row, f
                rows.append(row)
                row += 1
                continue
            if process not in still_open:
                problem = f"process {process} completes {f or 'an operation'} but has none open"
                raise _Refused(f"{problem}; expected its invocation first")
            own_row, asked = still_open.pop(process)
            if f != asked and f is not None:
                raise _Refused(f"process {process} completes {f!r}; expected {asked!r}, which it has open")
            rows.append(own_row)
            if kind == "info":
                ended.add(process)
        return rows, still_open, ended

    def _add_extras(self, events: Events, rows: Sequence[int]) -> None:
        """Store errors and meta data. A final read has `final` in its meta data."""
        if all(column.count(None) == len(rows) for column in (events.error, events.meta, events.final)):
            return
        for row, kind, error, meta, final in zip(
            rows, events.type, events.error, events.meta, events.final, strict=True
        ):
            if final is True and kind == "invoke":
                self._finals.add(row)
                self._extras.set(row, None, {"final": True})
            elif (error is not None or meta) and kind != "invoke":
                given: dict[str, Any] = meta if isinstance(meta, dict) else {}
                self._extras.set(row, error, given | {"final": True} if row in self._finals else given)

    def finish[AnyRecording: Recording](
        self, into: type[AnyRecording], *, timed: bool = True, truncated: bool = False
    ) -> AnyRecording:
        """Return the history as an instance of `into`, usually `History`.

        Operations without a completion are `info`. Unless `timed`, only the order of the events counts.
        """
        kinds, rows, times, lines = (np.asarray(each) for each in (self._kind, self._row, self._time, self._line))
        calls, infos = kinds == _CALL, kinds == INFO
        returns = ~calls & ~infos
        numbers = np.cumsum(~infos) - 1  # info events take no position

        def by_row(events: Any, items: Any, default: int) -> Any:
            column = np.full(len(self.key), default, dtype=np.int64)
            column[rows[events]] = items
            return column

        columns = Columns.of(
            process=np.array(_process_numbers(self.processes), dtype=np.int64)[np.asarray(self._process)],
            f=self._f,
            key=self.key,
            value=self.value,
            result=by_row(kinds == OK, self._result, 0),
            outcome=by_row(returns, kinds[returns], INFO),
            call=numbers[calls],
            ret=by_row(returns, numbers[returns], -1),
            call_ns=times[calls],
            return_ns=by_row(returns, times[returns], -1),
            node=np.asarray(self._node) - 1,
        )
        recorded = into(
            columns,
            words=tuple(self.words),
            nodes=tuple(node for node in self._nodes if node is not None),
            table=self.table,
            extras=self._extras,
            faults=tuple(self.faults),
            truncated=truncated,
            timed=timed,
            gave_up=dict(zip(rows[infos].tolist(), times[infos].tolist(), strict=True)),
            source=self.source,
            first_lines=lines[calls],
            last_lines=by_row(slice(None), lines, 0),
        )
        return in_order(recorded, may_sort=bool(self.source))  # programs record events in order


def _checked_kinds(events: Events) -> bytes:
    """Return the code of each event's type. Raises _Refused."""
    try:
        return bytes(map(_KINDS.__getitem__, events.type))
    except KeyError, TypeError:
        raise _Refused(f"type is {events.type[0]!r}; expected invoke, ok, fail or info") from None


def _checked_numbers(name: str, numbers: list[Any]) -> array[int]:
    """Return times or processes in an array. Raises _Refused."""
    with suppress(TypeError, OverflowError):
        checked = array("q", numbers)
        if np.min(checked, initial=0) > -TIME_LIMIT and np.max(checked, initial=0) < TIME_LIMIT:
            return checked
    raise _Refused(f"{name} is {numbers[0]!r}; expected an integer below 2^62")


def _check_calls(processes: Sequence[Process], words: Sequence[Any], nodes: Sequence[Any]) -> None:
    """Raise _Refused if a field of some invocation has a wrong type."""
    _checked_numbers("process", [process for process in set(processes) if isinstance(process, int)])
    if set(map(type, words)) - {str}:
        raise _Refused(f"f is {words[0]!r}; expected the name of an operation")
    if set(map(type, nodes)) & {list, dict}:
        raise _Refused(f"node is {nodes[0]!r}; expected a name")


def _numbered(items: Sequence[Any], numbers: dict[Any, int]) -> list[int]:
    """Return the number of each item; new items get the next numbers."""
    for item in dict.fromkeys(items):
        numbers.setdefault(item, len(numbers))
    return list(map(numbers.__getitem__, items))


def _process_numbers(processes: Collection[Process]) -> list[int]:
    """Return the number of each process in the history.

    >>> _process_numbers(["a", 4, "b"])
    [5, 4, 6]
    """
    unused = count(max([-1, *(process for process in processes if isinstance(process, int))]) + 1)
    return [process if isinstance(process, int) else next(unused) for process in processes]
