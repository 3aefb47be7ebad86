"""Plays scripts across whatever faults a run records: prepare a batch, ask the fault's targets, finish, repeat."""

from __future__ import annotations

import heapq
import itertools
import threading
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial
from random import Random

from capsize.checker.cases.events import STILL_STALE_NS, can_cause, stale_node
from capsize.checker.cases.script import STALE, Event
from capsize.cluster.client import in_background
from capsize.history.clock import Clock
from capsize.history.cluster.timeline import RecordedFault
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
from capsize.run.clients.routing import Routing
from capsize.run.clients.sender import Sender
from capsize.run.scripts.player import Play
from capsize.run.scripts.prepared import Prepared, newest_first
from capsize.waiter import IDLE

POLL_S = 0.02
QUIET_NS, MAX_AGE_NS = 8 * 10**9, 25 * 10**9
"""A batch is finished after `QUIET_NS` without a fault, or after `MAX_AGE_NS` if its fault's nodes do not serve."""
RETURN_NS = 3 * 10**9
"""A node that was killed gets this time to accept connections again."""
STRIKERS, STRIKE_NS = 2, 300_000_000
"""When a fault begins, `STRIKERS` clients send commands for `STRIKE_NS`. Each stops at its first missing answer."""

Deal = Callable[[], Sequence[Prepared]]


def avoid_held_nodes(routing: Routing, recorder: Recorder) -> None:
    """Keep ordinary requests away from the nodes that a fault holds now: they would hang there."""
    with recorder.live.timeline() as timeline:
        active = [each for each in timeline.faults.values() if each.over_ns is None and "inject" in each.last]
        held = [each for each in active if each.facts.state is not None and "heal" not in each.last]
        routing.avoided = {node for each in held for node in each.targets}


@dataclass(eq=False)
class _Batch:
    event: Event
    since_ns: int
    unbegun: int
    """The number of setups that have not begun."""
    objects: list[Prepared] = field(default_factory=list[Prepared])
    fault: RecordedFault | None = None
    hit: Collection[str] = ()
    is_finished: bool = False


