"""The simulated machines: an event queue in virtual time (µs), nodes with their disks, and the network between them.

A core answers each event with a list of effects: write, sync, send, reply. The world executes them one by one, so a
node can crash between any two. The world knows neither clients nor the nemesis; it calls its `hooks`.
"""

import heapq
import random
from collections.abc import Callable, Generator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import Any, NoReturn

from capsize.analysis.simulation.facts import BrokenRule, Crash
from capsize.errors import AdapterError
from capsize.simulator.checks.message_flood import CHECK_INTERVAL_US, Traffic
from capsize.simulator.checks.violations import Cause, Violated, parse_violation
from capsize.simulator.drivers.core import MAX_NODES, About, Answer, Event
from capsize.simulator.drivers.tracing import in_true_time
from capsize.simulator.members import MEMBERS_CHANGED, Configuration, parse_configuration
from capsize.simulator.network import Network
from capsize.simulator.node import RARE_WRITE, SimulatedNode, write_kind
from capsize.simulator.recorder import Recorder
from capsize.simulator.settings import Settings

TICK_DELAY_US = 4_000
"""A tick comes this much later than requested: often another event wakes the node first, which saves the tick."""
REBOOT_US = 500_000
"""How long a node is down after its core stopped itself."""
DISK_ERROR_US = 20_000
"""How long a disk tries before it reports an error."""
STOPPED_RATE = 1e-9
"""The speed of a clock that stands still. With 0, no time could be computed for its next tick."""
FAILPOINT_BEFORE = {"write": "before_append", "send": "before_send", "reply": "before_reply"}

Events = Generator[Event, Answer]
"""Yields events for cores, and is sent their answers."""
Wait = tuple[int, Callable[[], bool] | None]
"""Until when the world shall run, and a condition that ends the wait earlier."""
Steps = Generator[Wait]
"""A part of a run: it acts on the world, and waits with `yield from world.until(…)`. `World.play` executes it."""
PendingSync = tuple[SimulatedNode, int, int, int, int, Any, bool]
"""See `World._complete_sync`. A plain tuple, because runs create many."""


@dataclass(frozen=True, slots=True)
class Hooks:
    """What the world calls when something happens in it. By default, nothing."""

    failpoint: Callable[[SimulatedNode, str | None, str], bool] = lambda node, name, kind: False
    """An armed node reaches a failpoint, perhaps with a `write_kind`. Returns whether the node died there."""
    reply: Callable[[SimulatedNode, Sequence[Any]], None] = lambda node, step: None
    preempted: Callable[[SimulatedNode, Sequence[Any]], None] = lambda node, step: None
    rare: Callable[[SimulatedNode, Sequence[Any]], None] = lambda node, step: None
    requested: Callable[[SimulatedNode, str, str], None] | None = None
    """A request with this id and type reaches a node."""
    voted: Callable[[SimulatedNode, int, int], None] = lambda node, voter, candidate: None
    logged: Callable[[SimulatedNode, Sequence[Any]], None] = lambda node, step: None
    committed: Callable[[SimulatedNode, Sequence[Configuration]], None] = lambda leader, configurations: None
    """A node that still leads its term has a higher commit index. It had these configurations meanwhile."""
    restored: Callable[[SimulatedNode], None] = lambda node: None
    role_changed: Callable[[SimulatedNode, str | None], None] = lambda node, old_role: None
    """A node has a new role or term."""
    leader_replaced: Callable[[SimulatedNode, SimulatedNode], None] = lambda old, new: None
    writes_lost: Callable[[SimulatedNode, str], None] = lambda node, cause: None
    booted: Callable[[SimulatedNode], None] = lambda node: None
    stopped: Callable[[SimulatedNode], None] = lambda node: None


def _raise_in(steps: Steps, error: Exception) -> Wait | None:
    """Raise an error where `steps` wait; return their next wait, or None if they end."""
    try:
        return steps.throw(error)
    except StopIteration:
        return None


