"""Read and write capsize's own `history.jsonl` (docs/reference/history-format.md), block by block."""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from heapq import merge
from operator import itemgetter
from pathlib import Path
from typing import Any

import orjson

from capsize.errors import HistoryError, StoreError
from capsize.history.assembly.own_events import Event, add_events
from capsize.history.assembly.pairing import Events, Pairing
from capsize.history.columns import History
from capsize.history.extras import dump_json
from capsize.history.formats.blocks import blocks_of_lines, in_blocks, parse_json, parse_lines, parse_object
from capsize.history.operation import NEMESIS, Operation
from capsize.history.store import HISTORY, HISTORY_HEADER
from capsize.history.versions import check_version


def load_history(path: str | Path, *, strict: bool = True) -> History:
    """Read capsize's own `history.jsonl` (docs/reference/history-format.md).

    Raises HistoryError that names the file, the line and what was expected. With `strict=False` an incomplete last
    line, as a killed run leaves it, is dropped and sets `truncated`.
    """
    path = path if isinstance(path, Path) else Path(path)
    pairing = Pairing(str(path))
    truncated, empty = False, True
    for first_line, block in blocks_of_lines(path):
        if empty:
            head, _, block = block.partition(b"\n")
            _check_header(path, head)
            first_line, empty = first_line + 1, False
        if not strict and _is_cut(last := block.rpartition(b"\n")[2]):
            block, truncated = block.removesuffix(last), True
        add_events(pairing, *_parse_block(pairing, first_line, block))
    if empty:
        raise HistoryError("the file is empty; expected the header line of a history", where=f"{path}:1")
    return pairing.finish(History, truncated=truncated)


def load_sound_part(path: Path) -> tuple[History, HistoryError | None]:
    """Return a run's history before the first event that breaks the rules of histories, and the error of that event.

    Any prefix of a history is a history. Raises HistoryError if the file itself is damaged: a line is no JSON.
    """
    try:
        return load_history(path, strict=False), None
    except HistoryError as error:
        header, *lines = path.read_bytes().splitlines(keepends=True) or [b""]
        if not lines:
            raise
        _check_header(path, header)
        search, pairing = _Salvage(str(path)), Pairing(str(path))
        numbers, events = _parse_block(pairing, 2, b"".join(line for line in lines if line.endswith(b"\n")))
        add_events(search, numbers, events)
        sound = bisect_left(numbers, min((line for line, _ in search.problems), default=0))
        if not sound:
            raise
        add_events(pairing, numbers[:sound], events[:sound])
        return pairing.finish(History, truncated=True), error


class GrowingHistory:
    """The history of a run that is still going on. Each line is read only once."""

    def __init__(self, path: Path) -> None:
        self._path, self._pairing = path, Pairing(str(path))
        self._offset, self._next_line = 0, 2

    def read(self) -> History:
        """Return what the complete lines have. Raises HistoryError."""
        with self._path.open("rb") as file:
            file.seek(self._offset)
            if not self._offset:
                _check_header(self._path, file.readline())
            offset, text = file.tell(), file.read()
        block = text[: text.rfind(b"\n") + 1]
        add_events(self._pairing, *_parse_block(self._pairing, self._next_line, block))
        self._offset, self._next_line = offset + len(block), self._next_line + block.count(b"\n")
        return self._pairing.copy().finish(History)


def _is_cut(rest: bytes) -> bool:
    """Return whether the text after the last newline is an incomplete line."""
    try:
        parse_json(rest)
    except orjson.JSONDecodeError:
        return bool(rest.strip())
    return False


def _parse_block(pairing: Pairing, first_line: int, block: bytes) -> tuple[Sequence[int], list[Event]]:
    """Return the numbers of the lines that are not blank, and their objects. Raises HistoryError."""
    if (objects := parse_lines(block)) and set(map(type, objects)) == {dict}:
        return range(first_line, first_line + len(objects)), objects
    numbers, objects = list[int](), []
    for number, line in enumerate(block.split(b"\n"), first_line):
        if not line.strip():
            continue
        try:
            event = parse_json(line)
        except orjson.JSONDecodeError as reason:
            cut = " (the last line is cut)" if number == first_line + block.count(b"\n") else ""
            raise pairing.error(f"no JSON: {reason.msg}{cut}; expected one event object a line", number) from None
        if type(event) is not dict:
            problem = f"{type(event).__name__} instead of an object; expected one event object a line"
            raise pairing.error(problem, number)
        numbers.append(number)
        objects.append(event)
    return numbers, objects


