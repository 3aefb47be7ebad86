"""Writes the trace as lines of JSON: one line for each pass through the event loop, before the effects leave.

    {"v":1,"node":"n1","inc":3,"mono":…,"wall":…,"lc":40,"evs":[       fields of all its events; `lc` is the first's
    {"ev":"recv","msg":{…},"st":{"commit":7}},{"ev":"send",…}]}        each event, with the state that it changed

For speed the text is formatted by hand while events happen, and reuses the heads of messages (see `wire`). With `json`
and dictionaries a node lost a quarter of its throughput; with formatting at the end of the pass, an eighth.
"""

from __future__ import annotations

import contextlib
import mmap
import os
import sys
import time
from collections.abc import Mapping, Sequence
from json.encoder import encode_basestring_ascii as quoted
from pathlib import Path
from typing import Any

from ..log import COMMAND, START, Entry, Position, json_text, payload_hash
from ..messages import Message
from ..trace import State, Tracer, is_short, seen_of, state_changes, state_of
from .wire import head, head_of

VERSION = 1
MAX_REMEMBERED = 4096
MAPPED_BYTES = 1 << 20
MADV_POPULATE_WRITE = 23
"""Linux: allocate all pages at once, in a tenth of the time."""
BETWEEN = '","'
MAX_LINE_SPAN_NS = 2_000_000
"""A line's time is at most this much later than its events, even if the process pauses: leases are checked by it."""


class LineTracer(Tracer):
    """Appends the events of a server to a file. `lc` counts the events of one boot from 1."""

    def __init__(self, path: Path, node: str, boot: int) -> None:
        super().__init__()
        self._file = MappedFile(path)
        self._head = f'{{"v":{VERSION},"node":{quoted(node)},"inc":{boot},"mono":'
        self._count = 1
        self._line_ends_ns: int | None = None
        """The latest time that the unwritten line may get; None before its first step."""
        self._seen: tuple[Any, ...] = (None,) * 8
        """The state after the last event, together with `_last`, `_base` and `_dur`; all None before the first."""
        self._last: tuple[int, int] = START
        self._base = START
        self._dur: tuple[int, int | None] = START
        self._entries: dict[int, tuple[Entry, str]] = {}
        """The text of each entry, kept from append to apply."""
        self.events: list[str] = []
        """Events that are not in the file yet, without their common beginning and end."""
        self.came = ""
        """The received text of the next message, which saves formatting it again."""
        self.heads: list[str] = []
        """The heads of the sent messages, in order; the node uses them to encode the messages."""

    def begin_step(self, now_ns: int) -> None:
        """Note the time that the core gets for its next step. Begin a new line if the unwritten one is too old."""
        if self._line_ends_ns is None or now_ns > self._line_ends_ns:
            self.write()
            self._line_ends_ns = now_ns + MAX_LINE_SPAN_NS

    def write(self) -> None:
        """Write all recorded events. They survive even if this process is killed right afterwards."""
        if self._applied:
            self.all_applied()
        events = self.events
        ends_ns, self._line_ends_ns = self._line_ends_ns, None
        if events:
            now_ns = time.monotonic_ns()
            mono_ns = now_ns if ends_ns is None else min(now_ns, ends_ns)
            wall_ns = time.time_ns() - (now_ns - mono_ns)
            first = f'{self._head}{mono_ns},"wall":{wall_ns},"lc":{self._count},"evs":[{{"ev":"'
            self._file.append(f"""{first}{'},{"ev":"'.join(events)}}}]}}\n""".encode())
            self._count += len(events)
            events.clear()

    def close(self) -> None:
        """Close the file. Events that are not written yet are lost."""
        self._file.close()

    # -- events --------------------------------------------------------------------------------------------------------
    def note(
        self,
        event: str,
        message: Message | None = None,
        entries: Sequence[Entry] | None = None,
        digest: str | None = None,
        more: Mapping[str, Any] | None = None,
    ) -> None:
        text = f'{event}"'
        if message is not None:
            text += f',"msg":{head(message)}}}'
        if entries is not None:
            text += f',"e":[{self._entries_text(entries)}]'
        if digest is not None:
            text += f',"h":"{digest}"'
        if more is not None:
            text += f',"x":{json_text(more)}'
        self._add(text)

    def sent(self, message: Message) -> None:
        shown = head(message)
        self.heads.append(shown)
        self._add(f'send","msg":{shown}}}')

    def received(self, message: Message) -> None:
        came = self.came
        if came:
            self.came = ""
            self._add(f'recv","msg":{head_of(came)}}}')
        else:
            self._add(f'recv","msg":{head(message)}}}')

    def appended(self, entries: Sequence[Entry], previous: Position) -> None:
        index, term = previous
        self._add(f'append","e":[{self._entries_text(entries)}],"x":{{"prev":[{index},{term}]}}')

    def all_applied(self) -> None:
        if self._applied:
            applied, hashes = self.take_applied()
            shown = ",".join(map(self._entry_text, applied))
            each = f',"x":{{"hashes":["{BETWEEN.join(hashes)}"]}}' if len(hashes) > 1 else ""
            self._add(f'apply","e":[{shown}],"h":"{hashes[-1]}"{each}')

    def submitted(self, rid: str, client: str, seq: int, f: str, key: Any, value: Any) -> None:
        asked = _text(key)
        if is_short(value):
            asked = f'{asked},"value":{_text(value)}'
        self._add(
            f'client_submit","x":{{"rid":"{rid}","cid":{quoted(client)},"seq":{seq},"f":{quoted(f)},"key":{asked}}}'
        )

    def replied(self, rid: str, outcome: str, index: int) -> None:
        self._add(f'client_reply","x":{{"rid":"{rid}","outcome":"{outcome}","index":{index}}}')

    def read_indexed(self, rid: str, origin: str | None, index: int, number: int) -> None:
        sure = f'"round":{number}' if number else '"lease":true'
        who = "null" if origin is None else f'"{origin}"'
        self._add(f'read_index","x":{{"rid":"{rid}","origin":{who},"index":{index},{sure}}}')

    def read_served(self, rid: str, index: int, key: Any, applied: int) -> None:
        asked = _text(key)
        self._add(f'read_served","x":{{"rid":"{rid}","index":{index},"key":{asked},"applied":{applied}}}')

    # -- text ----------------------------------------------------------------------------------------------------------
    def _add(self, text: str) -> None:
        """Add an event and the state that it changed."""
        if self._applied:
            self.all_applied()
        seen = seen_of(self.server)
        self.events.append(text if seen == self._seen else text + self._changes(seen))

    def _changes(self, seen: tuple[Any, ...]) -> str:
        """Return the changed state as text. The usual changes (commit, applied, last, dur) are formatted by hand."""
        known, self._seen = self._seen, seen
        term0, vote0, role0, commit0, applied0, durable0, version0, members0 = known
        term, vote, role, commit, applied, durable, version, members = seen
        if term != term0 or vote != vote0 or role != role0 or members is not members0:
            return self._changes_at_large(known)
        text = "" if commit == commit0 else f',"commit":{commit}'
        if applied != applied0:
            text = f'{text},"applied":{applied}'
        if version == version0 and durable == durable0:
            return f',"st":{{{text[1:]}}}'
        log = self.server.log
        last, base, dur = log.end(), log.base, (durable, log.term_at(durable))
        if last != self._last:
            self._last = last
            text = f'{text},"last":[{last[0]},{last[1]}]'
        if base is not self._base and base != self._base:
            self._base = base
            text = f'{text},"base":[{base[0]},{base[1]}]'
        if dur != self._dur:
            self._dur = dur
            text = f'{text},"dur":[{durable},{"null" if dur[1] is None else dur[1]}]'
        return f',"st":{{{text[1:]}}}' if text else ""

    def _changes_at_large(self, known: tuple[Any, ...]) -> str:
        """Return any changed state as text; before the first event, the whole state."""
        before, state = None, state_of(self.server)
        if known[7] is not None:
            members = known[7]
            parts = (*known[:5], self._last, self._base, self._dur, members.voters, members.learners)
            before = State._make(parts)
        self._last, self._base, self._dur = state.last, state.base, state.dur
        changed = state_changes(before, state)
        return f',"st":{json_text(changed)}' if changed else ""

    def _entries_text(self, entries: Sequence[Entry]) -> str:
        return self._format(entries[0]) if len(entries) == 1 else ",".join(map(self._format, entries))

    def _format(self, entry: Entry) -> str:
        """Return an entry as text, and keep the text until the entry is applied."""
        index, term, kind, _, client, seq = entry
        text = f'{{"i":{index},"t":{term},"h":"{payload_hash(entry)}"'
        if kind is not COMMAND and kind != COMMAND:
            text += f',"k":"{kind}"'
        text += f',"cid":{quoted(client)},"seq":{seq}}}' if client else "}"
        if len(self._entries) >= MAX_REMEMBERED:
            self._entries.clear()
        self._entries[index] = entry, text
        return text

    def _entry_text(self, entry: Entry) -> str:
        known = self._entries.get(entry[0])
        return known[1] if known is not None and known[0] is entry else self._format(entry)


