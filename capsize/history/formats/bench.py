"""Read the text format of the benchmarks: one operation for each line, `process f key a b call ret status out`.

The first line is `# kind=reg …` or `# kind=kv …`. f is r, w, c (register) or g, p, a (map); call and ret are
positions in the order of all events, ret is -1 if it never returned; status is o (ok), f (the cas failed) or u.
Values read from maps begin with `=`, so that the empty string (no value) can be written.
"""

import re
from pathlib import Path
from typing import Any

import numpy as np
import numpy.typing as npt

from capsize.errors import HistoryError
from capsize.history.assembly.ordering import UNTIMED_NS
from capsize.history.columns import Columns, History, Ints
from capsize.history.formats.blocks import blocks_of_lines
from capsize.history.operation import INFO, OK
from capsize.history.value_table import NONE, ValueTable

_WORDS = {b"r": "read", b"w": "write", b"c": "cas", b"g": "get", b"p": "put", b"a": "append"}
_F_LETTERS = b"".join(_WORDS)
_STATUS_LETTERS = b"ofu"
_LINE = re.compile(rb"\d{1,18} [rwcgpa] -?\d+ \S+ \S+ \d{1,18} (?:\d{1,18}|-1) [ofu] \S+|#.*|\s*")
_FIELDS = 9
_PROCESS, _F, _KEY, _VALUE, _NEW, _CALL, _RET, _STATUS, _RESULT = range(_FIELDS)
_MAX_DIGITS = 18
"""The number of digits that always fit into 64 bits."""


def read_bench(path: Path) -> History:
    """Return the history in `path`. Raises HistoryError with the line of a wrong operation."""
    table, parts = ValueTable(), list[list[npt.NDArray[Any]]]()
    for first, block in blocks_of_lines(path):
        lines = block.partition(b"\n")[2] if first == 1 and block.startswith(b"#") else block
        try:
            parts.append(_columns(_Fields(lines), table, first + (lines is not block)))
        except ValueError:
            numbered = enumerate(block.split(b"\n"), first)
            number, line = next((each for each in numbered if not _LINE.fullmatch(each[1])), (first, block))
            problem = f"{line[:60].decode('utf-8', 'replace')!r}; expected `process f key a b call ret status out`"
            raise HistoryError(problem, where=f"{path}:{number}") from None
    columns = [np.concatenate(column) for column in zip(*parts, strict=True)]
    if not columns or not len(columns[0]):
        raise HistoryError("no operation; expected one a line", where=f"{path}:1")
    process, call, ret, _, outcome, *_, at = columns
    ended = np.where(ret < 0, np.iinfo(np.int64).max, ret)
    _refuse(path, at[(outcome == OK) & (ret <= call)], "returns before its call; expected a later position")
    order = np.lexsort((call, process))
    open_still = np.zeros(len(call), dtype=bool)
    open_still[order[1:]] = (np.diff(process[order]) == 0) & (ended[order[:-1]] > call[order[1:]])
    _refuse(path, at[open_still], "its process already has an open operation; expected its return first")
    order = np.argsort(call, kind="stable")
    process, call, ret, f, outcome, key, value, result, at = (column[order] for column in columns)
    made = Columns.of(
        process=process,
        f=f,
        key=key,
        value=value,
        result=result,
        outcome=outcome,
        call=call,
        ret=ret,
        call_ns=call * UNTIMED_NS,
        return_ns=np.where(ret < 0, -1, ret * UNTIMED_NS),
        node=np.full(len(call), -1),
    )
    words = tuple(_WORDS.values())
    return History(made, words, (), table, timed=False, source=str(path), first_lines=at, last_lines=at)


