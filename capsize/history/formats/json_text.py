"""Read JSON with any line breaks: an array, values one after the other, or the lists inside one object."""

import json
import re
from collections.abc import Generator, Iterator, Sequence
from pathlib import Path
from typing import Any

from capsize.errors import HistoryError
from capsize.history.formats.blocks import blocks_of_lines, in_blocks, parse_lines, refuse_constant, text_of
from capsize.history.formats.mapping.field_names import part_of
from capsize.history.formats.mapping.omissions import Omissions
from capsize.history.formats.mapping.options import NOTHING_CHOSEN, Chosen, blank, option

_BLANK = re.compile(r"\s*")
_MARKER = re.compile(r"(?:#|//|[-=*`]{2}|[^\W\d][^\n{}\"]*$)[^\n]*", re.MULTILINE)
"""Matches a line of text between JSON lines: a comment, a rule or a title."""
_DECODER = json.JSONDecoder(parse_constant=lambda word: refuse_constant(word) if word == "NaN" else float(word))
"""Python writes the end of a call without an answer as `Infinity`."""
_TOO_DEEP = "a value nested too deep; expected a number, a string or a short array"
LISTS_DEPTH = 3

Block = tuple[Sequence[int], Sequence[Any]]
"""The lines of some values, and these values."""


def json_values(
    path: Path, chosen: Chosen = NOTHING_CHOSEN, omitted: Omissions | None = None
) -> Iterator[tuple[int, Any]]:
    """Yield (line, value) for each value of `json_blocks`."""
    for lines, values in json_blocks(path, chosen, omitted or Omissions()):
        yield from zip(lines, values, strict=True)


def json_blocks(path: Path, chosen: Chosen, omitted: Omissions) -> Iterator[Block]:
    """Yield the items of the array in `path`, or each of several values.

    One object stands for its list of operations: `{"seed": 7, "ops": [{…}]}`.
    Raises HistoryError with the line of the error.
    """
    blocks = blocks_of_lines(path)
    for line, block in blocks:
        if block.startswith(b"{") and (objects := parse_lines(block)) and (line > 1 or len(objects) > 1):
            yield range(line, line + len(objects)), objects
            continue
        text = _Text(path, b"".join([block, *(rest for _, rest in blocks)]), line)
        for values in in_blocks(text.records(chosen, omitted) if line == 1 else text.values(0, omitted)):
            lines, items = zip(*values, strict=True)
            yield lines, items


