"""Read the nodes' traces, and find the time on their clock at which the run began (`capsize/trace/clocks/origin.py`).

Over ssh, each host has its own clock. Messages between hosts give the shifts to one clock
(`capsize/trace/clocks/offsets.py`); a host without messages is placed by its own answers.
"""

import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Any, BinaryIO, cast

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats.blocks import parse_object
from capsize.history.json_object import JsonObject
from capsize.trace.clocks.offsets import OneWayDelays
from capsize.trace.clocks.origin import computed_origin_ns, one_clock, recorded_origin_ns
from capsize.trace.events import events_of
from capsize.trace.packed import open_trace

MAX_APPLIED = 3_000
"""Applied entries read from each trace to find the origin."""
MAX_MESSAGES = 50_000
"""Messages read from each trace to compare clocks."""
BUFFER_BYTES = 8_192
"""Each step of a binary search fills the buffer again; by default, Python would read 128 KiB for it."""
MAX_LINES = 20_000
"""Lines read from one trace file for one drawing."""
MAX_SEARCHED = 1 << 24
"""Bytes of a trace file in which the other end of a message is looked for."""
_MONO = re.compile(rb'"mono":\s?(\d{1,19})\b')


def trace_files(folder: Path, run: dict[str, Any], nodes: Iterable[str]) -> dict[str, list[Path]]:
    """Return the existing trace files by node. Names from run.json that lead out of the folder are ignored."""
    named = run.get("traces")
    files: dict[str, list[Path]] = {}
    for node in nodes:
        names = named.get(node) if isinstance(named, dict) else None
        words = [word for word in names if isinstance(word, str)] if isinstance(names, list) else ["trace.jsonl"]
        plain = [word for word in words if node and not {"/", "\\"} & {*word, *node} and node not in (".", "..")]
        paths = [path for word in plain if (path := folder / "nodes" / node / word).is_file()]
        if paths:
            files[node] = paths
    return files


def read_events(paths: Iterable[Path], *words: str) -> Iterator[dict[str, Any]]:
    """Yield those events of one node's trace files whose `ev` is one of `words`; other lines are not parsed."""
    marks = [f'"{word}"'.encode() for word in words]
    for line in _lines(paths):
        if any(mark in line for mark in marks):
            yield from (event for event in parse_events(line) if event.get("ev") in words)


def read_changes(paths: Iterable[Path], *words: str) -> Iterator[dict[str, Any]]:
    """Yield the events of one node's trace files, and an empty one for each unreadable line.

    Events that are none of `words` and change no state may be left out; of a line with only such events, the time is
    read. Most events are like this, and parsing them would take most of the time.
    """
    marks = re.compile(f'"(?:{"|".join(map(re.escape, ("st", *words)))})"'.encode())
    for line in _lines(paths):
        if b'"st"' in line or marks.search(line) or (at := _time(line)) is None or line[-2:] != b"}\n":
            yield from _parse_changes(line, words) or parse_events(line) or [{}] if line.strip() else ()
        else:
            yield {"mono": at}


def _parse_changes(line: bytes, words: Sequence[str]) -> list[dict[str, Any]]:
    """Return the events of a line that are named in `words`, or that change the state."""
    item = parse_object(line) or {}
    inside, first = item.pop("evs", [{}]), item.get("lc", 0)
    try:
        events = [
            {**item, "lc": first + position, **event}
            for position, event in enumerate(inside)
            if not event or "st" in event or event.get("ev") in words
        ]
    except TypeError, AttributeError:
        return []
    return [event for event in events if isinstance(event.get("mono"), int)]


def _lines(paths: Iterable[Path]) -> Iterator[bytes]:
    """Yield the lines of the files; a file that cannot be read counts as one unreadable line."""
    for path in paths:
        try:
            with open_trace(path) as file:
                yield from file
        except OSError, HistoryError:
            yield b"?"


def parse_events(line: bytes) -> list[dict[str, Any]]:
    """Return the events in one line of a trace; events without a time and unreadable lines are left out."""
    item = parse_object(line)
    try:
        events = [] if item is None else cast(list[dict[str, Any]], events_of(item))
    except TypeError, ValueError:
        return []
    return [event for event in events if isinstance(event.get("mono"), int)]


# -- clocks ------------------------------------------------------------------------------------------------------------


def host_shifts(run: dict[str, Any], traces: Mapping[str, Sequence[Path]]) -> dict[str, int]:
    """Return what to add to each node's clock to get one common clock; {} if they share one, or sent no messages.

    Cost: linear in the traces, up to `MAX_MESSAGES` for each node.
    """
    if one_clock(run):
        return {}
    delays = OneWayDelays()
    for node, paths in traces.items():
        delays.nodes.setdefault(node)
        for event in islice(read_events(paths, "send", "recv"), MAX_MESSAGES):
            message = event.get("msg")
            if isinstance(message, dict) and isinstance(message.get("id"), str):
                take = delays.send if event["ev"] == "send" else delays.recv
                take(node, message["id"], event["mono"])
    shifts = {node: shift.ns for node, shift in delays.offsets().items()}
    return shifts if len(shifts) > 1 else {}


