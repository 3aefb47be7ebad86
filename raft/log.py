"""The log of one server, in memory (§5.3), without the entries that a snapshot has replaced (§7)."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from typing import NamedTuple
from zlib import crc32

COMMAND = "cmd"
NOOP = "noop"
CONFIGURATION = "cfg"

json_text = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
"""Encodes entries and all other JSON without spaces. `json.dumps` would build an encoder for each call."""


class Entry(NamedTuple):
    """A log entry. `data` is JSON text that only the state machine reads; `client` and `seq` name the request (§8)."""

    index: int  # type: ignore[assignment]  # hides tuple.index
    term: int
    kind: str
    data: str = ""
    client: str = ""
    seq: int = 0

    @property
    def size(self) -> int:
        """Approximate bytes of this entry in a message or on disk."""
        return 48 + len(self.data) + len(self.client)


class Position(NamedTuple):
    """Index and term of an entry, such as the last one of a log."""

    index: int  # type: ignore[assignment]  # hides tuple.index
    term: int

    def at_least_as_up_to_date_as(self, other: Position) -> bool:
        """Return whether a log that ends here is at least as up-to-date as one that ends at `other` (§5.4.1).

        >>> Position(3, 5).at_least_as_up_to_date_as(Position(9, 4))
        True
        """
        return (self.term, self.index) >= (other.term, other.index)


START = Position(0, 0)
"""Before the first entry."""


def payload_hash(entry: Entry) -> str:
    """Return a hash of an entry's content, without index and term, by which traces compare entries.

    It is a CRC because every node computes it for every entry. Different contents collide once in four billion.
    """
    _, _, kind, data, client, seq = entry
    return hex(crc32(f"{kind}\0{client}\0{data}".encode(), seq & 0xFFFFFFFF))


class Log:
    """The entries after `base`, which is the last entry in the snapshot, or (0, 0)."""

    __slots__ = ("_entries", "base", "version")

    def __init__(self, entries: Iterable[Entry] = (), base: Position = START) -> None:
        self.base = base
        self.version = 0
        """Changes with every change of the log."""
        self._entries: list[Entry] = list(entries)
        for offset, entry in enumerate(self._entries):
            assert entry.index == base.index + 1 + offset, f"hole in the log before {entry.index}"

    @property
    def last_index(self) -> int:
        return self.base.index + len(self._entries)

    @property
    def last(self) -> Position:
        if self._entries:
            entry = self._entries[-1]
            return Position(entry.index, entry.term)
        return self.base

    def end(self) -> tuple[int, int]:
        """Return `last` as a plain pair, in a third of the time."""
        if self._entries:
            index, term, *_ = self._entries[-1]
            return index, term
        return self.base

    def __len__(self) -> int:
        return len(self._entries)

    def term_at(self, index: int) -> int | None:
        """Return the term of the entry at `index`, or None if the log does not have it (any more)."""
        offset = index - self.base.index
        if offset == 0:
            return self.base.term
        if 0 < offset <= len(self._entries):
            return self._entries[offset - 1].term
        return None

    def entry(self, index: int) -> Entry:
        """Return the entry at `index`, which must be there."""
        assert self.base.index < index <= self.last_index, f"no entry {index} in {self.base.index}..{self.last_index}"
        return self._entries[index - self.base.index - 1]

    def between(self, first: int, last: int, *, bytes_max: int | None = None) -> Sequence[Entry]:
        """Return the entries from `first` to `last`, or fewer, so that they fit into `bytes_max`; at least one."""
        assert first > self.base.index, f"entry {first} was compacted (base {self.base.index})"
        start = first - self.base.index - 1
        chosen = self._entries[start : max(start, last - self.base.index)]
        if bytes_max is None:
            return chosen
        size = 0
        for count, entry in enumerate(chosen):
            size += entry.size
            if size > bytes_max and count:
                return chosen[:count]
        return chosen

    def append(self, entries: Iterable[Entry]) -> None:
        """Add entries at the end. Their indices must continue the log."""
        self.version += 1
        for entry in entries:
            assert entry.index == self.last_index + 1, f"entry {entry.index} does not follow {self.last_index}"
            self._entries.append(entry)

    def truncate(self, last_index: int) -> list[Entry]:
        """Drop and return the entries after `last_index`."""
        assert last_index >= self.base.index, f"truncating to {last_index}, below the snapshot"
        self.version += 1
        keep = last_index - self.base.index
        dropped = self._entries[keep:]
        del self._entries[keep:]
        return dropped

    def compact(self, base: Position) -> bool:
        """Drop the entries up to `base`, which a snapshot covers (§7).

        If the log has no entry with this index and term, drop all entries and return False.
        """
        assert base.index > self.base.index, f"base {self.base.index} to {base.index}"
        self.version += 1
        follows = self.term_at(base.index) == base.term
        if follows:
            del self._entries[: base.index - self.base.index]
        else:
            self._entries.clear()
        self.base = base
        return follows

    def first_index_of_term(self, term: int, upto: int) -> int:
        """Return the first index of the run of `term` that ends at `upto` (§5.3, the conflict reply)."""
        index = upto
        while index > self.base.index + 1 and self.term_at(index - 1) == term:
            index -= 1
        return index

    def last_index_of_term(self, term: int, upto: int) -> int | None:
        """Return the last index ≤ `upto` whose entry has `term`; None if there is none."""
        for index in range(min(upto, self.last_index), self.base.index - 1, -1):
            other = self.term_at(index)
            if other == term:
                return index
            if other is None or other < term:
                return None
        return None