class FaultLoop:
    """`deals` return new objects for each event. `sender` asks the targets of faults."""

    def __init__(
        self, deals: Mapping[Event, Deal], sender: Sender, recorder: Recorder, clock: Clock, rng: Random
    ) -> None:
        self._deals, self._sender, self._recorder, self._clock, self._rng = deals, sender, recorder, clock, rng
        self._waiter = sender.waiter
        self._batches: list[_Batch] = []
        self._plays: list[tuple[float, int, Play]] = []
        """A heap, by the time at which each wants to continue."""
        self._numbers = itertools.count()
        self._asking: list[Future[None]] = []
        self._turns = {is_query: threading.Lock() for is_query in (False, True)}
        """Commands may hang at a node that is cut off, so its queries take turns of their own."""

    def run(self) -> None:
        """Return when the sender's waiter is cancelled."""
        while not self._waiter.is_cancelled:
            avoid_held_nodes(self._sender.routing, self._recorder)
            with self._recorder.live.timeline() as timeline:
                faults, leader = list(timeline.faults.values()), timeline.leader.node
            for batch in list(self._batches):
                if batch.fault is None and batch.objects:
                    self._meet(batch, faults)
                self._finish_if_due(batch, leader)
            busy = {batch.event for batch in self._batches if batch.fault is None or batch.fault.over_ns is None}
            for event in self._deals:
                if event not in busy:
                    self._prepare(event)
            if not self._plays or self._plays[0][0] > self._waiter.now_s():
                self._waiter.sleep(POLL_S, IDLE)
            elif (at_s := next(play := heapq.heappop(self._plays)[-1], None)) is not None:
                self._add(play, at_s)
        for each in self._asking:
            each.result()

    def _add(self, play: Play, at_s: float = 0.0) -> None:
        heapq.heappush(self._plays, (at_s, next(self._numbers), play))

    def _prepare(self, event: Event) -> None:
        def set_up(each: Prepared) -> Play:
            batch.unbegun -= 1
            if batch.fault is None and not batch.is_finished and (yield from each.set_up()):
                batch.objects.append(each)

        objects, now_s = self._deals[event](), self._waiter.now_s()
        self._batches.append(batch := _Batch(event, self._clock.now_ns(), len(objects)))
        for number, each in enumerate(objects):
            self._add(set_up(each), now_s + number / 1000)  # so the events take turns

    def _meet(self, batch: _Batch, faults: Sequence[RecordedFault]) -> None:
        """Give a batch to the first fault that suits its event, if there is one."""
        nodes = self._sender.routing.nodes
        for fault in faults:
            is_new, is_active = fault.start_ns >= batch.since_ns, fault.over_ns is None
            if not (is_new or is_active) or fault.facts.skips_time or not can_cause(fault.facts, batch.event):
                continue
            if batch.event in STALE:
                event, node = stale_node(fault) or (None, "")
                if is_active and event is batch.event and node in nodes and not batch.unbegun:
                    batch.fault, batch.hit = fault, [node]
                    self._change_and_ask(batch.objects, fault, node)
            elif batch.event is Event.LOST_ANSWER:
                if is_new and is_active and (targets := [node for node in fault.targets if node in nodes]):
                    batch.fault, batch.hit = fault, nodes
                    leader = fault.detail("intend").get("leader")
                    node = str(leader) if leader in targets else targets[0]
                    for first in range(STRIKERS):
                        self._beside(partial(self._strike, batch.objects[first::STRIKERS], node))
            elif is_new and fault.landed:
                batch.fault, batch.hit = fault, nodes if batch.event is Event.LEADER_CHANGE else fault.targets
            if batch.fault is not None:
                return

    def _finish_if_due(self, batch: _Batch, leader: str | None) -> None:
        """Finish the scripts of a batch if it is time for that.

        A follower may forward requests to the leader. So the objects whose changes a stale node has missed are queried
        again when that node leads.
        """
        age_ns = self._clock.now_ns() - batch.since_ns
        if batch.fault is None:
            expired = sum(each.has_expired() for each in batch.objects)
            is_due = is_last = age_ns > QUIET_NS or (not batch.unbegun and 2 * expired > len(batch.objects))
        else:
            serving = set(self._sender.routing.serving(is_query=batch.event in STALE)).intersection(batch.hit)
            is_back = batch.fault.over_ns is not None and bool(serving)
            is_last = age_ns > MAX_AGE_NS or (is_back and (batch.event not in STALE or leader in batch.hit))
            is_due = is_last or (is_back and not batch.is_finished)
        if is_due:
            batch.is_finished = True
            for each in newest_first(batch.objects, self._rng):
                self._add(each.finish(batch.hit))
        if is_last:
            self._batches.remove(batch)

    def _change_and_ask(self, objects: Sequence[Prepared], fault: RecordedFault, node: str) -> None:
        for each in sorted(objects, key=lambda each: each.has_expired()):
            if self._is_over(fault, 0):
                return
            for op in each.change_without(node):
                self._beside(partial(self._ask, op, fault, node))

    def _ask(self, op: Invocation, fault: RecordedFault, node: str) -> None:
        workload, is_down = self._sender.workload, fault.facts.state == "down"
        with self._turns[op.f in workload.reads]:
            while not self._is_over(fault, RETURN_NS if is_down else STILL_STALE_NS):
                if not is_down or fault.time_ns("heal") is not None:
                    if self._sender.send_to(op, node).was_sent:
                        return
                    op = workload.recordable_repetition(op) or op
                self._waiter.sleep(5 * POLL_S, IDLE)

    def _strike(self, objects: Sequence[Prepared], node: str) -> None:
        """Send the objects' actions to `node`, until the time is over or a command does not succeed.

        A definite failure also stops the sending, because a server may wrongly claim that the command had no effect.
        """
        end_ns = self._clock.now_ns() + STRIKE_NS
        for each in objects:
            if self._clock.now_ns() > end_ns:
                return
            if (op := each.action()) is not None and self._sender.send_to(op, node).outcome != "ok":
                return

    def _beside(self, task: Callable[[], None]) -> None:
        for done in [each for each in self._asking if each.done()]:
            self._asking.remove(done)
            done.result()
        self._asking.append(in_background("scripts", task))

    def _is_over(self, fault: RecordedFault, since_ns: int) -> bool:
        with self._recorder.live.timeline():  # brings the fault up to date
            over_ns = fault.over_ns
        return self._waiter.is_cancelled or (over_ns is not None and self._clock.now_ns() > over_ns + since_ns)