def salvage_jsonl(path: Path, problems: list[str]) -> History:
    """Return the readable part of a damaged history; `problems` gets a message for each unreadable line."""
    with suppress(HistoryError):
        return load_history(path, strict=False)
    pairing = _Salvage(path.name)
    try:
        with path.open("rb") as file:
            for block in in_blocks(pairing.readable(file)):
                add_events(pairing, *zip(*block, strict=True))
    except OSError as error:
        problems.append(f"{path.name} cannot be read: {error.strerror}")
    problems += [problem for _, problem in sorted(pairing.problems, key=itemgetter(0))]
    return replace(pairing.finish(History), source=str(path))


class _Salvage(Pairing):
    """A pairing that skips wrong events, and lets a process call again although its last call has not ended."""

    def __init__(self, source: str) -> None:
        super().__init__(source)
        self.problems: list[tuple[int, str]] = []

    def readable(self, lines: Iterable[bytes]) -> Iterator[tuple[int, Event]]:
        """Yield the events with their lines; refuse other lines, except blank ones and the header."""
        for number, line in enumerate(lines, 1):
            event = parse_object(line)
            if not line.strip() or (event and "capsize" in event and "type" not in event):
                continue
            if event is None or type(event.get("time_ns")) is not int or not isinstance(event.get("f"), str):
                self.refuse("no JSON object with time_ns and f", number)
            else:
                yield number, event

    def refuse(self, problem: str, line: int) -> None:
        self.problems.append((line, f"{self.error(problem, line)}; this line is skipped"))

    def add(self, events: Events) -> list[int]:
        if events.type == ["invoke"]:
            process, line = events.process[0], events.line[0]
            if self.open.pop(process, None) or process in self.ended:
                self.ended.discard(process)
                problem = self.error(f"process {process} calls again, but its last call has not ended", line)
                self.problems.append((line, str(problem)))
        return super().add(events)


def _check_header(path: Path, line: bytes) -> None:
    where = f"{path}:1"
    try:
        header: Any = orjson.loads(line)
    except orjson.JSONDecodeError:
        header = None
    if not isinstance(header, dict) or header.get("capsize") != "history":
        expected = '{"capsize":"history","version":1}'
        raise HistoryError(f"no capsize history; expected {expected} on the first line", where=where)
    check_history_version(header, where)


def check_history_version(header: Mapping[str, Any], where: str) -> None:
    """Raise HistoryError if a newer capsize wrote the history that begins with `header`."""
    try:
        check_version(header, where, name=HISTORY)
    except StoreError as error:
        raise HistoryError(str(error).removeprefix(f"{where}: "), where=where) from None


def write_jsonl(history: History, path: Path) -> None:
    """Write `history` as `history.jsonl`, in the order of its events.

    Operations that never returned get no completion.
    """
    faults = sorted(({**fault, "process": NEMESIS} for fault in history.faults), key=itemgetter("time_ns"))
    with path.open("wb") as file:
        file.write(HISTORY_HEADER)
        for number, event in enumerate(merge(faults, _events(history), key=itemgetter("time_ns"))):
            file.write(_as_line({**event, "index": number}) + b"\n")


def _events(history: History) -> Iterator[dict[str, Any]]:
    """Yield the events of clients. A process returns before its next call, also in the same nanosecond."""
    columns = history.columns
    halves = [(at, row, True) for row, at in enumerate(columns.call.tolist())]
    halves += [(at, row, False) for row, at in enumerate(columns.ret.tolist()) if at >= 0]
    open_now: dict[int, int] = {}
    for _, row, is_call in sorted(halves):
        op = history.operation(row)
        waiting = open_now.get(op.process, -1)
        if waiting >= 0 and (is_call or waiting == row):
            yield _event(history.operation(waiting), is_call=False)
            del open_now[op.process]
        if is_call:
            yield _event(op, is_call=True)
            if op.return_ns is not None:
                open_now[op.process] = row


def _event(op: Operation, *, is_call: bool) -> dict[str, Any]:
    """Return one of the two events of an operation, without fields that say nothing."""
    event: dict[str, Any] = {"time_ns": op.call_ns if is_call else op.return_ns, "process": op.process, "f": op.f}
    if is_call:
        event |= {"type": "invoke", "key": op.key, "value": op.value, "final": op.meta.get("final") is True or None}
    else:
        event |= {"type": op.outcome, "result": op.result, "error": op.error, "meta": dict(op.meta) or None}
    return {name: value for name, value in (event | {"node": op.node}).items() if value is not None}


def _as_line(event: dict[str, Any]) -> bytes:
    """Return an event as one line. Values that no JSON writer accepts are replaced by "(no JSON)"."""
    try:
        return dump_json(event)
    except RecursionError, TypeError, ValueError:
        return dump_json({name: item if isinstance(item, int | str) else "(no JSON)" for name, item in event.items()})
