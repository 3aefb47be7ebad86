"""Rebuild each node from its own events: its log, the durable part of it, and the entries that all nodes committed.

An invariant sees the replica before the event that it checks; `event.state` is the state after it. `replay` keeps its
states for diagrams. "Unknown" and "absent" are kept apart. These things are unknown: events of a kind that the node
never records (`writes`), the log before the first event, and everything after a gap or after the end of the trace.
"""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from sys import intern
from typing import Any

from capsize.trace.causality import EventKind
from capsize.trace.events import Entry, NodeState, TraceEvent

ACKNOWLEDGEMENTS = ("AER", "ISR")
WHOLE = 50_000
"""How many of the latest remembered events keep all their data, and how many log entries are shared between nodes."""


class Log(dict[int, Entry]):
    """The known entries of a log by index. `Replica` changes it only by assignment, `remove` and `clear`."""

    __slots__ = ()

    def remove(self, index: int) -> Entry | None:
        return self.pop(index, None)


def majority_of(voters: int) -> int:
    """Return how many of so many voters are a majority.

    >>> majority_of(3), majority_of(4)
    (2, 3)
    """
    return voters // 2 + 1


def majority_value(values: Sequence[int]) -> int:
    """Return the highest value that a majority of the voters has reached; each voter gives one value.

    >>> majority_value([9, 2, 7]), majority_value([9, 2, 7, 1])
    (7, 2)
    """
    return sorted(values, reverse=True)[majority_of(len(values)) - 1]


