"""Replay one node's trace into a `Replica`, and keep every state, so that a diagram can ask for any moment.

The trace is read once from its beginning, as far as it is asked for. What it does not show stays unknown: after a
restart, for example, the entries of a log that does not end as it did before.
"""

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from capsize.trace.events import STARTS, Entry, NodeState, TraceEvent
from capsize.trace.reader import read_changes
from capsize.trace.replica import Log, Replica
from capsize.trace.single_event import read_event, read_state

Moment = tuple[int, int, int]
"""The time of an event, its incarnation and its number: the order of one node's events."""
LATEST = 1 << 62
MAX_CHANGES = 500_000
"""Changes of one node that are kept. Nothing is known after the last of them."""
MAX_REMOVED = 10_000
"""If a log shrinks by more entries at once, all of it counts as unknown."""
WITH_ENTRIES = ("append", "apply")


class Known(NamedTuple):
    """A node's state at one moment. `version` selects its log in `Replay.entry`."""

    state: NodeState = NodeState()
    has_term: bool = False
    boot: int = 0
    version: int = -1

    @property
    def term(self) -> int | None:
        return self.state.term if self.has_term else None

    @property
    def last(self) -> int | None:
        """The index at which its log ends."""
        return self.state.last[0] if self.state.last else None

    @property
    def durable(self) -> int | None:
        """The last index that is on its disk."""
        return self.state.dur[0] if self.state.dur else None


class _VersionedLog(Log):
    """A log that remembers what each index held in each version."""

    def __init__(self) -> None:
        super().__init__()
        self.version = 0
        self._changes: dict[int, list[tuple[int, Entry | None]]] = {}

    def __setitem__(self, index: int, entry: Entry) -> None:
        super().__setitem__(index, entry)
        self._changes.setdefault(index, []).append((self.version, entry))

    def remove(self, index: int) -> Entry | None:
        if index in self:
            self._changes[index].append((self.version, None))
        return super().remove(index)

    def clear(self) -> None:
        for index in list(self):
            self.remove(index)

    def at(self, version: int, index: int) -> Entry | None:
        changes = self._changes.get(index, [])
        position = bisect_right(changes, version, key=lambda change: change[0])
        return changes[position - 1][1] if position else None


class Replay:
    """All states of one node. `offset_ns` converts the times of its trace to those of the run."""

    def __init__(self, node: str, paths: Sequence[Path], offset_ns: int) -> None:
        self._lines, self._offset_ns = read_changes(paths, *STARTS, *WITH_ENTRIES), offset_ns
        self._read_ns = -LATEST
        self._log = _VersionedLog()
        self._replica = Replica(node, log=self._log)
        self._fields: dict[str, Any] = {}
        """The state as the trace writes it: all changes since the node's start."""
        self._moments: list[Moment] = []
        self._states: list[Known] = []

    def at(self, moment: Moment) -> Known:
        """Return the state after all events up to this moment. Cost: the part of the trace that was not read yet."""
        while self._read_ns <= moment[0] and len(self._states) < MAX_CHANGES:
            recorded = next(self._lines, None)
            if recorded is None:
                self._read_ns = LATEST
                break
            if recorded:
                self._read_ns = recorded["mono"] + self._offset_ns
                self._add(recorded)
        position = bisect_right(self._moments, moment)
        return self._states[position - 1] if position and self._read_ns > moment[0] else Known()

    def entry(self, known: Known, index: int) -> Entry | None:
        """Return the entry that the log had at `index` in that state; None if there was none, or it is unknown."""
        return self._log.at(known.version, index)

    def _add(self, recorded: Mapping[str, Any]) -> None:
        kind, changed = recorded.get("ev"), recorded.get("st")
        if kind not in (*STARTS, *WITH_ENTRIES) and (not changed or changed == self._fields):
            return
        event = read_event(recorded, self._read_ns)
        if kind in STARTS:
            self._fields, event.ev = {}, "recover"
        applied = self._fields.get("applied")
        self._fields.update(event.shown or {})
        if self._fields.get("applied") is None:  # a library behind a driver reports it only at times
            self._fields["applied"] = applied
        if len(self._fields) != len(event.shown or ()) or self._fields["applied"] != event.state.applied:
            event.state = read_state(self._fields)
        self._log.version = len(self._states)
        self._update(event)
        self._moments.append((self._read_ns, event.inc, event.lc))
        self._states.append(Known(event.state, "term" in self._fields, event.inc, self._log.version))

    def _update(self, event: TraceEvent) -> None:
        """Update the replica, and add what a trace with few kinds of events shows of the log in other ways."""
        replica, log, last = self._replica, self._log, event.state.last
        event.msg = {}  # a diagram needs no acknowledgements, and the message may be damaged
        if event.ev == "truncate":
            kept = event.extra.whole("to")
            event.x = {"to": (replica.last or 0) if kept is None and last is None else last[0] if last else kept}
        ends = [event.extra.whole("to") if event.ev == "truncate" else None, last[0] if last else None]
        ends += [entry.index for entry in event.entries()[:1] if event.ev == "append"]
        if any(end is not None and (replica.last or 0) - end > MAX_REMOVED for end in ends):
            log.clear()
            replica.last = None
        before = replica.last
        replica.update(event)
        if event.ev == "apply":
            for entry in event.entries():
                log[entry.index] = entry
        if last is None:
            return
        for index in range(last[0] + 1, (before or 0) + 1):
            log.remove(index)
        held = log.get(last[0])
        if last[0] and (held is None or held.term != last[1]):  # the log changed in a way that no event shows
            log.clear()
            log[last[0]] = Entry(last[0], last[1], None)
