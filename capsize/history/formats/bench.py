"""Read the text format of the benchmarks: one operation for each line, `process f key a b call ret status out`.

The first line is `# kind=reg …` or `# kind=kv …`. f is r, w, c (register) or g, p, a (map); call and ret are
positions in the order of all events, ret is -1 if it never returned; status is o (ok), f (the cas failed) or u.
Values read from maps begin with `=`, so that the empty string (no value) can be written.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import numpy as np
import numpy.typing as npt

from capsize.errors import HistoryError
from capsize.history.columns import Columns, History, Ints
from capsize.history.formats.blocks import blocks_of_lines
from capsize.history.interning import NONE, ValueTable
from capsize.history.operation import INFO, OK, Value
from capsize.history.ordering import UNTIMED_NS

_WORDS = {b"r": "read", b"w": "write", b"c": "cas", b"g": "get", b"p": "put", b"a": "append"}
_CODES = {letter: code for code, letter in enumerate(_WORDS)}
_STATUS = {b"o": OK, b"f": OK, b"u": INFO}
_LINE = re.compile(rb"\d{1,18} [rwcgpa] -?\d+ \S+ \S+ \d{1,18} (?:\d{1,18}|-1) [ofu] \S+|#.*|\s*")
_FIELDS = 9


def read_bench(path: Path) -> History:
    """Return the history in `path`. Raises HistoryError with the line of a wrong operation."""
    table, parts = ValueTable(), list[list[npt.NDArray[Any]]]()
    codes: dict[bytes, int] = {b"-": NONE, b"nil": NONE, b"=": NONE}
    for first, block in blocks_of_lines(path):
        lines = block.partition(b"\n")[2] if first == 1 and block.startswith(b"#") else block
        try:
            parts.append([*_columns(lines.split(), table, codes), _line_numbers(lines, first + (lines is not block))])
        except (KeyError, ValueError, OverflowError):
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
        process=process, f=f, key=key, value=value, result=result, outcome=outcome, call=call, ret=ret,
        call_ns=call * UNTIMED_NS, return_ns=np.where(ret < 0, -1, ret * UNTIMED_NS), node=np.full(len(call), -1),
    )  # fmt: skip
    words = tuple(_WORDS.values())
    return History(made, words, (), table, timed=False, source=str(path), first_lines=at, last_lines=at)


def _line_numbers(text: bytes, first: int) -> Ints:
    """Return the line of each operation in `text`, which begins with line `first`."""
    letters = np.frombuffer(b" " + text, np.uint8)
    blank = (letters == ord(" ")) | ((letters >= ord("\t")) & (letters <= ord("\r")))
    before_fields = np.flatnonzero(blank[:-1] & ~blank[1:])
    return first + np.searchsorted(np.flatnonzero(letters == ord("\n")), before_fields[::_FIELDS], side="right")


def _columns(tokens: list[bytes], table: ValueTable, codes: dict[bytes, int]) -> list[npt.NDArray[Any]]:
    """Return the columns of a block. `codes` has the codes of its texts in `table`; new ones are added."""
    if len(tokens) % _FIELDS:
        raise ValueError
    process, letters, key, value, new, call, ret, status, result = (tokens[at::_FIELDS] for at in range(_FIELDS))
    texts = [text for text in {*key, *value, *new, *result} if text not in codes]
    codes.update(zip(texts, table.codes(map(_value, texts)), strict=True))
    numbers = [np.fromiter(map(int, column), np.int64, len(letters)) for column in (process, call, ret)]
    outcome = np.fromiter(map(_STATUS.__getitem__, status), np.int8, len(letters))
    f, *coded = (
        np.fromiter(map(known.__getitem__, column), np.int32, len(letters))
        for known, column in ((_CODES, letters), (codes, key), (codes, value), (codes, result))
    )
    for row in np.flatnonzero(f == _CODES[b"c"]).tolist():
        coded[1][row] = table.code([table[codes[value[row]]], table[codes[new[row]]]])
        coded[2][row] = table.code(status[row] == b"o")
    numbers[2][outcome == INFO], coded[2][outcome == INFO] = -1, NONE
    return [*numbers, f, outcome, *coded]


def _value(text: bytes) -> Value:
    return text[1:].decode() if text[:1] == b"=" else int(text) if text.lstrip(b"-").isdigit() else text.decode()


def _refuse(path: Path, lines: Ints, problem: str) -> None:
    """Raise HistoryError for the first of these lines, if there is one."""
    if len(lines):
        raise HistoryError(problem, where=f"{path}:{lines[0]}")
