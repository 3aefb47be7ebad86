"""Read the nodes' own logs: `nodes/NODE/*.log`, and any other file whose growth the node's agent recorded.

A line gets its time from its own timestamp, from when it arrived (`cluster/agent/log_times.py`), or from both. Each
call but `containing` reads a bounded part of a file, found by bisection, so the size of a log hardly matters. A log
that cannot be read has no lines.
"""

import heapq
import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, Literal

from capsize.history.cluster.clock_changes import Skip, skips
from capsize.history.cluster.node_status import integer
from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.text.decoding import encoding_of
from capsize.trace.clocks.log_time import DAY_NS, SECOND_NS, ZONE_NS, nearest, written_time
from capsize.trace.clocks.origin import one_clock
from capsize.trace.logs.levels import Level, level_of
from capsize.trace.logs.stream import read_parts

TIMES_SUFFIX = ".times"
MAX_BYTES = 1 << 20
"""What one call reads of a log, unless the caller gives another limit."""
PROBE_BYTES = 8 << 10
MAX_LINE = 1_000
"""Characters kept of a line."""
OUTSIDE_NS = 300 * SECOND_NS
"""Nodes start before the load and stop after it. A timestamp further outside the run is something else."""
BUFFERED_NS = 60 * SECOND_NS
"""A timestamp that is older than this when its line arrives is not believed."""
ARRIVAL_NS = SECOND_NS // 10
"""A line that arrives so soon after a skip may have been written before it."""
SET_NS = 100_000
"""If the wall clock has moved by more against the monotonic one, it was set."""
COLOUR = re.compile(r"\x1b\[[\d;]*m")

Source = Literal["own", "second", "arrival", "previous", "none"]


@dataclass(frozen=True, slots=True)
class LogLine:
    """A line of a log. `text` is the server's own: it may contain anything, so show it through `visible`."""

    node: str
    file: str
    offset: int
    """Of its first byte."""
    text: str
    time_ns: int | None
    source: Source
    """Where the time is from: the line's "own" timestamp; one with whole seconds, so that the line may be up to a
    "second" later; its "arrival" in the file; or the "previous" line with a time."""

    @property
    def level(self) -> Level:
        return level_of(self.text)


@dataclass(frozen=True, slots=True)
class RunClock:
    """What relates the times of one node to those of the run."""

    length_ns: int
    origin_ns: int | None = None
    """The start of the run on the controller's monotonic clock."""
    start_wall_ns: int | None = None
    """The same on the node's wall clock; None if that is unknown or was changed."""
    skips: Sequence[Skip] = ()

    def skipped_ns(self, time_ns: int | None) -> int | None:
        """Return how far the node's clock was ahead at a time of the run; None if that is unknown."""
        if time_ns is None:
            return None if self.skips else 0
        begun = [skip for skip in self.skips if skip.start_ns <= time_ns]
        if not all(skip.is_certain and skip.end_ns + ARRIVAL_NS < time_ns for skip in begun):
            return None
        return sum(round(skip.seconds * 1e9) for skip in begun)


