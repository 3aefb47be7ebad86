"""Quirks of servers that do work for which no client has asked."""

from __future__ import annotations

from ..core import Core
from ..events import Effects, Event
from ..log import NOOP, Entry
from ..server import LEADER, MS
from ..trace import Tracer
from . import quirk


@quirk("log.idle_noops", "the leader appends a no-op every 500 ms, so the log of an idle cluster keeps growing")
class IdleNoops(Core):
    """After `metadata.max.idle.interval.ms` of Kafka's KRaft."""

    INTERVAL_NS = 500 * MS
    next_noop_ns = 0

    def start_leading(self) -> None:
        super().start_leading()
        self.next_noop_ns = self.now_ns + self.INTERVAL_NS

    def step(self, event: Event, now_ns: int) -> Effects:
        effects = super().step(event, now_ns)  # heartbeats cause enough steps, so this needs no timer
        is_due = self.role == LEADER and self.now_ns >= self.next_noop_ns
        if is_due and effects.stop is None and not self.why_not_append():
            self.next_noop_ns = self.now_ns + self.INTERVAL_NS
            self.append_to_log([Entry(self.log.last_index + 1, self.term, NOOP)])
        return effects


@quirk(
    "apply.defragments",
    "about twice a minute a node applies and reads nothing for 3 s; it still votes, replicates and commits",
    slowdown=5,
)
class Defragments(Core):
    """After etcd's online defragmentation (operations guide, "Maintenance"), which blocks one member's store.

    The real pause depends on the size of the database, and a real operator starts it far less often.
    """

    PAUSE_NS = 3_000 * MS
    BETWEEN_MS = (15_000, 45_000)
    defragment_ns = 0
    """When the current or the next pause begins."""
    deferred_index = 0

    def start(self, now_ns: int, tracer: Tracer | None = None) -> Effects:
        self.defragment_ns = now_ns + self.rng.randint(5_000, 30_000) * MS
        return super().start(now_ns, tracer)

    def is_defragmenting(self) -> bool:
        return self.now_ns >= self.defragment_ns

    def apply_to(self, index: int) -> None:
        if self.is_defragmenting():
            self.deferred_index = max(self.deferred_index, index)
        else:
            super().apply_to(index)

    def may_serve(self, index: int) -> bool:
        return not self.is_defragmenting() and super().may_serve(index)

    @property
    def deadline_ns(self) -> int:
        return min(super().deadline_ns, self.defragment_ns + self.PAUSE_NS)

    def apply_what_is_due(self) -> None:
        if self.now_ns >= self.defragment_ns + self.PAUSE_NS:
            self.defragment_ns = self.now_ns + self.rng.randint(*self.BETWEEN_MS) * MS
            self.apply_to(self.deferred_index)
            self.serve_reads()
        super().apply_what_is_due()
