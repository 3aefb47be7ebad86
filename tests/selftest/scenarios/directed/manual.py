"""A cluster of the reference Raft played by hand: every message waits until the scenario delivers it.

    sim = ManualSimulation(3)
    sim.elect("n1")                     n1's timer fires; the votes of the others are delivered
    write = sim.write("n1", "x", 1)     a client asks n1
    sim.deliver("AE", to="n2")          one kind of message reaches one node
    sim.settle("n1", "n2")              everything between these two, until nothing is left

It is a run of the simulator without load and generated faults. Disks sync at once unless frozen. Timers fire only by
`timeout` and `heartbeat`, unless the settings are others.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any

from capsize.checker.invariants import InvariantChecker
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import MODELS
from capsize.history.columns import History
from capsize.history.operation import Operation, Outcome, Value, freeze
from capsize.history.verdict import Anomaly, Verdict, merge
from capsize.raft.core import Core
from capsize.raft.messages import NAMES, Message
from capsize.raft.runtime.network_conditions import NetworkConditions
from capsize.simulator.clients import Clients, Request
from capsize.simulator.drivers.reference import ReferenceRaft
from capsize.simulator.network import MessageFault
from capsize.simulator.node import SimulatedNode
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings
from capsize.trace.events import NOTHING, TraceEvent, one_by_one

NEVER_MS = 10_000_000
STILL: Mapping[str, Any] = {
    "election_timeout_ms": (NEVER_MS, NEVER_MS), "heartbeat_ms": NEVER_MS, "request_timeout_ms": NEVER_MS,
    "disk_stall_ms": 0, "pre_vote": False, "protect_leader": False, "check_quorum": False, "snapshot_every": 0,
    "append_entries_max": 128,
}  # fmt: skip
"""Settings under which no timer fires within a scenario."""
READS = ("get", "read")
AT_ONCE_MS = 0.001
CUT, MESSAGE_FAULT = 0, 1
"""The numbers of the scenario's own faults in the network."""


class Unmet(AssertionError):
    """An expectation of a scenario was not met."""


class Asked(Request):
    """A client's request, with its outcome: ok, fail, info; None while it waits."""

    __slots__ = ("meta", "outcome", "result", "return_us")

    def __init__(
        self, number: int, session: str, f: str, key: Value, value: Value, node: SimulatedNode, now: int
    ) -> None:
        super().__init__(session, f, key, value, node, now, number, None)  # type: ignore[arg-type]  # any key
        self.outcome: Outcome | None = None
        self.result: Any = None
        self.return_us: int | None = None
        self.meta: Mapping[str, Any] = NOTHING

    def operation(self) -> Operation:
        """Return it for the history."""
        outcome: Outcome = self.outcome or "info"
        if outcome == "info" and self.outcome and self.f in READS:
            outcome = "fail"
        returned = None if outcome == "info" or self.return_us is None else self.return_us * 1000
        return Operation(
            self.process, self.f, self.key, self.value, self.call_us * 1000, returned, outcome, freeze(self.result),
            node=self.node.name, meta=self.meta,
        )  # fmt: skip


class _Requests(Clients):
    """Notes the answers to the requests of a scenario."""

    def on_reply(
        self, request: Request, outcome: Outcome, result: Any = None, meta: Mapping[str, Any] = NOTHING
    ) -> None:
        assert isinstance(request, Asked)
        del self.open[request.id]
        request.outcome, request.result, request.meta, request.return_us = outcome, result, meta, self.world.now

    def disconnect(self, node: SimulatedNode) -> None:
        for request in [request for request in self.open.values() if request.node is node]:
            self.on_reply(request, "info")