@dataclass(slots=True)
class Replica:
    """All that is known about one node. `log` holds the entries with an `append` event; a missing one is unknown."""

    node: str
    kinds: set[EventKind] | None = None
    """The kinds of events in its trace; None: the trace is complete."""
    latest: TraceEvent | None = None
    gap: str = ""
    """Why nothing is known about it until it recovers, or ""."""
    state: NodeState = field(default_factory=NodeState)
    log: Log = field(default_factory=Log)
    last: int | None = None
    """The index at which its log ends, where that is known."""
    meta: tuple[int, str | None] | None = None
    """(term, vote) on stable storage; None before the first `recover` or `persist` of it."""
    overwritten: dict[int, Entry | None] = field(default_factory=dict[int, Entry | None])
    """Entries truncated since the last fsync of the log (None: unknown): a power loss brings them back."""
    removed: tuple[Entry, ...] = ()
    """The entries removed by the latest truncation."""
    acknowledged: dict[str, int] | None = None
    """As leader: the last index that each other node acknowledged in this term; None if its election is unknown."""
    acknowledges: tuple[int, int] = (0, 0)
    """(term, index) of the furthest acknowledgement that it sent."""
    replaced: int = 0
    """The last index on disk of the log that its newest snapshot replaces; valid until the snapshot is written."""

    def writes(self, event: str, of: str | None = None) -> bool:
        """Return whether its trace records events of this kind."""
        return self.kinds is None or (event, of) in self.kinds

    def is_past(self, event: TraceEvent) -> bool:
        """Return whether `event` was already processed, because the trace holds its line twice."""
        latest = self.latest
        if latest is None or not event.lc:
            return False
        return (event.inc, event.lc, event.part) <= (latest.inc, latest.lc, latest.part)

    def term_at(self, index: int) -> int | None:
        """Return the term of the entry at `index`, if known; the snapshot's last entry counts."""
        entry = self.log.get(index)
        if entry is not None:
            return entry.term
        for position in (self.state.base, self.state.last):
            if position is not None and position[0] == index:
                return position[1]
        return 0 if index == 0 else None

    def durable_term_at(self, index: int) -> int | None:
        """Return the term of the entry at `index` after a power loss; 0 if the entry would be lost, None if unknown."""
        flushed = self.state.dur if self.writes("persist", "log") else None  # without these events it stands still
        durable = flushed or self.state.last
        base = self.state.base
        if durable is not None and index > durable[0]:
            return None if _unwritten(self.state) and index <= self.replaced else 0
        if base is not None and index < base[0]:
            return None
        return self.term_at(index)

    def acknowledged_by(self, index: int) -> set[str]:
        """Return this leader and the nodes that have acknowledged `index` to it in this term, voters or not."""
        return {self.node, *(node for node, reached in (self.acknowledged or {}).items() if reached >= index)}

    def acknowledged_by_majority(self) -> int:
        """Return the highest index that a majority of the configuration, with the leader itself, has acknowledged."""
        cfg, acknowledged = self.state.cfg or (), self.acknowledged or {}
        reached = [self.last or 0 if node == self.node else acknowledged.get(node, 0) for node in cfg]
        return majority_value(reached) if cfg else 0

    def update(self, event: TraceEvent) -> None:
        """Apply `event` to this replica."""
        kind = event.ev
        if kind == "recv":
            message = event.msg
            acknowledged = self.acknowledged
            if acknowledged is not None and message.get("ok") and message["type"] in ACKNOWLEDGEMENTS:
                sender, index = message["from"], message.get("idx", 0)
                if message.get("term") == event.state.term and index > acknowledged.get(sender, 0):
                    acknowledged[sender] = index
        elif kind == "send":
            message = event.msg
            if message.get("ok") and message["type"] in ACKNOWLEDGEMENTS:
                self.acknowledges = max(self.acknowledges, (message["term"], message.get("idx", 0)))
        elif kind == "become_leader":
            self.acknowledged = {}
        elif kind == "append":
            self._append(event)
        elif kind == "truncate":
            self._truncate(event.x.get("to", (event.state.last or (0, 0))[0]))
        elif kind == "persist":
            what = event.x.get("what")
            if what == "meta":
                self.meta = (event.x.get("term", event.state.term), event.x.get("vote", event.state.vote))
            elif what == "log":  # perhaps only what was written before the cut
                reached = (event.state.dur or event.state.last or (0, 0))[0]
                for index in [index for index in self.overwritten if index <= reached]:
                    del self.overwritten[index]
        elif kind == "recover":
            self._recover(event.state)
        elif kind == "snapshot_installed" or _reaches_further(event.state, self.state):
            self._install(event.state)
        self.state = event.state
        if event.state.last is not None:
            self.last = event.state.last[0]

    def _append(self, event: TraceEvent) -> None:
        entries = event.entries()
        if not entries:
            return
        end = entries[-1].index if event.state.last is None else event.state.last[0]
        if self.last is not None and self.last > end:  # truncated before, without an event
            self._truncate(entries[0].index - 1)
        for entry in entries:
            self.log[entry.index] = entry
        self.last = end

    def _truncate(self, to: int) -> None:
        end = to if self.last is None else self.last
        gone = {index: self.log.remove(index) for index in range(to + 1, end + 1)}
        self.overwritten = gone | self.overwritten
        self.removed = tuple(entry for entry in gone.values() if entry is not None)
        self.last = to

    def _recover(self, state: NodeState) -> None:
        self.meta = (state.term, state.vote)
        self.acknowledged = None
        last = state.last
        if last is None:
            self.log.clear()
            self.last = None
            return
        held = self.log.get(last[0])
        if held is None or held.term != last[1]:
            for index, entry in self.overwritten.items():
                self.log.remove(index)
                if entry is not None and index <= last[0]:
                    self.log[index] = entry
        held = self.log.get(last[0])
        if held is not None and held.term != last[1]:
            self.log.clear()
        # If the last entry is unknown, lines are missing, and only the committed entries are certain.
        sure = last[0] if held is not None else self.state.commit or 0
        for index in [index for index in self.log if index > sure]:
            self.log.remove(index)
        self.overwritten.clear()
        self.removed = ()
        self.last = last[0]

    def _install(self, state: NodeState) -> None:
        base = state.base or (0, 0)
        last = state.last or base
        if not _unwritten(self.state):
            self.replaced = (self.state.dur or (0, 0))[0]
        self.removed = ()
        for index in [index for index in self.log if index <= base[0] or index > last[0]]:
            self.log.remove(index)
        self.last = last[0]


@dataclass(slots=True)
class Remembered:
    """An event that an invariant may have to report later. Old ones keep only their node, position and time."""

    node: str
    inc: int
    lc: int
    ev: str
    mono: int
    event: TraceEvent | None

    def to_json(self) -> dict[str, Any]:
        """Return the remaining data of the event as one object of the trace file."""
        if self.event is not None:
            return self.event.to_json()
        return {"node": self.node, "inc": self.inc, "lc": self.lc, "mono": self.mono, "ev": self.ev}


