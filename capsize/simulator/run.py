"""One simulated run: a queue of timed actions, and nodes whose cores answer events.

    run = Run(Settings(seed=7), about)
    events = run.events()               yields an event, and is sent the core's answer
    …
    judge(run)

An answer is a script: write, sync, send, reply. The run carries it out in virtual time, and faults can strike between
any two steps; the rest never happens. Times are in µs.
"""

from __future__ import annotations

import heapq
import random
from bisect import bisect_right, insort
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any

from capsize.diagnosis.disagreement import Leadership, Loss, Reports
from capsize.diagnosis.elections import Candidacy
from capsize.errors import AdapterError
from capsize.history.columns import History
from capsize.nemesis.schedule import Schedule
from capsize.simulator.admin import ORDERS
from capsize.simulator.clients import Clients, Load
from capsize.simulator.drivers.core import About, Answer, Event
from capsize.simulator.drivers.tracing import in_true_time
from capsize.simulator.liveness import Liveness
from capsize.simulator.nemesis import RARE, SimulatedNemesis, kind_of
from capsize.simulator.network import Disturbance, Network
from capsize.simulator.node import SimulatedNode
from capsize.simulator.successes import AGAIN, AGAIN_US, Successes
from capsize.simulator.traffic import LOOK_US, Flood, Traffic
from capsize.trace.causality import SOME_APPLIED
from capsize.trace.events import NOTHING, NodeState, TraceEvent

MAX_NODES = 64
"""Nodes of one run have numbers below this; so `node // 64` is the run."""
TICK_LATE_US = 4_000
"""A tick may come so much later; often another event has brought the time before."""
REBOOT_US = 500_000
"""How long a node is down after its core stopped itself."""
RECOVERY_US = 30_000_000
"""How long a healed cluster may take until it serves."""
ERROR_US = 20_000
"""How long a disk tries before it reports an error."""
AFTERWARDS_US = 1_000_000
"""How long clients go on after everything was healed: they may find what the faults have destroyed."""
CALM_US = 300_000
FACTS_TOGETHER = 50
"""So many applied entries of a node are judged as one event: it is faster."""
SOME = {"what": SOME_APPLIED[1]}
"""Many libraries keep the entries to themselves that carry no command of a client, so cores cannot report them."""
ROLES = {"leader": "L", "follower": "F", "candidate": "C", "pre-candidate": "P", "learner": "N"}


@dataclass(frozen=True, slots=True)
class Settings:
    """Everything that decides a run, beside its core."""

    seed: int
    nodes: int = 5
    time_limit_s: float = 9.0
    """How long faults strike. Then everything is healed, and the cluster must serve."""
    core: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """The settings for the core."""
    load: Load = field(default_factory=Load)
    network_ms: tuple[float, float] = (0.5, 5.0)
    disk_ms: tuple[float, float] = (0.3, 2.0)
    together_ms: float = 1.0
    """Messages that reach a node within this time arrive together."""
    voters: int = 0
    """So many nodes are members from the beginning, and the others join later; 0: all."""
    fresh_numbers: bool = False
    """Whether a new node takes the place of a removed member. Otherwise the member returns."""
    must_succeed: str = ""
    """A kind of request that makes the run invalid if it never succeeds. A hunt sets it to ask why."""
    spare: bool = False
    """Whether the leader is lost for good in the end, and the others must serve alone."""
    minority: str = ""
    """What happens to a minority after the faults, while the others must serve: see `liveness`. "": nothing."""
    claim: str = ""
    """The condition that the healed cluster must survive in the end, if its core claims that: see `About.claims`."""
    converges: bool = False
    """Whether every member must take writes and catch up in the end. Trials of earlier releases do not ask that."""
    echoes: float = 0.0
    """How likely a node receives old messages again when it boots or changes its role."""
    schedule: Schedule = field(default=Schedule((), 0))
    disturbed: Sequence[Disturbance] | None = None
    """If given, exactly these messages are disturbed, not those that the schedule's faults choose."""


@dataclass(frozen=True, slots=True)
class Crash:
    """A core that stopped itself, with its last words."""

    node: str
    at_us: int
    words: str