class ManualSimulation(Run):
    """A small cluster. Its nodes are n1, n2, …; `spare` ones are not in the first configuration."""

    def __init__(self, size: int = 3, *, spare: int = 0, bugs: Sequence[str] = (), **settings: Any) -> None:
        self.raft = ReferenceRaft()
        self.options = {**STILL, **settings}
        core = {**self.options, "mutant": ",".join(bugs)}
        given = Settings(0, size, core=core, load=Load(0), disk_ms=(0.0, 0.0), together_ms=0.001)
        super().__init__(given, self.raft.about)
        for number in range(size + 1, size + spare + 1):
            self.nodes[number] = SimulatedNode.new(number, 0, self.seed)
        self.names = tuple(node.name for node in self.nodes.values())
        self.world.route = self._route
        self.holds: Callable[[Message], bool] | None = lambda message: True
        """Which messages wait for the scenario; None: time delivers all."""
        self.held: list[Message] = []
        self.delivered = 0
        self.asked_for: list[Asked] = []
        self.start(*self.names)

    def _create_clients(self) -> Clients:
        return _Requests(self.world, self.successes)

    def node(self, name: str) -> SimulatedNode:
        """Return a node by its name."""
        return self.world.node(name)

    def core(self, name: str) -> Core:
        """Return the core of a node, to look at."""
        if not self.node(name).up:
            raise Unmet(
                f"{name} is down" + "".join(f": {crash.output}" for crash in self.world.crashes if crash.node == name)
            )
        return self.raft.core(self.node(name).id)

    @property
    def up(self) -> list[str]:
        """The nodes that run."""
        return [node.name for node in self.nodes.values() if node.up]

    @property
    def leader(self) -> str | None:
        """The node that leads in the highest term, if any does."""
        leaders = [core for name in self.up if (core := self.core(name)).is_leader()]
        return max(leaders, key=lambda core: core.term).name if leaders else None

    def expect(self, condition: object, otherwise: str) -> None:
        """Raise Unmet unless `condition` holds."""
        if not condition:
            raise Unmet(otherwise)

    # -- time --------------------------------------------------------------------------------------------------------
    def run_until(self, condition: Callable[[], object] | None = None, *, limit_ms: float = 10_000) -> bool:
        """Let time pass until `condition` holds, at most `limit_ms`; return whether it holds."""
        steps = self.world.until(
            self.now + int(limit_ms * 1000), None if condition is None else lambda: bool(condition())
        )
        events = self.world.play(steps)
        with suppress(StopIteration):
            event = next(events)
            while True:
                (answer,) = self.raft.exchange([event])
                event = events.send(answer)
        return condition is not None and bool(condition())

    def pass_ms(self, ms: float = AT_ONCE_MS) -> None:
        """Let disks finish, and time pass."""
        self.run_until(limit_ms=ms)

    def timeout(self, name: str) -> None:
        """Let a node's election timer fire."""
        self.core(name).election_deadline_ns = self.node(name).clock(self.now) * 1000
        self._give(name, "tick")

    def heartbeat(self, name: str, *, again: bool = True) -> None:
        """Let a leader's heartbeat timer fire; with `again`, so late that it sends again what was not answered."""
        if again:
            self.pass_ms(self.core(name).settings.resend_ms + 1)
        self.core(name).heartbeat_deadline_ns = self.node(name).clock(self.now) * 1000
        self._give(name, "tick")

    def set_clock(self, name: str, *, speed: float = 1.0, leap_ms: float = 0.0) -> None:
        """Change the speed of a node's clock, after an optional leap forwards."""
        node = self.node(name)
        node.run_at(speed, self.now)
        node.base_us += int(leap_ms * 1000)
        self._give(name, "tick")

    def _give(self, name: str, *event: Any) -> None:
        """Give an event to a node that runs, and execute what follows at once."""
        node = self.node(name)
        self.world.after(0, lambda _: self.world.offer(node, event) if node.up else None)
        self.pass_ms()

    # -- messages ----------------------------------------------------------------------------------------------------
    def _route(self, frm: int, to: int, data: Any, kind: str) -> None:
        if self.holds is None or not self.holds(data):
            self.world.send(frm, to, data, kind)
        elif self._is_open(data):
            self.held.append(data)

    def _is_open(self, message: Message) -> bool:
        """Return whether no fault cuts the link."""
        return bool(self.network.delays(int(message.frm[1:]), int(message.to[1:]), "", self.now))

    def hold(self) -> None:
        """Keep every message back until the scenario delivers it."""
        self.holds = lambda message: True

    def flow(self) -> None:
        """Let time deliver messages, the held ones first."""
        self.holds = None
        for message in self.take():
            self.arrive(message)

    def waiting(self, kind: str | None = None, frm: str | None = None, to: str | None = None) -> list[Message]:
        """Return the messages that wait, oldest first: of one kind, from one node, to one node."""
        return [
            message for message in self.held
            if kind in (None, NAMES[type(message)]) and frm in (None, message.frm) and to in (None, message.to)
        ]  # fmt: skip

    def take(self, kind: str | None = None, frm: str | None = None, to: str | None = None) -> list[Message]:
        """Take waiting messages away, to deliver them later with `arrive`, or never."""
        taken = self.waiting(kind, frm, to)
        self.held = [message for message in self.held if all(message is not other for other in taken)]
        return taken

    def arrive(self, message: Message) -> None:
        """Deliver any message, including one that was delivered before or taken away."""
        self.held = [other for other in self.held if other is not message]
        if self._is_open(message):
            self.delivered += 1
            self._give(message.to, "message", int(message.frm[1:]), message)

    def deliver(
        self, kind: str | None = None, frm: str | None = None, to: str | None = None, *, newest: bool = False
    ) -> Message:
        """Deliver one waiting message, the oldest or the newest. Raises Unmet if there is none."""
        waiting = self.waiting(kind, frm, to)
        if not waiting:
            raise Unmet(f"no {kind or 'message'} waits from {frm or 'any node'} to {to or 'any node'}")
        message = waiting[-1 if newest else 0]
        self.arrive(message)
        return message

    def settle(self, *names: str, but: Callable[[Message], bool] = lambda message: False) -> None:
        """Deliver everything among these nodes (all by default) until nothing waits; `but` keeps messages back."""
        among = names or self.names
        for _ in range(2_000):
            ready = (one for one in self.held if one.frm in among and one.to in among and not but(one))
            message = next(ready, None)
            if message is None:
                return
            self.arrive(message)
        raise Unmet("the nodes did not come to rest")

    def cut(self, deaf: Mapping[str, Iterable[str]]) -> None:
        """Cut links: receiver -> the senders that it does not hear."""
        cuts = {int(to[1:]): frozenset(int(frm[1:]) for frm in senders) for to, senders in deaf.items()}
        self.network.cut(CUT, cuts)

    def isolate(self, names: Collection[str]) -> None:
        """Cut the links between these nodes and all others, both ways."""
        others = set(self.names).difference(names)
        self.cut({name: others if name in names else names for name in self.names})

    def heal(self) -> None:
        """Undo all cuts."""
        self.network.heal(CUT)

    def disturb(self, conditions: NetworkConditions) -> None:
        """Lose, delay and double messages that time delivers."""
        self.network.disturb(MESSAGE_FAULT, MessageFault(conditions))

    # -- nodes -------------------------------------------------------------------------------------------------------
    def elect(self, name: str, *voters: str) -> None:
        """Let a node win an election with these voters (all others by default); nothing else is delivered."""
        asked = voters or tuple(other for other in self.up if other != name)
        for _ in range(10):  # until its term is as new as theirs, so that the next one is newer
            if self.core(name).term >= max((self.core(voter).term for voter in asked), default=0):
                break
            self.timeout(name)
            self.take("RV", name)
        self.timeout(name)
        for request, reply in (("PV", "PVR"), ("RV", "RVR")):
            for voter in asked:
                for message in self.take(request, name, voter):
                    self.arrive(message)
                for message in self.take(reply, voter, name):
                    self.arrive(message)
        self.expect(self.core(name).is_leader(), f"{name} did not win the election of term {self.core(name).term}")

    def start(self, *names: str) -> None:
        """Boot nodes that are down."""
        for name in names:
            self.world.start(self.node(name))
        self.pass_ms()

    def kill(self, *names: str) -> None:
        """End processes. Their disks work again afterwards."""
        for name in names:
            self.world.stop(self.node(name))
            self.node(name).disk.frozen = False

    def lose_power(self, *names: str) -> None:
        """End processes, and lose what their disks have not synced."""
        for name in names:
            self.node(name).disk.broken = True  # keeps nothing of it by chance
            self.world.stop(self.node(name), power=True)
            self.node(name).disk.frozen = False

    def pause(self, name: str) -> None:
        """Pause a process; its events wait."""
        self.node(name).paused = True

    def resume(self, name: str) -> None:
        """Resume a paused process, with all events that waited."""
        self.world.resume(self.node(name))
        self._give(name, "tick")

    def freeze_disk(self, name: str) -> None:
        """Let no write of a node become durable until `thaw_disk`."""
        self.node(name).disk.frozen = True

    def thaw_disk(self, name: str, *, failing: bool = False) -> None:
        """Let the disk work again, or report an error for what it was to sync."""
        disk = self.node(name).disk
        disk.frozen, disk.failing = False, failing
        self.world.resume_syncs(self.node(name))
        self.pass_ms(50 if failing else AT_ONCE_MS)
        disk.failing = False

    def log(self, name: str) -> list[tuple[int, int]]:
        """Return (index, term) of a node's log, from its snapshot on."""
        log = self.core(name).log
        return [(index, log.entry(index).term) for index in range(log.base.index + 1, log.last_index + 1)]

    def commit(self, name: str) -> int:
        """Return a node's commit index."""
        return self.core(name).commit_index

    # -- clients -----------------------------------------------------------------------------------------------------
    def ask(self, name: str, f: str, key: Value, value: Value = None, *, session: str = "") -> Asked:
        """Let a client ask a node. A request with the `session` of an earlier one repeats it."""
        number = len(self.asked_for)
        asked = Asked(number, session or f"c{number}", f, key, value, self.node(name), self.now)
        self.asked_for.append(asked)
        self.clients.open[asked.id] = asked
        self.pass_ms()
        self._give(name, "request", asked.id, f, key, listed(value))
        return asked

    def write(self, name: str, key: Value, value: Value) -> Asked:
        """Put a value."""
        return self.ask(name, "put", key, value)

    def read(self, name: str, key: Value) -> Asked:
        """Get a value."""
        return self.ask(name, "get", key)

    def admin(self, name: str, action: str, argument: str | None = None) -> None:
        """Order a snapshot, a transfer, or a change of members."""
        self._give(name, "request", "order", "admin", action, argument)

    # -- verdict -----------------------------------------------------------------------------------------------------
    @property
    def recorded(self) -> list[TraceEvent]:
        """What the nodes traced, one event for each applied entry."""
        return [one for fact in self.facts for one in (one_by_one(fact) if fact.ev == "apply" else (fact,))]

    def history(self) -> History:
        """Return the history of all clients. A retry is part of the operation that it repeats."""
        merged: dict[str, Operation] = {}
        for asked in self.asked_for:
            operation = asked.operation()
            first = merged.get(asked.id)
            if first is not None:
                decided = operation if operation.outcome == "ok" or first.outcome == "fail" else first
                ends = [op.return_ns for op in (first, operation) if op.outcome == "ok" and op.return_ns is not None]
                operation = replace(
                    decided, process=first.process, call_ns=first.call_ns, outcome="ok" if ends else "info",
                    return_ns=min(ends, default=None),
                )  # fmt: skip
            merged[asked.id] = operation
        return History.of(merged.values())

    def verdict(self) -> Verdict:
        """Return the verdict on Raft's invariants and on the linearizability of the history."""
        rules = InvariantChecker()
        for event in self.recorded:
            rules.feed(event)
        return merge("scenario", [rules.verdict(), check_linearizable(self.history(), MODELS["kv"]())])

    def anomalies(self) -> tuple[Anomaly, ...]:
        """Return the anomalies of the verdict, and the crashes."""
        crashes = (
            Anomaly("crashed", (f"{crash.node} stopped itself: {crash.output}",)) for crash in self.world.crashes
        )
        return (*self.verdict().anomalies, *crashes)


def the_only(messages: Sequence[Message]) -> Message:
    """Return the only message. Raises Unmet unless there is exactly one."""
    if len(messages) != 1:
        raise Unmet(f"{len(messages)} messages where one was expected")
    return messages[0]


def listed(value: object) -> object:
    """Return a value with its tuples as lists, as JSON has them."""
    return [listed(item) for item in value] if isinstance(value, tuple) else value
