"""The data of a history: numpy columns, and what they point into. `assembly` builds it, `History` adds the queries."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple, Self

import numpy as np
import numpy.typing as npt

from capsize.history.extras import Extras
from capsize.history.file_times import FileTimes
from capsize.history.value_table import ValueTable

Ints = npt.NDArray[np.int64]
Codes = npt.NDArray[np.int32]

_NARROW = {"f": "int32", "key": "int32", "value": "int32", "result": "int32", "node": "int32", "outcome": "int8"}
"""The types of the columns; others are int64."""


@dataclass(frozen=True, slots=True)
class Columns:
    """One row per operation, in the order of their calls. The arrays are read-only.

    `call` and `ret` are positions in the order of all events; `ret` and `return_ns` are -1 if the operation never
    returned. Intervals are closed: at equal times, calls come before returns.
    `row` is the number of the operation in the whole history; `f`, `node` (-1 none) index `words` and `nodes`;
    `key`, `value` and `result` are codes of the value table.
    """

    row: Ints
    process: Ints
    f: Codes
    key: Codes
    value: Codes
    result: Codes
    outcome: npt.NDArray[np.int8]
    call: Ints
    ret: Ints
    call_ns: Ints
    return_ns: Ints
    node: Codes

    def __post_init__(self) -> None:
        for column in self:
            column.setflags(write=False)

    def __iter__(self) -> Iterator[npt.NDArray[Any]]:
        return (getattr(self, name) for name in self.__slots__)

    @classmethod
    def of(cls, **columns: npt.ArrayLike) -> Columns:
        """Return the columns of a whole history from all of them but `row`. Raises OverflowError."""
        arrays = {name: np.asarray(column, dtype=_NARROW.get(name, "int64")) for name, column in columns.items()}
        return cls(row=np.arange(len(arrays["call"])), **arrays)

    def take(self, rows: npt.NDArray[Any]) -> Columns:
        """Return the columns of `rows` (indices or a mask)."""
        return Columns(*(column[rows] for column in self))


class OtherReading(NamedTuple):
    """Further `fields`, as (part, name), and `words` that a log may need. `question` asks the user for them.

    The last two say which verdict is in doubt if this reading gives the opposite one.
    """

    question: str
    fields: Sequence[tuple[str, str]] = ()
    words: Mapping[str, str] = {}
    if_valid: bool = True
    if_invalid: bool = True


@dataclass(eq=False, repr=False)
class Recording:
    """The fields of a `History`.

    columns     numpy columns, one row per operation
    words       the names of operations that `columns.f` points into
    nodes       the node names that `columns.node` points into
    table       the values that `columns.key`, `.value` and `.result` point into; code 0 is None
    extras      the errors and the meta data, by row
    faults      the events of the nemesis; those of other tools are translated to capsize's form
    truncated   the file ends in an incomplete line, because the run was killed
    timed       False if the recording has no times, or only one; then times are made from the order of its events
    backwards   number of events at which the clock went back (docs/reference/history-format.md)
    tied        some events share a nanosecond, so that operations of one process may seem to overlap (`own_order`)
    gave_up     row of an `info` operation -> when its client stopped waiting (ns); checkers ignore it
    source      the file it came from, or ""
    first_lines, last_lines  the line of each operation's call and last event; both are its first line if the file has
                one record for it. Empty or 0 without lines
    files       the file of each operation, if the history is made of several files
    file_times  how the file writes its times
    reading     what was chosen to read the file, for the verdict: `212 answers 'not found' count as empty`
    answer_field, unread    the names of the file's field with the answers, and of those that were not read
    answers_have_errors     the field with the answers also has words such as `timeout`
    unchecked_answers       the names of fields with answers of writes and deletes that no model compares
    other_readings          what else the fields of its cas may mean
    own_fields  row -> the fields of an imported operation that capsize does not read, for the report
    unordered_line  the first line on which a read was answered with a set or an object; 0 without one
    lines, clients  for tables: the line of each operation, and the clients of processes with another name
    sessions    for tables in which a client has several operations in one tick of the clock, so that each of its
                operations is a process: row -> the first process of that client; else None
    assumed_unit    for tables: the unit of times that name none, as "ms"
    options     the command-line arguments that the file was read with, as `--field key=reg`
    sessions_only   only the order within each process is known, not between processes
    group       of several Raft groups, the one whose roles, terms and probes its timeline has (`cluster/by_group.py`)
    """

    columns: Columns
    words: tuple[str, ...]
    nodes: tuple[str, ...]
    table: ValueTable
    extras: Extras = field(default_factory=Extras)
    faults: tuple[Mapping[str, Any], ...] = ()
    truncated: bool = False
    timed: bool = True
    backwards: int = 0
    tied: bool = False
    gave_up: Mapping[int, int] = field(default_factory=dict[int, int])
    source: str = ""
    last_lines: Ints = field(default_factory=lambda: np.empty(0, dtype=np.int64))
    reading: tuple[str, ...] = ()
    answer_field: str = "result"
    answers_have_errors: bool = False
    unread: tuple[str, ...] = ()
    unchecked_answers: tuple[str, ...] = ()
    lines: Sequence[int] = ()
    clients: Mapping[int, str] = field(default_factory=dict[int, str])
    sessions: Ints | None = None
    assumed_unit: str = ""
    options: tuple[str, ...] = ()
    sessions_only: bool = False
    group: str | None = None
    first_lines: Ints = field(default_factory=lambda: np.empty(0, dtype=np.int64))
    files: Sequence[str] = ()
    file_times: FileTimes = field(default_factory=FileTimes)
    own_fields: Callable[[int], Mapping[str, Any]] | None = None
    unordered_line: int = 0
    other_readings: Sequence[OtherReading] = ()

    def take(self, rows: npt.NDArray[Any] | list[int] | range) -> Self:
        """Return the history of some rows (indices or a mask); values, nodes and faults are shared."""
        columns = self.columns.take(np.asarray(rows, dtype=np.int64) if isinstance(rows, list | range) else rows)
        return replace(self, columns=columns)

    def with_columns(self, **columns: Any) -> Self:
        """Return a copy in which these columns are replaced."""
        return replace(self, columns=replace(self.columns, **columns))
