"""Quirks of servers that take their time: to start, to elect a leader, or to try a peer again."""

from __future__ import annotations

from typing import Any

from ..core import Core
from ..events import Effects, Event, MessageReceived, Tick
from ..server import MS
from ..trace import Tracer
from . import quirk


class Starting(Core):
    """A server that listens at once, but ignores its peers for `start_ms`: it knows no leader, and cannot serve."""

    start_ms = 0
    ready_ns = 0

    def is_starting(self) -> bool:
        return self.now_ns < self.ready_ns

    def start(self, now_ns: int, tracer: Tracer | None = None) -> Effects:
        self.ready_ns = max(self.ready_ns, now_ns + self.start_ms * MS)
        return super().start(now_ns, tracer)

    def step(self, event: Event, now_ns: int) -> Effects:
        if isinstance(event, MessageReceived) and now_ns < self.ready_ns:
            event = Tick()
        return super().step(event, now_ns)

    def may_campaign(self) -> bool:
        return not self.is_starting() and super().may_campaign()


@quirk("start.slow", "after each start a node needs 15 s until it takes part; its role is 'starting'", slowdown=15)
class SlowStart(Starting):
    start_ms = 15_000

    def status(self) -> dict[str, Any]:
        status = super().status()
        if self.is_starting():
            status["role"] = "starting"
        return status


@quirk(
    "start.term_zero",
    "for 2 s after each start a node reports to be a follower in term 0 with an empty log",
    without=("traces",),
    real_only="the simulator does not poll",
)
class TermZero(Starting):
    start_ms = 2_000

    def status(self) -> dict[str, Any]:
        status = super().status()
        if self.is_starting():
            status.update(term=0, vote=None, commit_index=0, applied_index=0, last_index=0, base_index=0)
        return status


@quirk(
    "elections.slow",
    "a follower waits 8 to 12 s for its leader before it starts an election",
    settings={"election_timeout_ms": (8_000, 12_000), "heartbeat_ms": 500},
    slowdown=15,
)
class SlowElections(Core):
    """Only its settings differ."""


@quirk("backoff.growing", "a leader tries a silent follower again after twice the last wait, up to 120 s", slowdown=3)
class GrowingBackoff(Core):
    FIRST_WAIT_NS = 500 * MS
    MAX_WAIT_NS = 120_000 * MS

    def start_leading(self) -> None:
        super().start_leading()
        self.retries: dict[str, tuple[int, int]] = {}
        """By silent follower: the time of the last try, and the wait after it."""

    def send_append(self, peer: str, *, entries: bool) -> None:
        if self.now_ns - self.progress[peer].heard_ns < self.FIRST_WAIT_NS:
            self.retries.pop(peer, None)
        else:
            tried_ns, wait_ns = self.retries.get(peer, (0, 0))
            if self.now_ns < tried_ns + wait_ns:
                return
            self.retries[peer] = self.now_ns, min(max(2 * wait_ns, self.FIRST_WAIT_NS), self.MAX_WAIT_NS)
        super().send_append(peer, entries=entries)