class _Text:
    """JSON text that begins at line `first` of a file."""

    def __init__(self, path: Path, data: bytes, first: int) -> None:
        self.path, self.first = path, first
        self.text = text_of(data, path, first)

    def records(self, chosen: Chosen, omitted: Omissions) -> Iterator[tuple[int, Any]]:
        """Yield the records of a whole file with their lines."""
        at = self._after_markers(0, omitted)
        if self.text.startswith("[", at) and not self._has_more_arrays(at):
            end = yield from self._items(at)
            if (rest := self._after_blank(end)) < len(self.text):
                raise self._error("more text after the end of the array; expected one array", rest)
        elif starts := self._chosen_lists(at, chosen, omitted):
            for start in starts:
                yield from self._items(start)
        else:
            yield from self.values(at, omitted)

    def values(self, at: int, omitted: Omissions) -> Iterator[tuple[int, Any]]:
        """Yield values that stand one after the other."""
        line, counted = self.first, 0
        while (at := self._after_markers(at, omitted)) < len(self.text):
            line, counted = line + self.text.count("\n", counted, at), at
            value, at = self._decoded(at)
            yield line, value

    def _items(self, at: int) -> Generator[tuple[int, Any], None, int]:
        """Yield the items of the array at `at`; return its end."""
        text, line, counted = self.text, self.first, 0
        at = self._after_blank(at + 1)
        while at < len(text):
            if text[at] == "]":
                return at + 1
            line, counted = line + text.count("\n", counted, at), at
            value, end = self._decoded(at)
            yield line, value
            at = self._after_blank(end)
            if text[at : at + 1] == ",":
                at = self._after_blank(at + 1)
            elif text[at : at + 1] not in ("]", ""):
                raise self._error(f"{text[at : at + 30]!r}; expected a comma or `]`", at)
        raise self._error("the array does not end (the file is cut); expected `]`", counted)

    def _has_more_arrays(self, at: int) -> bool:
        """Return whether each line has an array of its own, which is then one record."""
        return re.compile(r"\[\s*[^\s{][^\n]*\][ \r]*\n\s*\[").match(self.text, at) is not None

    def _chosen_lists(self, at: int, chosen: Chosen, omitted: Omissions) -> list[int]:
        """Return where the lists with the records begin, if the file is one object. Raises HistoryError."""
        if not self.text.startswith("{", at):
            return []
        whole, end = self._decoded(at)
        if self._after_blank(end) < len(self.text) or {"op", "start"} <= set(map(part_of, whole)):
            return []
        lists = dict(self._lists(at, ""))
        names = [name for name in chosen.lists if name in lists]
        for name in names:
            chosen.match(option("records", name))
        if not names:
            operations = _of_operations({name: fields for name, (_, fields) in lists.items()})
            if not any("op" in map(part_of, lists[name][1]) for name in operations):
                # A list deep in the object may be a part of one record, such as the pairs that a read returned.
                lists = {name: each for name, each in lists.items() if name in whole}
                operations = [name for name in operations if name in lists]
            names = list(lists) if len(lists) == 1 else operations
            if len(lists) > 1 and len(names) != 1:
                if chosen.function is not None:
                    return []
                advice = f"name those with operations: --field records={blank(*lists)}, or several with commas"
                raise self._error(f"an object with {len(lists)} lists; {advice}", at)
            if others := [name for name in lists if name not in names and not chosen.ignores(name)]:
                listed = ", ".join(map(repr, others))
                omitted.other.append(
                    f"not read: the list {listed} beside {names[0]!r}; --field records=A,B reads several"
                )
        return [lists[name][0] for name in names]

    def _lists(self, at: int, prefix: str) -> Iterator[tuple[str, tuple[int, set[str]]]]:
        """Yield each list of records in the valid object at `at`: its path, where it begins, and its first names."""
        while self.text[at] != "}" and self.text[at := self._after_blank(at + 1)] != "}":
            name, end = self._decoded(at)
            start = self._after_blank(self._after_blank(end) + 1)
            value, end = self._decoded(start)
            if isinstance(value, list) and value and type(value[0]) is dict:
                yield f"{prefix}{name}", (start, {key for item in value[:100] if type(item) is dict for key in item})
            elif isinstance(value, dict) and prefix.count(".") < LISTS_DEPTH:
                yield from self._lists(start, f"{prefix}{name}.")
            at = self._after_blank(end)

    def _decoded(self, at: int) -> tuple[Any, int]:
        try:
            return _DECODER.raw_decode(self.text, at)
        except json.JSONDecodeError as reason:
            cut = " (the file is cut)" if reason.pos >= len(self.text.rstrip()) else ""
            raise self._error(f"no JSON: {reason.msg}{cut}; expected a value", reason.pos) from None
        except ValueError as reason:
            raise self._error(f"no JSON: {reason}; expected a value", at) from None
        except RecursionError:
            raise self._error(_TOO_DEEP, at) from None

    def _after_markers(self, at: int, omitted: Omissions) -> int:
        at = self._after_blank(at)
        while self.text[at - 1 : at] in ("", "\n") and (marker := _MARKER.match(self.text, at)):
            omitted.skipped.append(self.first + self.text.count("\n", 0, at))
            at = self._after_blank(marker.end())
        return at

    def _after_blank(self, at: int) -> int:
        match = _BLANK.match(self.text, at)
        return match.end() if match else at

    def _error(self, problem: str, at: int) -> HistoryError:
        line = self.first + self.text.count("\n", 0, at)
        return HistoryError(problem, where=f"{self.path}:{line}")


def _of_operations(lists: dict[str, set[str]]) -> list[str]:
    """Return the lists whose records have a documented name for a client, a key, a value or an answer."""
    return [
        name
        for name, fields in lists.items()
        if len({"client", "op", "key", "value", "result"} & set(map(part_of, fields))) > 1
    ]
