"""Find out by their contents what the columns of a log are: times, operations, values, answers, objects, clients.

Values that were read must have been written before: that tells columns apart, whatever their names are. Names that
capsize knows decide between columns that are equally likely.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from itertools import permutations, product
from typing import Any

from capsize.history.formats.chosen import Place, opened
from capsize.history.formats.operation_fields import MOMENTS, means_nothing, part_of, unit_of
from capsize.history.formats.shapes import wrapping
from capsize.history.formats.vocabulary import NULLS, OUTCOMES, UNITS, Part, is_nothing, plain
from capsize.history.operation import OK
from capsize.run.criterion import OTHER_WORDS

MEANINGS = OTHER_WORDS | {
    "load": "read", "fetch": "read", "select": "read", "lookup": "read", "query": "read", "find": "read", "r": "read",
    "store": "write", "save": "write", "update": "write", "insert": "write", "assign": "write", "upsert": "write",
    "w": "write", "set": "put", "del": "delete", "erase": "delete", "swap": "cas", "compareandset": "cas",
    "compareandswap": "cas", "testandset": "cas", "consume": "dequeue", "receive": "dequeue", "poll": "dequeue",
    "produce": "enqueue", "publish": "enqueue", "send": "enqueue", "subtract": "decr",
}  # fmt: skip
"""What other programs call an operation, and its name here."""
READING = frozenset({"read", "get", "dequeue"})
WRITING = frozenset({"write", "put", "enqueue", "add", "append", "cas"})
COUNTING = frozenset({"incr", "decr"})
LOCKING = frozenset({"acquire", "release"})
KNOWN = READING | WRITING | COUNTING | LOCKING | {"delete", "remove", "contains"}
TRUTHS = frozenset({"true", "false", "yes", "no"})
FEW = 8
"""A column with more different texts has no words for operations or outcomes."""
_SUBWORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
_TOOK = re.compile(r"(\d+(?:[.,]\d+)?(?:[eE][+-]?\d+)?)\s*([a-zµ]*)$")
_UNIT_WORDS = {1: "ns", 10**3: "us", 10**6: "ms", 10**9: "s"}

TextColumns = dict[str, list[str]]
"""Name of a column, or the path to a part of its objects -> its texts; "" if there is none."""
Spans = list[tuple[float, float]]
"""When each operation began and ended."""


class Log:
    """The columns of a log.

    `columns`            all lines
    `asked`, `answered`  the columns on the lines of the calls, and on those of the answers: two lines, or the same
    `parts`, `by_name`   the column of each part by its content, and by its name
    `words`, `units`     the meanings of words, and the units of times that name none
    """

    def __init__(
        self, columns: TextColumns, readable: Sequence[str], named: Mapping[Part, str], words: Mapping[str, str]
    ) -> None:  # fmt: skip
        self.columns = self.asked = self.answered = columns
        self.readable, self.parts, self.words = readable, dict(named), dict(words)
        self.by_name: dict[Part, str] = {}
        for name in sorted(readable, key=lambda name: plain(name) == "type"):
            part = part_of(name)
            if part == "op" in self.by_name:  # beside `op`, `type` is the outcome
                part = "outcome"
            if (
                part not in (None, "ignore")
                and name in columns
                and (part not in ("start", "end") or _times(columns[name]))
            ):
                self.by_name.setdefault(part, name)
        self.units: dict[Part, list[str]] = {}
        self.spans: Spans = []
        self.f: list[str] = []

    def read(self) -> bool:
        """Find all parts; return whether there are times and operations."""
        others = {name for part, name in self.by_name.items() if part not in ("start", "end")}
        times = {name: found for name, column in self.asked.items() if name not in others and (found := _times(column))}
        if not (self._find_pair(times) or self._find_duration(times) or self._join_lines()):
            return False
        if not self._find_operations():
            return False
        self._find_answers()
        self._find_objects()
        self._find_words()
        return True

    def _free(self, columns: TextColumns) -> list[tuple[str, list[str]]]:
        """Return the columns that have no part yet."""
        return [(name, column) for name, column in columns.items() if name not in self.parts.values()]

    def _find_pair(self, times: Mapping[str, Sequence[float | None]]) -> bool:
        """Find the columns with the start and the end of each operation: those that names say, else the closest two."""
        found: list[tuple[float, str, str, Spans]] = []
        for start, end in permutations(times, 2):
            begun = [time for time in times[start] if time is not None]
            spans = [(one, one if other is None else other) for one, other in zip(begun, times[end], strict=False)]
            waited = sum(other - one for one, other in spans) / len(spans)
            if (self.by_name.get("start", start), self.by_name.get("end", end)) != (start, end):
                continue
            in_order = len(begun) == len(times[start]) and all(one <= other for one, other in spans)
            if in_order and 0 < waited < (max(other for _, other in spans) - min(begun)) / 2:
                found.append((waited, start, end, spans))
        if found:
            _, start, end, self.spans = min(found)
            self.parts |= {"start": start, "end": end}
        return bool(found)

    def _find_duration(self, times: Mapping[str, Sequence[float | None]]) -> bool:
        """Find a column with a time, and one that says how long each operation took."""
        for (name, moments), (other, column) in product(times.items(), self.asked.items()):
            took = [match for cell in column if (match := _TOOK.match(cell))]
            words = {match[2] for match in took}
            begun = [time for time in moments if time is not None]
            if other == name or not len(took) == len(column) == len(begun) or not words <= {"", *UNITS}:
                continue
            unit = unit_of(name) or _unit_since_1970(self.asked[name][0], begun[0])
            named = unit_of(other) or UNITS.get(next(iter(words)), 0)
            length = named or unit or 10**6
            lasted = [float(each[1].replace(",", ".")) * UNITS.get(each[2], length) / (unit or length) for each in took]
            after = [(time, time + each) for time, each in zip(begun, lasted, strict=True)]
            before = [(time - each, time) for time, each in zip(begun, lasted, strict=True)]
            in_turn = [any(_in_turn(each, spans) for each in self.asked.values()) for spans in (after, before)]
            if not (named or part_of(other) == "duration" or (any(in_turn) and len(set(column)) > FEW)):
                continue
            part: Part = "end" if in_turn == [False, True] else "start"
            self.spans = before if part == "end" else after
            self.parts |= {part: name, "duration": other}
            if not unit:
                self.units[part] = [_UNIT_WORDS[length]]
            if not named:
                self.units["duration"] = [_UNIT_WORDS[length]]
            return True
        return False

    def _join_lines(self) -> bool:
        """Find the column that tells calls from answers, and join the lines of each client or id."""
        columns = self.asked
        named = {name for name in columns if plain(name).endswith("id") or part_of(name) == "client"}
        pairs = sorted(permutations(columns, 2), key=lambda pair: pair[1] not in named)
        for kinds, joining in pairs:
            column, ids = columns[kinds], columns[joining]
            alone = len(set(ids)) == 1 and joining not in named
            if not 1 < len(set(column)) <= FEW or "" in ids or len(set(ids)) == len(ids) or alone:
                continue
            waiting: dict[str, int] = {}
            answers: dict[int, int] = {}
            calls: list[int] = []
            for row, identity in enumerate(ids):
                if column[row] == "invoke" or ("invoke" not in column and identity not in waiting):
                    waiting[identity] = row
                    calls.append(row)
                elif identity in waiting:
                    answers[waiting.pop(identity)] = row
            asking, answering = {column[row] for row in calls}, {column[row] for row in answers.values()}
            if len(asking) > 1 or not answering or asking & answering:
                continue
            self.asked = {name: [each[row] for row in calls] for name, each in columns.items()}
            lines = [(row, answers.get(row, -1)) for row in calls]
            self.answered = {
                name: [each[row] if row >= 0 else "" for _, row in lines] for name, each in columns.items()
            }
            self.spans = [(call, row if row >= 0 else len(ids)) for call, row in lines]
            self.by_name["outcome"] = self.parts["outcome"] = kinds
            if time := next((name for name, each in columns.items() if None not in (_times(each) or [None])), ""):
                self.parts["start"] = time
                if plain(time) in MOMENTS:
                    self.by_name["start"] = time
            if plain(joining).endswith("id"):
                self.readable = [name for name in self.readable if name != joining]
            else:
                self.parts["client"] = joining
            self.words[asking.pop()] = "invoke"
            return True
        return False

    def _find_operations(self) -> bool:
        """Find the column with the operations, and those with what was written and read."""
        best: tuple[tuple[Any, ...], str, str, str, dict[str, str]] | None = None
        for name, column in self._free(self.asked):
            words = dict.fromkeys(column)
            if "" in words or len(words) > FEW or all(map(str.isdecimal, words)):
                continue
            likely = self.by_name.get("op") == name, not self._is_of_client(column), -len(words)
            for meanings, known in _meanings(words, self.words):
                for rank, value, result in self._values(name, [meanings[word] for word in column]):
                    found = (known, *likely, *rank), name, value, result, meanings
                    best = found if best is None or found[0] > best[0] else best
        if best is None:
            return False
        _, self.parts["op"], value, result, meanings = best
        self.f = [meanings[word] for word in self.asked[self.parts["op"]]]
        self.words |= meanings
        if value:
            self.parts["value"] = value
        joined, usual = self.asked is not self.answered, self.by_name.get("value")
        if result and (result != value or joined) and result != usual:  # reads have their answer as the value, too
            self.parts["result"] = result
        return True

    def _values(self, op: str, f: Sequence[str]) -> Iterator[tuple[tuple[int, ...], str, str]]:
        """Yield the columns that may have the arguments and the answers of the operations `f`, with their rank."""
        if LOCKING.issuperset(f):
            yield (0,), "", ""
            return
        counts = not COUNTING.isdisjoint(f)
        others = {op, *(name for part, name in self.by_name.items() if part not in ("key", "value", "result"))}
        writes, reads = ([row for row, word in enumerate(f) if word in some] for some in (WRITING | COUNTING, READING))
        for value, given in [*self._free(self.asked), *([("", [""] * len(f))] if counts else [])]:
            if value in others or not writes or (value and not all(given[row] for row in writes)):
                continue
            since: dict[str, float] = {}
            """Each value, and when it was written first."""
            for row in writes:
                since[given[row]] = min(self.spans[row][0], since.get(given[row], self.spans[row][0]))
            alone = not any(given[row] for row in reads)
            for result, shown in self._free(self.answered):
                read = [] if result in others else [(row, item) for row in reads for item in _items(shown[row]) if item]
                read = [(row, item) for row, item in read if not is_nothing(item)]
                if pattern := wrapping(since.keys(), [item for _, item in read]):
                    place, plain_name = Place("", pattern), result
                    result = f"{plain_name}:{pattern}"
                    self.answered[result] = shown = [str(place.of(cell, ())) for cell in shown]
                    read = [(row, shown[row]) for row, _ in read]
                hits = sum(since.get(item, self.spans[row][1] + 1) <= self.spans[row][1] for row, item in read)
                totals = counts and all(item.isdecimal() for _, item in read) and not any(shown[row] for row in writes)
                if read and (hits > 0.8 * len(read) or totals):
                    by_name = (self.by_name.get("value") == value) + (self.by_name.get("result") == result)
                    yield (not pattern, value != result and alone, by_name, len(since)), value, result

    def _find_answers(self) -> None:
        """Find the parts of the answers beside the result: the outcome, an error, whether there was something."""
        for part, name in self.by_name.items():
            if part not in ("op", "start", "end", "duration", "value", "result") and name not in self.parts.values():
                self.parts.setdefault(part, name)
        for name, column in self._free(self.answered):
            if (meant := self._part_of_answer(column)) and meant not in self.parts:
                self.parts[meant] = name

    def _part_of_answer(self, column: Sequence[str]) -> Part | None:
        """Return the part of the answer that a column without a known name may have."""
        words = {plain(cell) for cell in column} - {""}
        if not words:
            return None
        swaps = [f == "cas" for f in self.f]
        if any(swaps) and [bool(cell) for cell in column] == swaps:
            return "found" if words <= TRUTHS else "old"
        shown = self.answered.get(self.parts.get("result", self.parts.get("value", "")), column)
        reads = [(cell, answer) for cell, answer, f in zip(column, shown, self.f, strict=True) if f in READING]
        if words <= TRUTHS:
            if LOCKING.issuperset(self.f):
                return "result"
            of_reads = not any(cell for cell, f in zip(column, self.f, strict=True) if f not in READING)
            return "found" if of_reads else "outcome"
        if len(words) <= FEW and words <= OUTCOMES.keys() - {"0", "1"}:
            return "outcome"
        if column.count("") * 2 > len(column):  # mostly empty, and beside it no answer
            return (
                "error"
                if any(cell for cell, _ in reads) and not any(cell and answer for cell, answer in reads)
                else None
            )
        usual, count = Counter(column).most_common(1)[0]
        lost = any(cell != usual for cell, answer in reads if not answer)
        fine = {cell for cell, answer in reads if answer} == {usual} and count * 2 > len(column)
        return "outcome" if len(words) <= FEW and lost and fine and not self._is_of_client(column) else None

    def _find_objects(self) -> None:
        """Find the columns that name the objects and the clients: they have fewer names than operations."""
        few = sorted((len(set(column)), name) for name, column in self._free(self.asked) if "" not in column)
        few = [(count, name) for count, name in few if 1 < count <= max(2, len(self.f) / 2)]
        keys = sorted(
            (self._is_key(column := self.asked[name]), not self._is_of_client(column), count, name)
            for count, name in few
        )
        if keys and keys[-1][0]:
            self.parts.setdefault("key", keys[-1][3])
        clients = [
            name for _, name in few if name not in self.parts.values() and _in_turn(self.asked[name], self.spans)
        ]
        if clients:
            self.parts.setdefault("client", clients[-1])

    def _is_of_client(self, column: Sequence[str]) -> bool:
        """Return whether a column names clients, or something that each client has, as a region."""
        clients = [each for each in self.asked.values() if _in_turn(each, self.spans)]
        return any(len({*zip(each, column, strict=True)}) == len(set(each)) for each in clients)

    def _is_key(self, column: Sequence[str]) -> int:
        """Return 2 if the answers show that this column names the objects, 1 if they allow it, else 0."""
        if "value" not in self.parts:
            return 0
        given, shown = self.asked[self.parts["value"]], self.answered[self.parts.get("result", self.parts["value"])]
        written = {(key, value) for key, value, f in zip(column, given, self.f, strict=True) if f in WRITING}
        read = [
            (key, value) for key, cell, f in zip(column, shown, self.f, strict=True) if f in READING
            for value in _items(cell) if value and not is_nothing(value)
        ]  # fmt: skip
        if sum(each in written for each in read) < 0.9 * len(read):
            return 0
        return 2 if len({key for key, _ in read}) > 1 else 1

    def _find_words(self) -> None:
        """Find what unknown words for outcomes mean: the usual one is `ok`; after others, the outcome is unknown."""
        confirmed = self.answered.get(self.parts.get("result", ""), [""] * len(self.f))
        writes = [cell for cell, f in zip(confirmed, self.f, strict=True) if f in ("write", "put", "enqueue")]
        for column in (self.answered.get(self.parts.get("outcome", ""), []), writes):
            known = any(OUTCOMES.get(plain(cell)) == OK for cell in column if cell)
            unknown = Counter(
                cell
                for cell in column
                if not ((plain(cell) or cell.strip("-")) in OUTCOMES or is_nothing(cell) or cell.isdecimal())
            )
            for word, _ in unknown.most_common() if len(unknown) <= FEW else ():
                self.words.setdefault(word, "info" if known else "ok")
                known = True


def _times(column: Sequence[str]) -> list[float | None]:
    """Return the times in a column, None for an empty cell; [] if it has others, or too few different ones."""
    if len(set(column)) * 2 <= len(column) or column.count("") * 2 > len(column) or means_nothing(column):
        return []
    try:
        return [None if not cell else _moment(cell) for cell in column]
    except ValueError:
        return []


def _moment(cell: str) -> float:
    try:
        return float(cell.replace(",", "."))
    except ValueError:
        return datetime.fromisoformat(cell).timestamp()


def _unit_since_1970(cell: str, time: float) -> int:
    """Return the nanoseconds of the unit of a date, or of a number that counts since 1970; 0 for other numbers."""
    if not cell.replace(",", ".").replace(".", "").isdecimal():
        return 10**9
    return next((unit for unit in (10**9, 10**6, 10**3, 1) if 10**18 < time * unit < 1 << 62), 0)


def _in_turn(column: Sequence[str], spans: Spans) -> bool:
    """Return whether a column may name clients, which do one operation at a time."""
    latest: dict[str, float] = {}
    for (start, end), client in sorted(zip(spans, column, strict=True)):
        if not client or start < latest.get(client, start):
            return False
        latest[client] = end
    return 1 < len(latest) <= len(column) / 2


def text_of(item: Any) -> str:
    """Return a value as it is compared: 5, 5.0 and "5" are the same."""
    if isinstance(item, float) and item.is_integer():
        item = int(item)
    text = item.strip() if isinstance(item, str) else "" if item is None else json.dumps(item, default=str)
    return "" if text in NULLS else text


def _items(cell: str) -> list[str]:
    """Return the elements of an array, or the text alone."""
    items = opened(cell)
    return list(map(text_of, items)) if isinstance(items, list) else [cell]


def _meanings(words: Iterable[str], given: Mapping[str, str]) -> Iterator[tuple[dict[str, str], int]]:
    """Yield what the operations may be, and how many of these words are known."""
    known: dict[str, str] = {}
    unknown: list[str] = []
    for word in words:
        parts = [plain(word), *map(str.lower, _SUBWORD.findall(word))]
        meaning = given.get(word) or next(
            (MEANINGS.get(part, part) for part in parts if MEANINGS.get(part, part) in KNOWN), ""
        )
        if meaning:
            known[word] = meaning
        else:
            unknown.append(word)
    for guesses in product(("read", "write"), repeat=len(unknown)) if len(unknown) < 4 else ():
        found = known | dict(zip(unknown, guesses, strict=True))
        if not {"get", "put", "delete"}.isdisjoint(found.values()) or {"write", "incr"} <= {*found.values()}:
            found = {word: {"read": "get", "write": "put"}.get(meaning, meaning) for word, meaning in found.items()}
        yield found, len(known)