def _text(value: Any) -> str:
    kind = type(value)
    return f"{value}" if kind is int else quoted(value) if kind is str else json_text(value)


class MappedFile:
    """A file of lines, written through a memory map. The kernel keeps the data even if this process is killed.

    `write` would be as safe, but it releases Python's global lock each time, and the disk thread takes it: that cost
    more than the write itself. While the file is open, and after a kill, it ends in zeros, perhaps after half a line;
    the next process that opens it removes both. Space is reserved in advance, so a full disk raises OSError.
    """

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self._file = os.open(path, os.O_RDWR | os.O_CREAT, 0o644)
        self._end = _end_of_lines(self._file)
        os.ftruncate(self._file, self._end)
        self._start = self._limit = 0
        self._map: mmap.mmap | None = None

    def append(self, data: bytes) -> None:
        """Append complete lines. Raises OSError if the disk is full."""
        end = self._end + len(data)
        if end > self._limit:
            self._grow(end)
        assert self._map is not None
        self._map[self._end - self._start : end - self._start] = data
        self._end = end

    def _grow(self, end: int) -> None:
        start = self._end - self._end % mmap.ALLOCATIONGRANULARITY
        size = max(MAPPED_BYTES, -(-(end - start) // MAPPED_BYTES) * MAPPED_BYTES)
        if self._map is not None:
            self._map.close()
            self._map, self._limit = None, 0
        if sys.platform == "linux":
            os.posix_fallocate(self._file, start, size)
        else:
            os.ftruncate(self._file, start + size)
        self._map = mmap.mmap(self._file, size, offset=start)
        if sys.platform == "linux":
            with contextlib.suppress(OSError):  # before Linux 5.14, pages are allocated at their first write
                self._map.madvise(MADV_POPULATE_WRITE)
        self._start, self._limit = start, start + size

    def close(self) -> None:
        """Close the file, and remove its unused end."""
        if self._map is not None:
            self._map.close()
            self._map = None
        os.ftruncate(self._file, self._end)
        os.close(self._file)


def _end_of_lines(file: int) -> int:
    """Return the offset after the last complete line."""
    offset = os.fstat(file).st_size
    while offset > 0:
        start = max(0, offset - 65536)
        newline = os.pread(file, offset - start, start).rfind(b"\n")
        if newline >= 0:
            return start + newline + 1
        offset = start
    return 0