class _Fields:
    """The fields of a block, as offsets into it: a Python object for each field would double the time to read a file.

    The constructor and all methods raise ValueError if a field is missing or of the wrong kind.
    """

    def __init__(self, block: bytes) -> None:
        self._text = np.frombuffer(b" " + block + b"  ", np.uint8)
        blank = (self._text == ord(" ")) | ((self._text >= ord("\t")) & (self._text <= ord("\r")))
        edges = np.flatnonzero(blank[:-1] != blank[1:]) + 1
        self._starts, self._ends = edges.reshape(-1, _FIELDS, 2).T.copy()

    def line_offsets(self) -> Ints:
        """Return for each operation how many lines of the block precede it."""
        offsets: Ints = np.searchsorted(np.flatnonzero(self._text == ord("\n")), self._starts[0])
        return offsets

    def letters(self, column: int, allowed: bytes) -> npt.NDArray[np.int32]:
        """Return the index in `allowed` of each field of a column."""
        index_of = np.full(256, -1, np.int32)
        index_of[list(allowed)] = range(len(allowed))
        indexes: npt.NDArray[np.int32] = index_of[self._text[self._starts[column]]]
        if (indexes < 0).any() or (self._ends[column] - self._starts[column] > 1).any():
            raise ValueError
        return indexes

    def integers(self, column: int) -> Ints:
        """Return the integers of a column."""
        numbers, parsed = self._parse_integers(self._starts[column], self._ends[column])
        if not parsed.all():
            raise ValueError
        return numbers

    def codes(self, column: int, table: ValueTable) -> npt.NDArray[np.int32]:
        """Return the codes in `table` of the values of a column; add new values."""
        text, starts, ends = self._text, self._starts[column], self._ends[column]
        first, last, length = text[starts], text[ends - 1], ends - starts
        marked = first == ord("=")
        absent = (length == 1) & (marked | (first == ord("-")))
        absent |= (length == 3) & (first == ord("n")) & (text[starts + 1] == ord("i")) & (last == ord("l"))
        numeric = ~marked & (last >= ord("0")) & (last <= ord("9"))
        codes = np.full(len(starts), NONE, np.int32)

        rows = np.flatnonzero(~absent & ~numeric)
        codes[rows] = table.codes(self._strings(starts[rows] + marked[rows], ends[rows]))

        rows = np.flatnonzero(numeric)
        numbers, parsed = self._parse_integers(starts[rows], ends[rows])
        distinct, inverse = np.unique(numbers[parsed], return_inverse=True)
        codes[rows[parsed]] = np.array(table.codes(distinct.tolist()), np.int32)[inverse]

        rows = rows[~parsed]  # very long integers, and strings such as `v1`
        strings = self._strings(starts[rows], ends[rows])
        codes[rows] = table.codes(int(string) if re.fullmatch("-?[0-9]+", string) else string for string in strings)
        return codes

    def _parse_integers(self, starts: Ints, ends: Ints) -> tuple[Ints, npt.NDArray[np.bool_]]:
        """Return the fields as integers, and which of them are integers of at most `_MAX_DIGITS` digits."""
        negative = self._text[starts] == ord("-")
        length = ends - starts - negative
        parsed = (length > 0) & (length <= _MAX_DIGITS)
        numbers = np.zeros(len(starts), np.int64)
        for index in range(min(int(length.max(initial=0)), _MAX_DIGITS)):
            digits = self._text.take(ends - 1 - index, mode="clip") - np.uint8(ord("0"))  # bytes below "0" wrap around
            digits[length <= index] = 0
            parsed &= digits <= 9
            numbers += digits.astype(np.int64) * 10**index
        return np.where(negative, -numbers, numbers), parsed

    def _strings(self, starts: Ints, ends: Ints) -> list[str]:
        """Return the fields as strings."""
        sizes = ends - starts + 1  # each with the blank behind it
        stops = np.cumsum(sizes)
        joined = self._text[np.arange(sizes.sum()) + np.repeat(ends + 1 - stops, sizes)]
        joined[stops - 1] = ord(" ")
        return str(joined.tobytes(), "utf-8").split(" ")[:-1]


def _columns(fields: _Fields, table: ValueTable, first_line: int) -> list[npt.NDArray[Any]]:
    """Return process, call, ret, f, outcome, key, value, result and line of each operation of a block."""
    process, call, ret = (fields.integers(column) for column in (_PROCESS, _CALL, _RET))
    f, status = fields.letters(_F, _F_LETTERS), fields.letters(_STATUS, _STATUS_LETTERS)
    key, value, result = (fields.codes(column, table) for column in (_KEY, _VALUE, _RESULT))
    cas = np.flatnonzero(f == _F_LETTERS.index(b"c"))
    if len(cas):
        pairs = zip(value[cas].tolist(), fields.codes(_NEW, table)[cas].tolist(), strict=True)
        value[cas] = [table.code((table[old], table[new])) for old, new in pairs]
        result[cas] = table.codes((status[cas] == _STATUS_LETTERS.index(b"o")).tolist())
    unknown = status == _STATUS_LETTERS.index(b"u")
    ret[unknown], result[unknown] = -1, NONE
    outcome = np.where(unknown, INFO, OK).astype(np.int8)
    return [process, call, ret, f, outcome, key, value, result, first_line + fields.line_offsets()]


def _refuse(path: Path, lines: Ints, problem: str) -> None:
    """Raise HistoryError for the first of these lines, if there is one."""
    if len(lines):
        raise HistoryError(problem, where=f"{path}:{lines[0]}")