class Run:
    """One run; `events` carries it out."""

    enough = 10
    """So many operations must succeed, or the run proved nothing."""
    played = ""
    """The script that the run follows, and the fault in it."""

    def __init__(self, settings: Settings, about: About, *, handle: int = 0, record: bool = False) -> None:
        self.settings, self.about, self.seed = settings, about, settings.seed
        self.now = self.asked = 0
        """The time, and the number of events that cores answered."""
        self.nodes = {number: SimulatedNode(number, handle, self.seed) for number in range(1, settings.nodes + 1)}
        self.network = Network(
            self.seed, settings.network_ms, echoes=settings.echoes, fixed=settings.disturbed, record=record
        )
        self._handle = handle
        self.successes = Successes()
        self.clients = Clients(self, settings.load)
        self.traffic = Traffic(settings.load.rate)
        self.facts: list[TraceEvent] = []
        """What the cores reported, for the judge of Raft's rules."""
        self.crashes: list[Crash] = []
        self.elected: dict[tuple[str, int], Candidacy] = {}
        """By leader and term, how it was elected, if its core reported that."""
        self.reports = Reports()
        """What the cores reported about their logs."""
        self.stuck = ""
        """Why it did not serve in the end, if it did not."""
        noted = record and not about.traces
        self.messages: dict[tuple[int, int, Any], Mapping[str, Any]] | None = {} if noted else None
        """With `record`: all messages, for the report."""
        self._due: dict[tuple[int, int, Any], list[tuple[int, Mapping[str, Any]]]] = {}
        """Those that are on their way, with their times: messages with equal data differ in nothing else."""
        self._queue: list[tuple[int, int, Callable[[Any], Any], Any]] = []
        self._order = self._sent = 0
        self._letters: dict[int, list[Any]] = {}
        """Messages on their way, by the time and the number of their receiver."""
        self._together_us = max(1, int(settings.together_ms * 1000))
        self._facts_together = 1 if record else FACTS_TOGETHER
        self._asked_node: SimulatedNode
        """The node whose core answers the event that `events` yields."""
        self.nemesis = SimulatedNemesis(self, settings.schedule)
        self.liveness = Liveness(self)

    def after(self, delay_us: int, action: Callable[[Any], Any], argument: Any = None) -> None:
        """Call `action(argument)` later. It may return an event for a core."""
        self._order += 1
        heapq.heappush(self._queue, (self.now + delay_us, self._order, action, argument))

    @property
    def changes_members(self) -> bool:
        """Return whether nodes join or leave."""
        return self.settings.voters > 0 or any(step.fault.word == "remove-member" for step in self.nemesis.steps)

    def history(self) -> History:
        """Return what clients recorded, with the faults."""
        history = History.of(self.clients.history)
        history.faults = tuple(sorted(self.nemesis.lines.events, key=lambda event: event["time_ns"]))
        return history

    # -- the run -----------------------------------------------------------------------------------------------------
    def events(self) -> Generator[Event, Answer, None]:
        """Yield every event for a core; each must be answered by `send`."""
        self.after(LOOK_US, self._look_at_traffic)
        with suppress(Flood):  # whether it ends without faults decides
            yield from self._strikes()
        healed_us = self.now
        self.nemesis.heal_everything()
        self.traffic.healed()
        try:
            yield from self._serves()
        except Flood as flood:
            self.stuck = f"{(self.now - healed_us) / 1e6:.1f} virtual seconds after all faults were healed, {flood}"
        for request in list(self.clients.open.values()):
            self.clients.end(request, "info", None, "the run ended")
        for node in self.nodes.values():
            self._note_applied(node, commit=None)
        if self.settings.disturbed is not None:
            self.nemesis.lines.messages(self.network.recorded or (), 2 * MAX_NODES + len(self.nemesis.steps))
        self.nemesis.operator.end()
        self.nemesis.lines.end(self.nodes.values())
        for node in self.nodes.values():
            yield node.id, self.now, "end"

    def _strikes(self) -> Generator[Event, Answer, None]:
        """Carry out the load and the faults."""
        for node in self.nodes.values():
            self.after(0, self.boot, node)
        self.clients.begin()
        self.nemesis.begin()
        yield from self.until(int(self.settings.time_limit_s * 1_000_000))

    def _serves(self) -> Generator[Event, Answer, None]:
        """Let the healed cluster serve, in some runs without its last leader, and read everything."""
        if self.settings.minority:
            yield from self.liveness.majority_serves()
        if self.liveness.stalls:
            return
        if self.settings.load.clients:
            yield from self.until(self.now + AFTERWARDS_US)
        self.clients.closing = True  # an overloaded cluster would never catch up
        yield from self._recovers("all faults were healed")
        if self.settings.spare and not self.stuck and (lost := self.nemesis.lose_leader()):
            yield from self._recovers(f"{lost}, the leader, was lost for good")
        if not self.stuck:
            yield from self.until(self.now + 500 * self.clients.read_all(every_us=500))
            yield from self.until(self.now + 2_000_000, lambda: not self.clients.open)
            if self.settings.converges:
                yield from self.liveness.members_serve()
            if not self.liveness.stalls:
                yield from self._asks_again()

    def _asks_again(self) -> Generator[Event, Answer, None]:
        """Ask the healed cluster for each kind of request that has not succeeded yet."""
        load, successes = self.settings.load, self.successes
        whole = load.clients and load.only is None and load.most is None  # otherwise the requests were chosen
        operator = self.nemesis.operator
        for f in sorted(self.about.requests):  # members before transfer, which needs a second voter
            wanted = successes.tries[f] or (f == "members" and operator.members != operator.confirmed)
            if f in successes.succeeded or not (f == self.settings.must_succeed or (whole and wanted)):
                continue
            successes.calm[f] = successes.tries[f]
            for nth in range(AGAIN):
                if f not in successes.succeeded:
                    if f == "snapshot":  # a core may refuse one that has nothing new
                        self.clients.try_again("write", nth)
                    (operator if f in ORDERS else self.clients).try_again(f, nth)
                    yield from self.until(self.now + AGAIN_US)

    def _look_at_traffic(self, _: Any) -> None:
        self.after(LOOK_US, self._look_at_traffic)
        self.traffic.look()

    def _look_now(self, _: Any) -> None:
        self.traffic.look()

    def until(self, end_us: int, over: Callable[[], bool] | None = None) -> Generator[Event, Answer, None]:
        """Carry out what happens until this time, or until `over` returns True."""
        queue, pop = self._queue, heapq.heappop
        while queue and queue[0][0] <= end_us:
            if over is not None and over():
                return
            self.now, _, action, argument = pop(queue)
            event = action(argument)
            while event is not None:
                self.asked += 1
                node = self._asked_node
                answer = yield event
                event = self._answered(node, answer)
        self.now = end_us

    def _recovers(self, since: str) -> Generator[Event, Answer, None]:
        """Go on until a new write succeeds."""
        clients = self.clients
        clients.expect_service()
        yield from self.until(self.now + RECOVERY_US, lambda: clients.served)
        if clients.served:
            yield from self.until(self.now + CALM_US)
        else:
            self.stuck = f"for {RECOVERY_US // 1_000_000} virtual seconds after {since}, no write succeeded"

    # -- events for cores --------------------------------------------------------------------------------------------
    def offer(self, node: SimulatedNode, event: tuple[Any, ...]) -> Event | None:
        """Return an event for a core now, or keep it until the node is free."""
        if node.busy or node.paused:
            node.queue.append(event)
            return None
        if event[0] == "failed":  # this also covers what the core wrote before it knew
            node.disk.lose(reordered=False)
            node.disk.broken = False
        node.busy, self._asked_node = True, node
        node.ticked = event[0] == "tick"
        node.for_client = event[0] == "request" or (event[0] == "synced" and event[1] in node.caused)
        return node.id, node.clock(self.now) if node.skewed else self.now, *event

    def next_event(self, node: SimulatedNode) -> Event | None:
        """Return the event that waits for a node, if it is free."""
        if node.busy or node.paused or not node.up:
            return None
        if node.inbox:
            letters, node.inbox = node.inbox, []
            return self._deliver(node, letters)
        return self.offer(node, node.queue.popleft()) if node.queue else None

    def _deliver(self, node: SimulatedNode, letters: list[Any]) -> Event:
        node.busy, node.ticked, self._asked_node = True, False, node
        if node.candidacy is not None:
            self._note_votes(node.candidacy, letters[::2])
        if self.messages is not None:
            self._note_arrivals(node, letters)
        return node.id, node.clock(self.now) if node.skewed else self.now, "message", *letters

    def _arrive(self, slot: int) -> Event | None:
        letters, node = self._letters.pop(slot), self.nodes[slot % MAX_NODES]
        if not node.up or not letters:
            return None
        if node.busy or node.paused:
            node.inbox += letters
            return None
        return self._deliver(node, letters)

    def _tick(self, what: tuple[SimulatedNode, int, int]) -> Event | None:
        node, life, its = what
        if node.life != life or not node.up or node.tick_for != its:
            return None
        node.ticking = False
        if node.busy or node.paused:  # the time comes with the event that waits for the node
            if not node.inbox and not node.queue:
                node.queue.append(("tick",))
            return None
        if node.clock(self.now) < node.wake:
            self._queue_tick(node)
            return None
        return self.offer(node, ("tick",))

    def _queue_tick(self, node: SimulatedNode) -> None:
        node.ticking, node.tick_for = True, node.wake
        delay_us = max(0, node.when(node.wake, self.now) - self.now) + TICK_LATE_US
        self.after(delay_us, self._tick, (node, node.life, node.wake))

    # -- what cores do -----------------------------------------------------------------------------------------------
    def _answered(self, node: SimulatedNode, answer: Answer) -> Event | None:
        """Carry out a core's answer; return the next event for it if one waits."""
        if "facts" in answer:
            self.facts += in_true_time(answer["facts"], self.now * 1000) if node.skewed else answer["facts"]
        if "died" in answer or "stopped" in answer:
            if "died" in answer and not node.disk.damaged:
                self.crashes.append(Crash(node.name, self.now, str(answer["died"])))
            self.stop(node)
            self.after(REBOOT_US, self.boot, node)
            return None
        if not node.facts:
            self._note_boot(node, answer)
        wake = answer.get("wake")
        if wake is not None:
            node.wake = wake
            if not node.ticking or wake < node.tick_for - TICK_LATE_US:
                self._queue_tick(node)
        node.answer, node.reached, node.answered_us = answer, 0, self.now
        return self._play(node, 0) if "do" in answer else self._finish(node)

    def _play(self, node: SimulatedNode, at: int) -> Event | None:
        """Carry out a node's script from step `at` up to the next sync. If it ends, return the next event."""
        script = node.answer["do"]
        for step in script[at:] if at else script:
            at += 1
            word = step[0]
            if node.armed and self.nemesis.reached(node, BEFORE.get(word)):
                return None
            if word == "send":
                self._send(node.number, step[1], step[2], step[3])
            elif word == "write":
                node.disk.write(step[1])
                if node.armed and (
                    self.nemesis.reached(node, "after_append") or self.nemesis.reached(node, RARE, kind_of(step[1]))
                ):
                    return None
            elif word == "sync":
                disk, token = node.disk, step[1] if len(step) > 1 else None
                if ordered := len(step) > 2:
                    disk.order(step[2])
                delay = disk.delay_us(self.now, self.settings.disk_ms)
                self.after(delay, self._synced, (node, node.life, disk.written, disk.losses, at, token, ordered))
                if token is None:
                    node.reached = at
                    return None
                if node.for_client:
                    node.caused.add(token)
            elif word == "order":
                node.disk.order(step[1])
            elif word == "reach":
                if node.armed and self.nemesis.reached(node, step[1]):
                    return None
            elif word == "reply":
                request = self.clients.open.get(step[1])
                if request is None:
                    self.nemesis.operator.answered(*step[1:4])
                elif request.node is node:
                    self.successes.answered(request.f, *step[2:4])
                    self.clients.answer(request, *step[2 : 5 if self.about.traces else 4])
            elif word == "applied":
                node.applied.append({"i": step[1], "t": step[2], "h": str(step[3])})
                its = node.answer.get("state", NOTHING)
                during, role = its.get("term", node.state.term), its.get("role", node.role)
                self.reports.applied.append((self.now, node.name, node.life, *step[1:3], str(step[3]), during, role))
            elif word == "restored":
                self._note_applied(node, commit=None)
                node.last_applied = max(node.last_applied or 0, step[1])
                self.note(node, "snapshot_installed", node.state._replace(applied=step[1], base=(step[1], step[2])))
            else:
                raise AdapterError(f"the core's answer has the unknown step {step!r:.200}; see docs/simulate.md")
        return self._finish(node)

    def _finish(self, node: SimulatedNode) -> Event | None:
        """End a node's script; return the event that waits for it."""
        reported = node.answer.get("state")
        if reported is not None:
            node.commit = reported.get("commit")
            node.last_applied = reported.get("applied", node.last_applied)
            if reported.get("role") != node.role or reported.get("term", node.state.term) != node.state.term:
                self._note_role(node, reported)
        elif node.applied:
            node.commit = None  # it may have changed
        if len(node.applied) >= self._facts_together:
            self._note_applied(node, commit=node.commit)
        if node.unheard:
            self._note_leader(node)
        node.busy = False
        return self.next_event(node) if node.inbox or node.queue else None

    def _synced(self, what: tuple[SimulatedNode, int, int, int, int, Any, bool]) -> Event | None:
        """Complete a sync, unless the node died or its disk hangs or fails."""
        node, life, written, losses, at, token, ordered = what
        if node.life != life or not node.up:
            return None
        if node.disk.frozen or (node.paused and token is None):
            node.disk.waiting.append(what)
            return None
        if token is not None and (node.disk.losses > losses or node.disk.broken):
            return None  # it failed together with an earlier one
        if node.disk.failing or node.disk.losses > losses:
            return self._sync_failed(node, token)
        node.disk.sync(written, everything=not ordered)
        if node.armed and self.nemesis.reached(node, "after_fsync"):
            return None
        return self._play(node, at) if token is None else self.offer(node, ("synced", token))

    def thaw(self, node: SimulatedNode) -> None:
        """Complete the syncs that waited for the disk, or for the paused node."""
        waiting, node.disk.waiting = node.disk.waiting, []
        for what in waiting:
            self.after(0, self._synced, what)

    def _sync_failed(self, node: SimulatedNode, token: Any) -> Event | None:
        """Lose what was not synced. Tell the core, if it can continue; else stop it until the disk works again."""
        if token is not None and "failed" in self.about.accepts:
            node.disk.lose(reordered=False)
            self.nemesis.lines.lost_writes(node, "failed sync")
            node.disk.broken = True
            self.after(ERROR_US, self._tell_failed, (node, node.life, token))
            return None
        self.stop(node, power=True)
        self.after(REBOOT_US, self.boot, node)
        return None

    def _tell_failed(self, what: tuple[SimulatedNode, int, Any]) -> Event | None:
        node, life, token = what
        return self.offer(node, ("failed", token)) if node.up and node.life == life else None

    def _send(self, frm: int, to: int, data: Any, kind: str) -> None:
        """Let a message leave. It arrives together with others that reach the node at nearly the same time."""
        network, now = self.network, self.now
        traffic, link = self.traffic.sent, (frm, to, kind)
        count = traffic[link] = traffic.get(link, 0) + 1
        if count == self.traffic.usual:  # a flood that doubles itself would not end before the next look
            self.after(0, self._look_now)
        delays: Sequence[int] = (network.delay(frm, to, now),) if network.quiet else network.delays(frm, to, kind, now)
        if self.messages is not None:
            usual = len(delays) == 1 and delays[0] <= 1000 * self.settings.network_ms[1]
            self._note_sending(frm, to, data, kind, usual=usual)
        if network.echoes:
            network.remember(frm, to, kind, data, now, delays)
        for delay in delays:
            self._post(frm, to, data, delay)

    def _post(self, frm: int, to: int, data: Any, delay: int) -> None:
        together, letters = self._together_us, self._letters
        at = (self.now + delay) // together * together + together
        slot = at * MAX_NODES + to
        if self.messages is not None:
            key = frm, to, _key(data)
            insort(self._due.setdefault(key, []), (at, self.messages[key]), key=itemgetter(0))
        if slot in letters:
            letters[slot] += (frm, data)
        elif to in self.nodes:
            letters[slot] = [frm, data]
            self._order += 1
            heapq.heappush(self._queue, (at, self._order, self._arrive, slot))

    # -- lives of a node ---------------------------------------------------------------------------------------------
    def boot(self, node: SimulatedNode) -> Event | None:
        """Start a node that is down."""
        if node.up or node.gone:
            return None
        node.start()
        self.nemesis.lines.outages()
        seed = random.Random(f"{self.seed} {node.number} {node.life}").getrandbits(32)
        first = self.settings.voters or self.settings.nodes
        members = [number for number in self.nodes if number <= first] if node.number <= first else []
        return self.offer(
            node,
            (
                "boot",
                {
                    "name": node.number,
                    "members": members,
                    "seed": seed,
                    "disk": dict(node.disk.data),
                    "settings": self.settings.core,
                },
            ),
        )

    def new_node(self) -> SimulatedNode:
        """Start a node with a number that the run has not used, and an empty disk."""
        number = len(self.nodes) + 1
        node = self.nodes[number] = SimulatedNode(number, self._handle, self.seed)
        self.clients.nodes.append(node)
        self.after(0, self.boot, node)
        return node

    def retire(self, node: SimulatedNode) -> None:
        """Shut a removed node down for good."""
        if not node.gone:
            node.gone = True
            self.clients.nodes.remove(node)
            self.stop(node)

    def stop(self, node: SimulatedNode, *, power: bool = False, reordered: bool = False) -> None:
        """End a node's process. If the power fails, too, a part of what it has not synced is lost."""
        if node.up:
            if power or node.disk.broken:
                node.disk.lose(reordered=reordered)
            else:
                node.disk.end()
            if node.disk.lost:
                self._note_loss(node)
                self.nemesis.lines.lost_writes(node, "end")
            if node.applied:
                self._note_applied(node, commit=None)
            node.end()
            self.nemesis.lines.outages()
            self.clients.broken(node)

    # -- facts -------------------------------------------------------------------------------------------------------
    def note(
        self,
        node: SimulatedNode,
        event: str,
        state: NodeState,
        *,
        e: Sequence[Any] = (),
        x: Any = NOTHING,
        msg: Mapping[str, Any] = NOTHING,
    ) -> None:
        """Note a fact for the judge of Raft's rules, unless the core reports all facts itself."""
        node.facts += 1
        if self.about.traces:
            return
        at_ns = self.now * 1000
        self.facts.append(TraceEvent(node.name, node.life, node.facts, event, state, msg, e, None, x, at_ns, at_ns))

    def _note_boot(self, node: SimulatedNode, answer: Answer) -> None:
        """Note what a node knew when it started: all before the first entry that it applies again."""
        reported = answer.get("state", NOTHING)
        term = reported.get("term", node.state.term)
        first = next((step[1] for step in answer.get("do", ()) if step[0] == "applied"), None)
        applied = reported.get("applied") if first is None else first - 1
        node.commit = reported.get("commit")
        state = node.state = NodeState(term, commit=node.commit, applied=applied)
        self.note(node, "recover", state, x={"term": term, "commit": node.commit})

    def _note_role(self, node: SimulatedNode, reported: Mapping[str, Any]) -> None:
        """Note a node's new term or role."""
        if node.applied:
            self._note_applied(node, commit=None)
        if reported.get("role") != node.role and self.network.echoes:
            for frm, data, delay in self.network.echo(node.number, self.now):
                self._post(frm, node.number, data, delay)
        node.role = reported.get("role")
        before, term = node.state.term, reported.get("term", node.state.term)
        node.state = NodeState(term, None, ROLES.get(str(node.role), node.role))
        node.unheard = node.role == "leader" and term != before
        if node.role == "leader" and (node.candidacy is not None or (node.ticked and term != before)):
            self.elected.setdefault((node.name, term), node.candidacy or Candidacy(node.name, node.life))
        node.candidacy = Candidacy(node.name, node.life) if node.role == "candidate" else None
        if node.role == "leader":
            self.reports.led.append(Leadership(self.now, node.name, node.life, term))
            if not node.unheard and term:  # a core may report no terms
                self.note(node, "become_leader", node.state)
            if (old := self.clients.new_leader(node)) and self.network.echoes:
                for frm, data, delay in self.network.echo_replaced(old.number, self.now):
                    self._post(frm, old.number, data, delay)
        elif self.messages is not None:  # for the report
            self.note(node, "status", node.state)
        self.nemesis.look()

    def _note_votes(self, candidacy: Candidacy, senders: Iterable[int]) -> None:
        """Note the nodes that a candidate hears from."""
        for sender in map(self.nodes.__getitem__, senders):
            candidacy.heard.add(sender.name)
            if sender.role not in ("candidate", "leader"):
                candidacy.voters[sender.name] = sender.life

    def _note_leader(self, node: SimulatedNode) -> None:
        """Note that a node leads a new term, once others can know. Before that it may forget the term in a crash."""
        if any(step[0] == "send" for step in node.answer.get("do", ())):
            node.unheard = False
            self.note(node, "become_leader", node.state)

    def _note_applied(self, node: SimulatedNode, *, commit: int | None) -> None:
        """Note the entries that a node applied since the last time."""
        if node.applied:
            entries, node.applied = node.applied, []
            node.last_applied = max(node.last_applied or 0, entries[-1]["i"])
            state = node.state._replace(commit=commit, applied=entries[-1]["i"])
            self.note(node, "apply", state, e=entries, x=SOME)

    def _note_loss(self, node: SimulatedNode) -> None:
        """Note that a node lost writes, and whether it had sent a message that followed them in the same answer."""
        steps = node.answer.get("do", ())
        lately = {id(step[1]) for step in steps if step[0] == "write"} & set(map(id, node.disk.lost))
        rewrites = "failed" in self.about.accepts  # what it wrote lately may be older data
        since_us = node.answered_us if len(lately) == len(node.disk.lost) and not rewrites else 0
        lost, sent = False, None
        for step in steps[: node.reached]:
            lost = lost or (step[0] == "write" and id(step[1]) in lately)
            if lost and step[0] == "send":
                sent = str(step[3]), f"n{step[1]}"
        loss = Loss(self.now, node.name, since_us, node.state.term, not node.disk.syncs, sent)
        self.reports.lost.append(loss)

    def _note_sending(self, frm: int, to: int, data: Any, kind: str, *, usual: bool) -> None:
        """Note a message for the report. It matters if it follows from a request, was disturbed, or is a vote."""
        assert self.messages is not None
        self._sent += 1
        node = self.nodes[frm]
        matters = node.for_client or not usual or "vote" in kind.lower()
        message = {
            "type": kind,
            "id": str(self._sent),
            "from": node.name,
            "to": f"n{to}",
            "term": node.state.term,
            "matters": matters,
        }
        self.messages[frm, to, _key(data)] = message
        self.note(node, "send", node.state, msg=message)

    def _note_arrivals(self, node: SimulatedNode, letters: Sequence[Any]) -> None:
        assert self.messages is not None
        node.for_client = False
        arrived: list[Mapping[str, Any]] = []
        for frm, data in zip(letters[-2::-2], letters[::-2], strict=True):  # the latest first: earlier ones may be lost
            due = self._due[frm, node.number, _key(data)]
            arrived.append(due.pop(bisect_right(due, self.now, key=itemgetter(0)) - 1)[1])
        for message in reversed(arrived):
            node.for_client = node.for_client or message["matters"]
            self.note(node, "recv", node.state, msg=message)


def _key(data: Any) -> Any:
    """Return the data of a message as a key: it may be any JSON."""
    return repr(data) if isinstance(data, dict | list) else data


BEFORE = {"write": "before_append", "send": "before_send", "reply": "before_reply"}
"""The failpoint before each kind of step."""
