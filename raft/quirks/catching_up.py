"""Quirks of clusters in which a new or lagging node needs time until it counts."""

from __future__ import annotations

from typing import Any

from ..core import Core
from ..events import Effects, Event
from ..log import CONFIGURATION, Entry
from ..messages import AppendEntries
from ..server import LEADER, MS
from . import quirk


@quirk(
    "members.stabilization",
    "a node that is added as a voter stays a learner; the leader promotes it after 10 s of good health",
    slowdown=5,
)
class Stabilization(Core):
    """After the server stabilization of Consul's and OpenBao's autopilot. A new leader starts the wait again."""

    STABLE_NS = 10_000 * MS
    LAST_CONTACT_NS = 200 * MS

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.healthy_since_ns: dict[str, int] = {}

    def start_leading(self) -> None:
        super().start_leading()
        self.healthy_since_ns = {}

    def change(self, rid: str, action: str, node: str) -> None:
        is_joining = action == "add_voter" and node in self.configuration.learners
        if is_joining and not (self.why_not_append() or self.why_not_change() or self.why_not_this(action, node)):
            self.answer_now(rid, "ok")
        else:
            super().change(rid, action, node)

    def step(self, event: Event, now_ns: int) -> Effects:
        effects = super().step(event, now_ns)
        if self.role == LEADER and effects.stop is None:
            self.promote_stable_learner()
        return effects

    def promote_stable_learner(self) -> None:
        self.healthy_since_ns = {
            name: self.healthy_since_ns.get(name, self.now_ns)
            for name in self.configuration.learners
            if self.is_healthy(name)
        }
        stable = [name for name, since_ns in self.healthy_since_ns.items() if self.now_ns - since_ns >= self.STABLE_NS]
        ready = [name for name in stable if self.has_caught_up(name)]
        if ready and not (self.why_not_append() or self.why_not_change()):
            promoted = self.changed("add_voter", ready[0])
            self.append_to_log([Entry(self.log.last_index + 1, self.term, CONFIGURATION, promoted.to_json())])

    def is_healthy(self, name: str) -> bool:
        progress = self.progress.get(name)
        return progress is not None and self.now_ns - progress.heard_ns <= self.LAST_CONTACT_NS


@quirk(
    "snapshots.throttled",
    "the log is short, and a snapshot needs 8 s to reach a follower; until then the follower gets only heartbeats",
    settings={"snapshot_every": 100},
    slowdown=8,
    min_nodes=3,
)
class ThrottledSnapshots(Core):
    """After CockroachDB's `kv.snapshot_rebalance.max_rate`: 256 MiB of data at 32 MiB/s.

    If the majority needs that follower, the cluster has a leader but commits nothing until the snapshot arrives.
    """

    TRANSFER_NS = 8_000 * MS
    TRAILING_ENTRIES = 50
    """A real leader keeps some entries behind its snapshot. So a follower that lacks only these does not wait."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.arrivals_ns: dict[str, int] = {}
        """By follower: when its snapshot arrives."""

    def start_leading(self) -> None:
        super().start_leading()
        self.arrivals_ns = {}

    def is_in_transit(self, peer: str) -> bool:
        """Return whether `peer` must still wait for a snapshot. The transfer starts again if `peer` falls silent."""
        progress = self.progress[peer]
        if progress.next_index + self.TRAILING_ENTRIES > self.log.base.index:
            self.arrivals_ns.pop(peer, None)
            return False
        is_silent = self.now_ns - progress.heard_ns > 2 * self.settings.election_timeout_ms[1] * MS
        if is_silent or peer not in self.arrivals_ns:
            self.arrivals_ns[peer] = self.now_ns + self.TRANSFER_NS
        return self.now_ns < self.arrivals_ns[peer]

    def replicate(self, peer: str) -> None:
        if not self.is_in_transit(peer):
            super().replicate(peer)

    def send_snapshot(self, peer: str) -> None:
        if not self.is_in_transit(peer):
            super().send_snapshot(peer)
            return
        index, term = self.log.base
        self.send(AppendEntries(*self.header(peer), index, term, (), self.commit_index, self.read_round))
