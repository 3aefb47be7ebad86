"""What a node knew after any event of its trace: role, term, vote, commit index, and the entries of its log.

A trace has only the changes, so it is read once from its beginning, as far as it is asked for. What the trace does not
show stays unknown: after a restart, for example, the entries of a log that does not end as it did before.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from capsize.trace.events import STARTS
from capsize.trace.reader import read_changes

Moment = tuple[int, int, int]
"""The time of an event, its boot and its number: the order of one node's events."""
Entry = tuple[int, str]
"""Term and hash of a log entry; the hash is "" if unknown."""
LATEST = 1 << 62
MAX_CHANGES = 500_000
"""Changes of one node that are kept. Nothing is known after the last of them."""
MAX_REMOVED = 10_000
WITH_ENTRIES = ("append", "apply")


class Known(NamedTuple):
    """A node's state; "" and None stand for what its trace does not show. `base` is the last index of its snapshot."""

    role: str = ""
    term: int | None = None
    vote: str = ""
    commit: int | None = None
    applied: int | None = None
    last: int | None = None
    base: int | None = None
    base_term: int | None = None
    durable: int | None = None
    boot: int = 0
    changes: range = range(0)
    """The numbers of the changes that tell the entries of its log."""


class Knowledge:
    """All states of one node. `offset_ns` converts the times of its trace to those of the run."""

    def __init__(self, paths: Sequence[Path], offset_ns: int) -> None:
        self._events, self._offset_ns = read_changes(paths, *STARTS, *WITH_ENTRIES), offset_ns
        self._read_ns = -LATEST
        self._moments: list[Moment] = []
        self._states: list[Known] = []
        self._entries: dict[int, list[tuple[int, Entry | None]]] = {}
        """By index, the numbers of the changes that put an entry there or removed it."""
        self._state: dict[str, Any] = {}
        self._since = 0
        """The first change whose entries still count."""
        self._applied: int | None = None

    def at(self, moment: Moment) -> Known:
        """Return the state after all events up to this moment. Cost: the part of the trace that was not read yet."""
        while self._read_ns <= moment[0] and len(self._states) < MAX_CHANGES:
            event = next(self._events, None)
            if event is None:
                self._read_ns = LATEST
                break
            if event:
                self._read_ns = event["mono"] + self._offset_ns
                self._take(event)
        place = bisect_right(self._moments, moment)
        return self._states[place - 1] if place and self._read_ns > moment[0] else Known()

    def entry(self, known: Known, index: int) -> Entry | None:
        """Return the entry that the log had at `index` in that state; None if there was none, or it is unknown."""
        changes = self._entries.get(index, [])
        place = bisect_right(changes, known.changes.stop - 1, key=lambda change: change[0])
        return changes[place - 1][1] if place and changes[place - 1][0] in known.changes else None

    def _take(self, event: Mapping[str, Any]) -> None:
        word, changed, state = event.get("ev"), event.get("st"), self._state
        if not isinstance(changed, dict):
            changed = {}
        if word not in (*STARTS, *WITH_ENTRIES) and (changed == state or not changed):
            return
        number, before = len(self._states), _index(state.get("last"))
        if word in STARTS:
            state.clear()
            self._applied = None
        state.update(changed)
        last, base = _index(state.get("last")), _index(state.get("base"))
        if word in STARTS and last is None:
            self._since = number
        if before is not None and last is not None and last < before:
            for index in range(last + 1, min(before, last + MAX_REMOVED) + 1):
                self._entries.setdefault(index, []).append((number, None))
            self._since = number if before - last > MAX_REMOVED else self._since
        entries = event.get("e") if word in WITH_ENTRIES else None
        for entry in entries if isinstance(entries, list) else ():
            if isinstance(entry, dict) and type(entry.get("i")) is int and type(entry.get("t")) is int:
                self._entries.setdefault(entry["i"], []).append((number, (entry["t"], str(entry.get("h") or ""))))
        if last and (term := _whole(state["last"][-1])) is not None:
            stored = self.entry(Known(changes=range(self._since, number + 1)), last)
            if stored is None or stored[0] != term:  # the log changed in a way that the trace does not show
                self._since = number
                self._entries.setdefault(last, []).append((number, (term, "")))
        if (applied := _whole(state.get("applied"))) is not None:  # a core behind a driver reports it only at times
            self._applied = applied
        self._moments.append((self._read_ns, _whole(event.get("inc")) or 0, _whole(event.get("lc")) or 0))
        self._states.append(
            Known(
                str(state.get("role") or ""),
                _whole(state.get("term")),
                str(state.get("vote") or ""),
                _whole(state.get("commit")),
                self._applied,
                last,
                base,
                _whole(state["base"][-1]) if base else None,
                _index(state.get("dur")),
                self._moments[-1][1],
                range(self._since, number + 1),
            )
        )


def _whole(value: object) -> int | None:
    return value if type(value) is int and 0 <= value < 1 << 53 else None


def _index(position: Any) -> int | None:
    return _whole(position[0]) if isinstance(position, list) and len(position) == 2 else None