def origin_ns(
    run: dict[str, Any],
    history: History,
    traces: Mapping[str, Sequence[Path]],
    shifts: Mapping[str, int],
    *,
    node: str = "",
) -> int | None:
    """Return when the run began on the traces' clock, or None if that is unknown.

    `shifts` converts the clocks of several hosts to one. With `node`, only answers of that node count: the result is on
    its own clock.
    """
    recorded = recorded_origin_ns(run)
    if recorded is not None:
        return recorded
    applied = (
        (position, applied_ns + shifts.get(name, 0))
        for name, paths in traces.items()
        for position, applied_ns in _applied(paths).items()
    )
    computed = computed_origin_ns((op for op in history if node in ("", op.meta.get("served_by"))), applied)
    return None if computed is None else computed[0]


def _applied(paths: Sequence[Path]) -> dict[tuple[int, int], int]:
    """Return when a node first applied each entry, by (index, term)."""
    applied: dict[tuple[int, int], int] = {}
    for event in read_events(paths, "apply"):
        entries = event.get("e")
        for entry in entries if isinstance(entries, list) else ():
            if isinstance(entry, dict) and isinstance(entry.get("i"), int) and isinstance(entry.get("t"), int):
                applied.setdefault((entry["i"], entry["t"]), event["mono"])
        if len(applied) >= MAX_APPLIED:
            break
    return applied


# -- a period ---------------------------------------------------------------------------------------------------------


def events_between(
    traces: Mapping[str, Sequence[Path]],
    start: int,
    end: int,
    shifts: Mapping[str, int] | None = None,
    words: Iterable[str] = (),
) -> list[dict[str, Any]]:
    """Return the events of all nodes from `start` to `end` (ns on the common clock), in order of time.

    `shifts` converts each node's clock to the common one. With `words`, only lines that contain one of them are read.
    Cost: logarithmic in the traces, linear in the period.
    """
    wanted = re.compile("|".join(re.escape(json.dumps(word)) for word in words).encode())
    timed: list[tuple[int, int, dict[str, Any]]] = []
    for node, paths in traces.items():
        shift = (shifts or {}).get(node, 0)
        for path in paths:
            for line in _lines_between(path, start - shift, end - shift, wanted):
                for event in parse_events(line):
                    if isinstance(event.get("ev"), str):
                        event["node"] = str(event.get("node", node))
                        event["mono"] += shift
                        order = event.get("lc")
                        timed.append((event["mono"], order if isinstance(order, int) else len(timed), event))
    timed.sort(key=lambda item: item[:2])
    return [event for _, _, event in timed]


def _lines_between(path: Path, start: int, end: int, wanted: re.Pattern[bytes]) -> Iterator[bytes]:
    left = MAX_LINES
    try:
        with open_trace(path, BUFFER_BYTES) as file:
            file.seek(_first(file, start))
            while left:
                line = file.readline(1 << 20)
                at = _time(line)
                if not line or (at is not None and at > end):
                    return
                if at is not None and at >= start and wanted.search(line):
                    left -= 1
                    yield line
    except OSError, HistoryError:
        return


def message_event(paths: Sequence[Path], word: str, message: str, near: int) -> dict[str, Any] | None:
    """Return the first event `word` ("send" or "recv") of a message in one node's trace; None if there is none.

    `near` is the time of its other end on this node's clock; the search covers `MAX_SEARCHED` bytes on that side.
    """
    name = json.dumps(message).encode()
    for path in paths:
        try:
            with open_trace(path) as file:
                middle = _first(file, near)
                start = max(0, middle - (MAX_SEARCHED if word == "send" else MAX_SEARCHED >> 6))  # clocks differ
                end = middle + (MAX_SEARCHED >> 6 if word == "send" else MAX_SEARCHED)
                for line in _lines_with(name, file, start, end):
                    for event in parse_events(line):
                        if event.get("ev") == word and str(JsonObject.of(event.get("msg")).get("id")) == message:
                            return event
        except OSError, HistoryError:
            continue
    return None


def _lines_with(text: bytes, file: BinaryIO, start: int, end: int) -> Iterator[bytes]:
    """Yield the lines between these offsets that contain `text`."""
    file.seek(start)
    while file.tell() < end and (part := file.read(1 << 18) + file.readline(1 << 20)):
        if text in part:
            yield from (line for line in part.split(b"\n") if text in line)


def _first(file: BinaryIO, start: int) -> int:
    """Return the offset of a line at or before the first event at `start` or later, by binary search."""
    low, high = 0, file.seek(0, os.SEEK_END)
    while high - low > 4_096:
        middle = (low + high) // 2
        file.seek(middle)
        file.readline(1 << 20)
        at = None
        for _ in range(50):  # skip lines without a time
            line = file.readline(1 << 20)
            at = _time(line)
            if at is not None or not line:
                break
        if at is not None and at < start:
            low = middle
        else:
            high = middle
    if low == 0:
        return 0
    file.seek(low)
    file.readline(1 << 20)
    return file.tell()


def _time(line: bytes) -> int | None:
    match = _MONO.search(line)
    return int(match.group(1)) if match else None