class NodeLog:
    """One log file of one node."""

    def __init__(self, node: str, path: Path, clock: RunClock) -> None:
        self.node, self.path, self.clock = node, path, clock
        self.size = path.stat().st_size
        self._encoding = encoding_of(self._bytes(0, 2))
        self._newline = "\n".encode(self._encoding)

    def around(self, time_ns: int, max_bytes: int = MAX_BYTES) -> list[LogLine]:
        """Return the whole log, or the `max_bytes` around this time."""
        if self.size <= max_bytes:
            return self.read(0, self.size)
        first = max(0, min(self.offset_at(time_ns) - max_bytes // 2, self.size - max_bytes))
        return self.read(first, first + max_bytes)

    def offset_at(self, time_ns: int) -> int:
        """Return an offset shortly before the first line of this time or later; the end if no line has a time."""
        low, high = 0, self.size
        while high - low > PROBE_BYTES:
            middle = (low + high) // 2
            times = (line.time_ns for line in self.read(middle, middle + PROBE_BYTES) if line.time_ns is not None)
            if next(times, time_ns - 1) < time_ns:
                low = middle
            else:
                high = middle
        return low

    def read(self, start: int, end: int) -> list[LogLine]:
        """Return the lines that begin between these offsets, without blank ones."""
        lines: list[LogLine] = []
        before_ns: int | None = None
        for offset, text in self._texts(start, end):
            time_ns, source = self._time_of(text, offset)
            if time_ns is None and before_ns is not None:
                time_ns, source = before_ns, "previous"
            lines.append(LogLine(self.node, self.path.name, offset, text, time_ns, source))
            before_ns = time_ns
        return lines

    def texts(self, start: int, end: int) -> list[str]:
        """Return the same lines as `read`, faster and without their times."""
        return [text for _, text in self._texts(start, end)]

    def containing(self, markers: Sequence[str]) -> Iterator[tuple[int, str]]:
        """Yield the offset and the text of each line that has one of these markers. This searches the whole log."""
        with suppress(OSError):
            for offset, data in read_parts(self.path, self._newline):
                for start, end in heapq.merge(*(self._spans(data, marker) for marker in markers)):
                    yield offset + start, _decoded(data[start:end], self._encoding)

    def _spans(self, data: bytes, marker: str) -> Iterator[tuple[int, int]]:
        wanted, end = marker.encode(self._encoding), 0
        while (found := data.find(wanted, end)) >= 0:
            before, after = data.rfind(self._newline, 0, found), data.find(self._newline, found)
            end = len(data) if after < 0 else after
            yield 0 if before < 0 else before + len(self._newline), end

    def _bytes(self, start: int, end: int) -> bytes:
        with suppress(OSError), self.path.open("rb") as file:
            file.seek(start)
            return file.read(max(0, end - start))
        return b""

    def _texts(self, start: int, end: int) -> list[tuple[int, str]]:
        width = len(self._newline)
        offset = max(0, start - start % width - width)
        pieces = self._bytes(offset, end + 4 * MAX_LINE).split(self._newline)
        texts: list[tuple[int, str]] = []
        for piece in pieces:
            if start <= offset < end and (text := _decoded(piece, self._encoding)).strip():
                texts.append((offset, text))
            offset += len(piece) + width
        return texts

    def _time_of(self, text: str, offset: int) -> tuple[int | None, Source]:
        sizes, times = self._arrivals
        position = bisect_left(sizes, offset + 1)
        arrived_ns = times[position] if position < len(times) else None
        written = written_time(text)
        skipped_ns = self.clock.skipped_ns(arrived_ns)
        if written is not None and self._day_start_ns is not None and skipped_ns is not None:
            near_ns = self.clock.length_ns // 2 if arrived_ns is None else arrived_ns
            own_ns = nearest(self._day_start_ns + written.of_day_ns - skipped_ns, near_ns, DAY_NS)
            if arrived_ns is None and self._is_in_run(own_ns):
                return own_ns, "own" if written.step_ns < SECOND_NS else "second"
            if arrived_ns is not None and written.step_ns < arrived_ns - own_ns < BUFFERED_NS:
                if written.step_ns < SECOND_NS:
                    return own_ns, "own"
                if arrived_ns - own_ns > 2 * SECOND_NS:  # the server buffers its output
                    return own_ns, "second"
        return arrived_ns, "none" if arrived_ns is None else "arrival"

    def _is_in_run(self, time_ns: int) -> bool:
        return -OUTSIDE_NS <= time_ns <= self.clock.length_ns + OUTSIDE_NS

    @cached_property
    def _day_start_ns(self) -> int | None:
        """A time of the run at which the log's clock shows midnight.

        Its zone is UTC if that puts its first timestamp into the run, else the one that puts it nearest to the start.
        """
        if self.clock.start_wall_ns is None:
            return None
        utc_ns = -(self.clock.start_wall_ns % DAY_NS)
        for _, text in self._texts(0, 8 * PROBE_BYTES):
            if (written := written_time(text)) is None:
                continue
            if self._is_in_run(nearest(utc_ns + written.of_day_ns, self.clock.length_ns // 2, DAY_NS)):
                return utc_ns
            if self._is_in_run(time_ns := nearest(utc_ns + written.of_day_ns, 0, ZONE_NS)):
                return time_ns - written.of_day_ns
        return utc_ns

    @cached_property
    def _arrivals(self) -> tuple[list[int], list[int]]:
        """The sizes that the log had, and the times of the run at which it had them."""
        sizes: list[int] = []
        times: list[int] = []
        origin_ns = self.clock.origin_ns
        if origin_ns is None:
            return sizes, times
        with suppress(OSError, ValueError), Path(f"{self.path}{TIMES_SUFFIX}").open("rb") as file:
            for line in file:
                time_ns, size = map(int, line.split())
                if line.endswith(b"\n") and (not sizes or size > sizes[-1]):
                    sizes.append(size)
                    times.append(time_ns - origin_ns)
        return sizes, times


def open_logs(folder: Path, run: Mapping[str, Any], history: History, *, any_name: bool = False) -> list[NodeLog]:
    """Return the logs in the store folder `folder` that are not empty, by node. `run` is the content of run.json.

    With `any_name`, every collected file counts, also in a subfolder.
    """
    origin_ns = integer(run.get("origin_ns"))
    offset_ns = wall_offset_ns(run)
    clock_faults = [fault for fault in Timeline.of(history).intended() if fault.facts.layer == "clock"]
    logs: list[NodeLog] = []
    paths = folder.glob("nodes/*/**/*" if any_name else "nodes/*/*")
    nodes = {path: path.relative_to(folder).parts[1] for path in paths}
    for path, node in sorted(nodes.items(), key=lambda item: (len(item[1]), item[0])):
        start_wall_ns = None
        is_shifted = any(node in fault.targets or not fault.targets for fault in clock_faults)
        if origin_ns is not None and offset_ns is not None and not is_shifted:
            start_wall_ns = origin_ns + offset_ns
        with suppress(OSError):
            is_log = any_name or path.suffix == ".log" or Path(f"{path}{TIMES_SUFFIX}").exists()
            if is_log and path.is_file() and path.resolve().is_relative_to(folder.resolve()):
                logs.append(NodeLog(node, path, RunClock(history.last_ns, origin_ns, start_wall_ns, skips(history))))
    return [log for log in logs if log.size]


def wall_offset_ns(run: Mapping[str, Any]) -> int | None:
    """Return how far the hosts' wall clock was ahead of the monotonic one; None if there was not one such value."""
    recorded = run.get("wall_offsets_ns")
    offsets = [offset for offset in recorded if isinstance(offset, int)] if isinstance(recorded, list) else []
    if len(offsets) < 2 or max(offsets) - min(offsets) > SET_NS or not one_clock(run):
        return None
    return offsets[0]


def merged(logs: Iterable[Iterable[LogLine]]) -> list[LogLine]:
    """Return the lines of several logs in the order of time. Each log keeps its own order."""
    return list(heapq.merge(*logs, key=lambda line: -DAY_NS if line.time_ns is None else line.time_ns))


def _decoded(line: bytes, encoding: str) -> str:
    """Return a line without colours."""
    text = COLOUR.sub("", line[: 4 * MAX_LINE].decode(encoding, "replace")).lstrip("\ufeff").rstrip()
    return text if len(text) <= MAX_LINE else f"{text[:MAX_LINE]}…"