class World:
    """The nodes of one run, and everything that is due to happen to them."""

    def __init__(self, settings: Settings, about: About, *, handle: int = 0, record: bool = False) -> None:
        """`handle` is added to the node numbers in events, so that one driver can host many runs."""
        self.settings, self.about, self._handle = settings, about, handle
        self.now = 0
        self.events_answered = 0
        self.nodes = {
            number: SimulatedNode.new(number, handle, settings.seed) for number in range(1, settings.nodes + 1)
        }
        self.in_service = list(self.nodes.values())
        """The nodes that are not retired."""
        self.network = Network(
            settings.seed, settings.network_ms, echoes=settings.echoes, fixed=settings.disturbed, record=record
        )
        self.traffic = Traffic(settings.load.rate)
        self.recorder = Recorder(about, detailed=record)
        self.crashes: list[Crash] = []
        self.violation: BrokenRule | None = None
        """A rule that a core broke; `until` has raised Violated then."""
        self.clocks_stopped = False
        self.hooks = Hooks()
        self.route: Callable[[int, int, Any, str], None] = self._send_to_address if settings.addresses else self.send
        """Takes each message that a core sends. Scripts replace it, to drop messages or hold them back."""
        self._queue: list[tuple[int, int, Callable[[Any], Any], Any]] = []
        self._sequence = 0
        """Orders the actions that are due at the same time."""
        self._in_flight: dict[int, list[Any]] = {}
        """By `arrival time * MAX_NODES + receiver`, a batch of messages: sender, data, sender, data …"""
        self._batch_us = max(1, int(settings.together_ms * 1000))
        self._last_leader: SimulatedNode | None = None
        self._answering: SimulatedNode
        """The node whose core answers the event that `play` yields."""

    # -- time --------------------------------------------------------------------------------------------------------
    def after(self, delay_us: int, action: Callable[[Any], Any], argument: Any = None) -> None:
        """Call `action(argument)` later. It returns an event for a core, or None."""
        self._sequence += 1
        heapq.heappush(self._queue, (self.now + delay_us, self._sequence, action, argument))

    def call_later(self, delay_s: float, action: Callable[[], object]) -> None:
        """Call `action` later, and ignore its result."""

        def call(_: object) -> None:
            action()

        self.after(int(delay_s * 1_000_000), call)

    def set_clocks(self, *, stopped: bool) -> None:
        """Stop the clocks of all nodes, so that no timer fires, or let them run again. Messages and disks go on."""
        self.clocks_stopped = stopped
        for node in self.nodes.values():
            node.run_at(STOPPED_RATE if stopped else 1.0, self.now)
            if node.ticking and not stopped:
                self.queue_tick(node)

    def until(self, end_us: int, done: Callable[[], bool] | None = None) -> Steps:
        """Run until this time, or until `done` returns True. Raises what happens meanwhile, such as Flood."""
        yield end_us, done

    def play(self, steps: Steps) -> Events:
        """Execute `steps`, and yield the events that happen while they wait.

        Steps call each other many levels deep. If they yielded the events, each event would pass through every level.
        """
        queue, pop, handle_answer = self._queue, heapq.heappop, self._handle_answer
        wait = next(steps, None)
        while wait is not None:
            end_us, done = wait
            try:
                while queue and queue[0][0] <= end_us:
                    if done is not None and done():
                        break
                    self.now, _, action, argument = pop(queue)
                    event = action(argument)
                    while event is not None:
                        self.events_answered += 1
                        node = self._answering
                        event = handle_answer(node, (yield event))
                else:
                    self.now = end_us
            except Exception as error:  # the step that waits may catch it
                wait = _raise_in(steps, error)
            else:
                wait = next(steps, None)

    # -- nodes -------------------------------------------------------------------------------------------------------
    def node(self, name: str) -> SimulatedNode:
        """Return the node with a name such as "n2"."""
        return self.nodes[int(name[1:])]

    def leader(self) -> SimulatedNode | None:
        """Return the running leader with the highest term."""
        leaders = [node for node in self.nodes.values() if node.up and node.state.role == "L"]
        return max(leaders, key=lambda node: node.state.term, default=None)

    def leader_name(self) -> str | None:
        """Return the name of the running leader with the highest term."""
        leader = self.leader()
        return None if leader is None else leader.name

    def start(self, node: SimulatedNode) -> None:
        """Queue the boot of a node. It has no effect on a node that runs by then."""
        self.after(0, self._boot, node)

    def _boot(self, node: SimulatedNode) -> Event | None:
        if node.up or node.gone or node.held_down:
            return None
        node.start()
        self.hooks.booted(node)
        voters = self.settings.initial_voters
        config: dict[str, Any] = {
            "name": node.number,
            "members": [number for number in self.nodes if number <= voters] if node.number <= voters else [],
            "seed": random.Random(f"{self.settings.seed} {node.number} {node.incarnation}").getrandbits(32),
            "disk": dict(node.disk.data),
            "settings": self.settings.core_at(node.number, node.incarnation),
        }
        if self.settings.addresses:
            first = {str(number): number + MAX_NODES for number in config["members"]}
            config["addresses"] = first | {str(node.number): node.address}
        return self.offer(node, ("boot", config))

    def add_node(self) -> SimulatedNode:
        """Start a node with an unused number and an empty disk."""
        number = len(self.nodes) + 1
        node = self.nodes[number] = SimulatedNode.new(number, self._handle, self.settings.seed)
        self.in_service.append(node)
        self.start(node)
        return node

    def retire(self, node: SimulatedNode) -> None:
        """Shut a removed node down for good."""
        if not node.gone:
            node.gone = True
            self.in_service.remove(node)
            self.stop(node)

    def reinstate(self, node: SimulatedNode) -> None:
        """Start a node again that was lost or retired."""
        node.gone = False
        if node not in self.in_service:
            self.in_service.append(node)
        self.start(node)

    def stop(self, node: SimulatedNode, *, power: bool = False, reordered: bool = False) -> None:
        """End a node's process. If the `power` fails, too, some unsynced writes are lost."""
        if not node.up:
            return
        if power or node.disk.broken:
            node.disk.lose(reordered=reordered)
        else:
            node.disk.end()
        if node.disk.lost:
            self.recorder.record_lost_writes(node, self.now)
            self.hooks.writes_lost(node, "end")
        self.recorder.flush_applied(node, self.now)
        node.end()
        self.hooks.stopped(node)

    def resume(self, node: SimulatedNode) -> None:
        """Let a paused node continue with the syncs and events that waited."""
        node.paused = False
        self.resume_syncs(node)
        self.after(0, self._next_event, node)

    # -- events for cores --------------------------------------------------------------------------------------------
    def offer(self, node: SimulatedNode, event: tuple[Any, ...]) -> Event | None:
        """Return an event for a core now, or queue it until the node is free."""
        if node.busy or node.paused:
            node.queue.append(event)
            return None
        kind = event[0]
        if kind == "failed":  # this also covers what the core wrote before it knew
            node.disk.lose(reordered=False)
            node.disk.broken = False
        node.busy, self._answering = True, node
        node.ticked = kind == "tick"
        node.for_client = kind == "request" or (kind == "synced" and event[1] in node.client_syncs)
        return (node.id, node.clock(self.now) if node.skewed else self.now) + event  # noqa: RUF005 (`*` builds a list)

    def request(self, node: SimulatedNode, id: str, f: str, key: str, value: Any) -> Event | None:
        """Offer a request to a running node."""
        if self.hooks.requested is not None:
            self.hooks.requested(node, id, f)
        return self.offer(node, ("request", id, f, key, value))

    def _next_event(self, node: SimulatedNode) -> Event | None:
        """Return the event that waits for a node, if the node is free."""
        if node.busy or node.paused or not node.up:
            return None
        if node.inbox:
            batch, node.inbox = node.inbox, []
            return self._deliver(node, batch)
        return self.offer(node, node.queue.popleft()) if node.queue else None

    def queue_tick(self, node: SimulatedNode) -> None:
        """Queue a tick for the time at which the node wants to wake, by its own clock."""
        node.ticking, node.tick_for = True, node.wake
        left_us = node.when(node.wake, self.now) - self.now if node.skewed else int(node.wake - self.now)
        delay_us = left_us + TICK_DELAY_US if left_us > 0 else TICK_DELAY_US
        self.after(delay_us, self._tick, (node, node.incarnation, node.wake))

    def _tick(self, timer: tuple[SimulatedNode, int, int]) -> Event | None:
        node, incarnation, wake = timer
        if node.incarnation != incarnation or not node.up or node.tick_for != wake:
            return None
        node.ticking = False
        if node.busy or node.paused:  # any waiting event also tells the core the time
            if not node.inbox and not node.queue:
                node.queue.append(("tick",))
            return None
        if (node.clock(self.now) if node.skewed else self.now) < node.wake:
            self.queue_tick(node)
            return None
        return self.offer(node, ("tick",))

    # -- effects of cores --------------------------------------------------------------------------------------------
    def _handle_answer(self, node: SimulatedNode, answer: Answer) -> Event | None:
        """Execute a core's answer; return the node's next event if one waits."""
        if "facts" in answer:
            self.recorder.trace += in_true_time(answer["facts"], self.now * 1000) if node.skewed else answer["facts"]
        if "died" in answer or "stopped" in answer:
            if "died" in answer and not node.disk.damaged:
                self.crashes.append(Crash(node.name, self.now, str(answer["died"])))
            self.stop(node)
            self.after(REBOOT_US, self._boot, node)
            return None
        if not node.traced:
            self.recorder.record_boot(node, self.now, answer)
        wake = answer.get("wake")
        if wake is not None:
            node.wake = wake
            if not node.ticking or wake < node.tick_for - TICK_DELAY_US:
                self.queue_tick(node)
        node.answer, node.steps_done, node.answered_us = answer, 0, self.now
        return self._execute(node, 0) if answer.get("do") else self._finish(node)

    def _execute(self, node: SimulatedNode, position: int) -> Event | None:
        """Execute a node's effects from `position` to the next blocking sync. At the end, return its next event."""
        steps, route = node.answer["do"], self.route
        for step in steps[position:] if position else steps:
            position += 1
            effect = step[0]
            if node.armed and self.hooks.failpoint(node, FAILPOINT_BEFORE.get(effect), ""):
                return None
            if effect == "send":
                route(node.number, step[1], step[2], step[3])
            elif effect == "applied":
                self.recorder.record_applied(node, self.now, step[1], step[2], str(step[3]))
            elif effect == "write":
                node.disk.write(step[1])
                if node.armed and self._dies_after_write(node, step[1]):
                    return None
            elif effect == "sync":
                disk, token = node.disk, step[1] if len(step) > 1 else None
                if ordered := len(step) > 2:
                    disk.order(step[2])
                sync = node, node.incarnation, disk.written, disk.losses, position, token, ordered
                self.after(disk.delay_us(self.now, self.settings.disk_ms), self._complete_sync, sync)
                if token is None:
                    node.steps_done = position
                    return None
                if node.for_client:
                    node.client_syncs.add(token)
            elif effect == "logged":
                self.hooks.logged(node, step)
            elif effect == "order":
                node.disk.order(step[1])
            elif effect == "reach":
                if node.armed and self.hooks.failpoint(node, step[1], ""):
                    return None
            elif effect == "reply":
                self.hooks.reply(node, step)
            elif effect == "preempted":
                self.hooks.preempted(node, step)
            elif effect == "restored":
                self.recorder.record_snapshot(node, self.now, step[1], step[2])
                self.hooks.restored(node)
            elif effect == "rare":
                self.hooks.rare(node, step)
            elif effect == "members":
                if self._dies_with_members(node, step):
                    return None
            elif effect == "vote":
                self.recorder.record_vote(node, self.now, step)
                self.hooks.voted(node, step[2], step[3])
            elif effect == "violation":
                self.violate(node, *parse_violation(step, node.name, self.now))
            else:
                raise AdapterError(
                    f"the core's answer has the unknown step {step!r:.200}; see docs/reference/driver-protocol.md"
                )
        return self._finish(node)

    def violate(self, node: SimulatedNode, rule: BrokenRule, causes: Sequence[Cause] = ()) -> NoReturn:
        """End the run, because a node broke a rule. Raises Violated."""
        if self.recorder.records_messages:
            rule = replace(rule, messages=[self.recorder.message_id(cause, node.name) for cause in causes])
        self.violation = rule
        self.recorder.record_violation(node, self.now, rule.name)
        raise Violated

    def _dies_after_write(self, node: SimulatedNode, batch: Mapping[str, Any]) -> bool:
        failpoint = self.hooks.failpoint
        return failpoint(node, "after_append", "") or failpoint(node, RARE_WRITE, write_kind(batch))

    def _dies_with_members(self, node: SimulatedNode, step: Sequence[Any]) -> bool:
        old, node.configuration = node.configuration, parse_configuration(step)
        node.configurations.append(node.configuration)
        return old not in (None, node.configuration) and self.hooks.failpoint(node, MEMBERS_CHANGED, "")

    def _finish(self, node: SimulatedNode) -> Event | None:
        """Take over the state that a core reported, after its last effect; return the node's next event."""
        reported = node.answer.get("state")
        if reported is not None:
            node.reported = reported
            old_commit, node.commit = node.commit, reported.get("commit")
            node.last_applied = reported.get("applied", node.last_applied)
            if reported.get("role") != node.role or reported.get("term", node.state.term) != node.state.term:
                self._change_role(node, reported)
            elif node.role == "leader" and old_commit and node.commit and node.commit > old_commit:
                self.hooks.committed(node, node.configurations)
                del node.configurations[:-1]
        elif node.applied:
            node.commit = None  # it may have changed
        if node.applied and len(node.applied) >= self.recorder.apply_batch:
            self.recorder.flush_applied(node, self.now, node.commit)
        if node.unannounced:
            self.recorder.record_new_leader(node, self.now)
        node.busy = False
        return self._next_event(node) if node.inbox or node.queue else None

    def _change_role(self, node: SimulatedNode, reported: Mapping[str, Any]) -> None:
        old_role, network = node.role, self.network
        self.recorder.record_role(node, self.now, reported)
        del node.configurations[:-1]
        if node.role != old_role and network.echoes:
            for frm, data, delay in network.echo(node.number, self.now):
                self.post(frm, node.number, data, delay)
        if node.role == "leader":
            old, self._last_leader = self._last_leader, node
            if old is not None and old is not node:
                self.hooks.leader_replaced(old, node)
                if network.echoes:
                    for frm, data, delay in network.echo_replaced(old.number, self.now):
                        self.post(frm, old.number, data, delay)
        self.hooks.role_changed(node, old_role)

    # -- syncs -------------------------------------------------------------------------------------------------------
    def _complete_sync(self, sync: PendingSync) -> Event | None:
        """Complete a sync, unless the node died or its disk hangs or fails. A sync without a token blocks the node."""
        node, incarnation, written, losses, position, token, ordered = sync
        if node.incarnation != incarnation or not node.up:
            return None
        disk = node.disk
        if disk.frozen or (node.paused and token is None):
            disk.waiting.append(sync)
            return None
        if token is not None and (disk.losses > losses or disk.broken):
            return None  # it failed together with an earlier one
        if disk.failing or disk.losses > losses:
            self._fail_sync(node, token)
            return None
        disk.sync(written, everything=not ordered)
        if node.armed and self.hooks.failpoint(node, "after_fsync", ""):
            return None
        return self._execute(node, position) if token is None else self.offer(node, ("synced", token))

    def resume_syncs(self, node: SimulatedNode) -> None:
        """Complete the syncs that waited for a hanging disk or a paused node."""
        waiting, node.disk.waiting = node.disk.waiting, []
        for sync in waiting:
            self.after(0, self._complete_sync, sync)

    def _fail_sync(self, node: SimulatedNode, token: Any) -> None:
        """Lose the unsynced writes. Report the error if the core can handle it; otherwise restart the node."""
        if token is not None and "failed" in self.about.accepts:
            node.disk.lose(reordered=False)
            self.hooks.writes_lost(node, "failed sync")
            node.disk.broken = True
            self.after(DISK_ERROR_US, self._report_disk_error, (node, node.incarnation, token))
        else:
            self.stop(node, power=True)
            self.after(REBOOT_US, self._boot, node)

    def _report_disk_error(self, error: tuple[SimulatedNode, int, Any]) -> Event | None:
        node, incarnation, token = error
        return self.offer(node, ("failed", token)) if node.up and node.incarnation == incarnation else None

    # -- messages ----------------------------------------------------------------------------------------------------
    def send(self, frm: int, to: int, data: Any, kind: str) -> None:
        """Hand a message to the network, which may lose, delay or duplicate it."""
        network, now = self.network, self.now
        sent, link = self.traffic.sent, (frm, to, kind)
        count = sent[link] = sent.get(link, 0) + 1
        if count == self.traffic.usual:  # a flood that doubles itself would never reach the next periodic check
            self.call_later(0, self.traffic.check)
        delays: Sequence[int] = (network.delay(frm, to, now),) if network.quiet else network.delays(frm, to, kind, now)
        if self.recorder.records_messages:
            disturbed = len(delays) != 1 or delays[0] > 1000 * self.settings.network_ms[1]
            self.recorder.record_send(self.nodes[frm], now, to, data, kind, disturbed=disturbed)
        if network.echoes:
            network.remember(frm, to, kind, data, now, delays)
        for delay in delays:
            self.post(frm, to, data, delay)

    def _send_to_address(self, frm: int, to: int, data: Any, kind: str) -> None:
        """Send a message to a node's number or to its present address. One to another address is lost."""
        node = self.nodes.get(to % MAX_NODES)
        if node is not None and to in (node.number, node.address):
            self.send(frm, node.number, data, kind)

    def post(self, frm: int, to: int, data: Any, delay_us: int) -> None:
        """Let a message arrive, in one batch with others that reach the node at nearly the same time."""
        batch_us, in_flight = self._batch_us, self._in_flight
        at_us = (self.now + delay_us) // batch_us * batch_us + batch_us
        slot = at_us * MAX_NODES + to
        if self.recorder.records_messages:
            self.recorder.expect_arrival(frm, to, data, at_us)
        if slot in in_flight:
            in_flight[slot] += (frm, data)
        elif to in self.nodes:
            in_flight[slot] = [frm, data]
            self._sequence += 1
            heapq.heappush(self._queue, (at_us, self._sequence, self._arrive, slot))

    def _arrive(self, slot: int) -> Event | None:
        batch, node = self._in_flight.pop(slot), self.nodes[slot % MAX_NODES]
        if not node.up or not batch:
            return None
        if node.busy or node.paused:
            node.inbox += batch
            return None
        return self._deliver(node, batch)

    def _deliver(self, node: SimulatedNode, batch: list[Any]) -> Event:
        node.busy, node.ticked, self._answering = True, False, node
        if node.candidacy is not None:
            self.recorder.record_votes(node.candidacy, map(self.nodes.__getitem__, batch[::2]))
        if self.recorder.records_messages:
            self.recorder.record_arrivals(node, self.now, batch)
        return node.id, node.clock(self.now) if node.skewed else self.now, "message", *batch

    def drop_cut_messages(self) -> None:
        """Drop the messages that are in flight on links that are cut now."""
        for slot, batch in self._in_flight.items():
            messages = zip(batch[::2], batch[1::2], strict=True)
            kept = [(frm, data) for frm, data in messages if not self.network.is_cut(frm, slot % MAX_NODES)]
            batch[:] = chain.from_iterable(kept)

    def watch_traffic(self) -> None:
        """Check for floods of messages from now on; `until` raises Flood."""
        self.after(CHECK_INTERVAL_US, self._check_traffic)

    def _check_traffic(self, _: object) -> None:
        self.watch_traffic()
        self.traffic.check()