@dataclass(slots=True)
class Commitment:
    """A committed index: the entry, the lowest term in which a node reported it committed, and the first report."""

    entry: Entry
    term: int
    event: Remembered


@dataclass(slots=True)
class TracedCluster:
    """All replicas, and the committed log on which they must agree."""

    kinds: dict[str, set[EventKind]] | None = None
    """The kinds of events in each node's trace (`TraceContents.kinds`); None: the traces are complete."""
    events: int = 0
    """How many events have been checked, in causal order."""
    replicas: dict[str, Replica] = field(default_factory=dict[str, Replica])
    committed: dict[int, Commitment] = field(default_factory=dict[int, Commitment])
    highest_committed: int = 0
    _remembered: deque[Remembered] = field(default_factory=deque[Remembered])
    """The latest ones, which still have all their data."""
    _entries: dict[Entry, Entry] = field(default_factory=dict[Entry, Entry])
    """The latest entries, each as one object that all replicas share."""

    def remember(self, event: TraceEvent) -> Remembered:
        """Return a small record of `event`, for invariants that keep one for every log entry."""
        latest = self._remembered
        if latest and latest[-1].event is event:
            return latest[-1]
        if len(latest) == WHOLE:
            latest.popleft().event = None
        latest.append(Remembered(intern(event.node), event.inc, event.lc, intern(event.ev), event.mono, event))
        return latest[-1]

    def share_entries(self, event: TraceEvent) -> None:
        """Replace the entries of `event` by the equal objects in other nodes' logs, to save memory."""
        if len(self._entries) > WHOLE:
            self._entries.clear()
        event.parsed = [self._entries.setdefault(entry, entry) for entry in event.entries()]

    def replica(self, node: str) -> Replica:
        """Return the replica of `node`, a new empty one at its first event."""
        known = self.replicas.get(node)
        if known is None:
            known = self.replicas[node] = Replica(node, None if self.kinds is None else self.kinds.get(node, set()))
        return known

    def forget(self, node: str) -> Replica:
        """Replace the replica of `node` by an empty one and return it."""
        self.replicas.pop(node, None)
        return self.replica(node)

    def newly_committed(self, event: TraceEvent, replica: Replica) -> range:
        """Return the indices that `event` reports committed and the node had not reported before."""
        commit = event.state.commit or 0
        before = 0 if event.ev == "recover" else replica.state.commit or 0
        base = (event.state.base or (0, 0))[0]
        return range(max(before, base) + 1, commit + 1)

    def note_commit(self, event: TraceEvent, replica: Replica) -> None:
        """Record the entries that `event` reports committed; the first report of an index is kept."""
        for index in self.newly_committed(event, replica):
            known = self.committed.get(index)
            if known is not None:
                known.term = min(known.term, event.state.term)
                continue
            entry = replica.log.get(index)
            if entry is not None:
                self.committed[index] = Commitment(entry, event.state.term, self.remember(event))
                self.highest_committed = max(self.highest_committed, index)


def _reaches_further(state: NodeState, before: NodeState) -> bool:
    """Return whether a snapshot came from another node without an event: it holds more than was committed here."""
    return (
        state.base is not before.base
        and state.base is not None
        and before.commit is not None
        and state.base[0] > before.commit
    )


def _unwritten(state: NodeState) -> bool:
    """Return whether the log was replaced by a snapshot that is not yet on disk."""
    return state.base is not None and state.dur is not None and state.dur[0] < state.base[0]


def changed_state(event: TraceEvent, before: str | None, after: str | None) -> bool | None:
    """Return whether an entry of an `apply` event changed the state machine; None if the trace does not show it.

    The event may say so itself; otherwise the state hashes before and after the entry decide.
    """
    effect = event.x.get("effect")
    if effect is not None:
        return bool(effect)
    return before != after if before and after else None


def same(one: Entry, other: Entry) -> bool:
    """Return whether both are the same entry, as far as the traces show."""
    return one.term == other.term and (one.digest is None or other.digest is None or one.digest == other.digest)
