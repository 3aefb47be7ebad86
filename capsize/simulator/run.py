"""One simulated run: it connects the world, the clients and the nemesis, and leads them through the phases.

    run = Run(Settings(seed=7), about)
    events = run.events()               yields an event, and is sent the core's answer
    …
    check_simulation(run)

The phases: load under faults, healing, recovery, final reads, the checks of `liveness`, and `drills`.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from capsize.analysis.simulation.facts import BOUNDED, Check, Crash, Missed, Obstacle
from capsize.history.columns import History
from capsize.simulator.checks.deadlines import DeadlineMissed
from capsize.simulator.checks.drills import DRILLS, Drills
from capsize.simulator.checks.liveness import Liveness
from capsize.simulator.checks.message_flood import Flood
from capsize.simulator.checks.standing_promises import StandingPromises
from capsize.simulator.checks.successes import Successes
from capsize.simulator.checks.violations import Violated
from capsize.simulator.clients import NOT_LEADER, Clients
from capsize.simulator.drivers.core import MAX_NODES, About, CoreDied, Event
from capsize.simulator.nemesis.admin import ADMIN_REQUESTS, LINGER_US
from capsize.simulator.nemesis.executor import SimulatedNemesis
from capsize.simulator.network import Network
from capsize.simulator.node import SimulatedNode
from capsize.simulator.settings import Settings
from capsize.simulator.world import Events, Hooks, Steps, World
from capsize.trace.events import TraceEvent

RECOVERY_TIMEOUT_US = 30_000_000
"""How long a healed cluster may take until it serves."""
LOAD_AFTER_HEAL_US = 1_000_000
"""How long clients continue after everything was healed: they may find what the faults have destroyed."""
SETTLE_US = 300_000
FINAL_READ_INTERVAL_US = 500
FINAL_READ_TIMEOUT_US = 2_000_000
QUICK_RETRIES_US = (100_000,) * 30
"""The waits between the retries of an operation type that has not succeeded when the cluster is healed."""
SLOW_RETRIES_US = (2_000_000,) * 30
"""They follow the quick ones: a sound core may be slow to start a node, or to give it a vote."""


class Run:
    """One run; `events` executes it."""

    min_successes = 10
    """With fewer successful operations, the run proved nothing."""

    def __init__(self, settings: Settings, about: About, *, handle: int = 0, record: bool = False) -> None:
        """With `record`, also keep what a report and the shrinker need."""
        self.settings, self.about, self.seed = settings, about, settings.seed
        self.world = self._create_world(handle, record=record)
        self.successes = Successes()
        self.nemesis = self._create_nemesis()
        self.clients = self._create_clients()
        self.liveness = Liveness(self.world, self.clients, self.nemesis, changes_members=self.changes_members)
        self.not_recovered: str | None = None
        """Why the healed cluster did not serve."""
        self.missed: Missed | None = None
        self._deadlines = self.liveness.deadlines
        self._open_requests = None if self._deadlines is None else self._deadlines.requests
        promised = () if self._deadlines is None else self._deadlines.promised
        self._standing = StandingPromises(self.world, promised, self.liveness.checks)
        log = self.nemesis.log
        self.world.network.changed = self._on_outage
        self.world.hooks = Hooks(
            failpoint=self.nemesis.on_failpoint,
            reply=self._on_reply,
            preempted=self.nemesis.preemptions.on_preempted,
            role_changed=self._on_role_changed,
            leader_replaced=self.clients.read_after_election,
            writes_lost=log.record_lost_writes,
            rare=self.nemesis.rare_answers.on_given,
            requested=None if self._open_requests is None else self._open_requests.on_request,
            voted=self._standing.on_vote,
            logged=self._standing.on_logged,
            committed=self._standing.on_committed,
            restored=self._on_restored,
            booted=self._on_booted,
            stopped=self._on_stopped,
        )

    # -- the parts ---------------------------------------------------------------------------------------------------
    def _create_world(self, handle: int, *, record: bool) -> World:
        return World(self.settings, self.about, handle=handle, record=record)

    def _create_nemesis(self) -> SimulatedNemesis:
        return SimulatedNemesis(self.world, self.successes)

    def _create_clients(self) -> Clients:
        return Clients(self.world, self.successes)

    def _on_reply(self, node: SimulatedNode, step: Sequence[Any]) -> None:
        """Pass a reply to its client or to the operator. `step` is ["reply", id, outcome, result, meta]."""
        if self._open_requests is not None:
            self._open_requests.on_reply(node, step[1])
        request = self.clients.open.get(step[1])
        if request is None:
            self.nemesis.operator.on_reply(*step[1:4])
        elif request.node is node:
            self.successes.count_reply(request.f, *step[2:4])
            has_meta = self.about.traces or list(step[4:]) == [NOT_LEADER]
            self.clients.on_reply(request, *step[2 : 5 if has_meta else 4])

    def _on_role_changed(self, node: SimulatedNode, old_role: str | None) -> None:
        self._standing.on_role_changed(node)
        if self._open_requests is not None:
            self._open_requests.on_role_changed(node, old_role)
        self.nemesis.triggers.poll()

    def _on_restored(self, node: SimulatedNode) -> None:
        if self._open_requests is not None:
            self._open_requests.on_restored(node)

    def _on_outage(self) -> None:
        self.nemesis.log.record_outages()
        if self._open_requests is not None:
            self._open_requests.on_outage()

    def _on_booted(self, node: SimulatedNode) -> None:
        self._on_outage()
        self.nemesis.rare_answers.on_booted(node)

    def _on_stopped(self, node: SimulatedNode) -> None:
        self._on_outage()
        self.clients.disconnect(node)

    # -- results -----------------------------------------------------------------------------------------------------
    @property
    def now(self) -> int:
        """The virtual time in µs."""
        return self.world.now

    @property
    def asked(self) -> int:
        """The number of events that cores answered."""
        return self.world.events_answered

    @property
    def nodes(self) -> dict[int, SimulatedNode]:
        """All nodes, by number."""
        return self.world.nodes

    @property
    def network(self) -> Network:
        """The network, with the disturbances that it recorded."""
        return self.world.network

    @property
    def facts(self) -> list[TraceEvent]:
        """The trace events of all nodes."""
        return self.world.recorder.trace

    @property
    def played(self) -> str:
        """The script that the run follows, and the fault in it; empty for a generated run."""
        return ""

    @property
    def changes_members(self) -> bool:
        """Whether nodes join or leave."""
        faults = {step.fault.word for step in self.settings.schedule.steps}
        faults.update(*(DRILLS[name].faults for name, _ in self.settings.drills))
        return self.settings.voters > 0 or "remove-member" in faults

    def history(self) -> History:
        """Return what clients recorded, with the faults."""
        history = History.of(self.clients.history)
        history.faults = tuple(sorted(self.nemesis.log.events, key=lambda event: event["time_ns"]))
        return history

    # -- the phases --------------------------------------------------------------------------------------------------
    def events(self) -> Events:
        """Yield every event for a core; each must be answered by `send`."""
        with suppress(Violated):
            yield from self.world.play(self._run_phases())
        self._finish_recording()
        for node in self.world.nodes.values():
            yield node.id, self.world.now, "end"

    def _run_phases(self) -> Steps:
        world = self.world
        world.watch_traffic()
        with suppress(Flood):  # a flood only counts if it continues without faults
            yield from self._run_with_faults()
        healed_us = world.now
        self.nemesis.heal_everything()
        world.traffic.reset()
        if self._open_requests is not None:
            self._open_requests.on_healed()
        try:
            yield from self._run_healed()
        except DeadlineMissed as late:
            self.missed = late.missed
        except Flood as flood:
            elapsed_s = (world.now - healed_us) / 1e6
            self.not_recovered = f"{elapsed_s:.1f} virtual seconds after all faults were healed, {flood}"

    def abort(self, event: Event, died: CoreDied) -> None:
        """End the run early, because the driver's whole process died at `event`."""
        node = self.world.nodes[event[0] % MAX_NODES]
        self.world.crashes.append(Crash(node.name, self.world.now, died.output, died.end))
        self.clients.end_all()

    def _run_with_faults(self) -> Steps:
        for node in self.world.nodes.values():
            self.world.start(node)
        self.clients.begin()
        self.nemesis.begin()
        yield from self.world.until(int(self.settings.time_limit_s * 1_000_000))

    def _run_healed(self) -> Steps:
        """Let the healed cluster serve, in some runs without its last leader, and read every key."""
        world, settings, clients = self.world, self.settings, self.clients
        if settings.minority and not self.changes_members:
            yield from self.liveness.check_majority(list(world.nodes.values()))
        if self.liveness.stalls:
            return
        if settings.load.clients:
            yield from world.until(world.now + LOAD_AFTER_HEAL_US)
        clients.closing = True  # an overloaded cluster would never catch up
        self.liveness.checks[Check.RECOVERY] = None
        yield from self._await_recovery("all faults were healed")
        if self._deadlines is not None and not self.not_recovered and not self.nemesis.damaged:
            members = [node for node in world.in_service if self.nemesis.operator.is_member(node.number)]
            yield from self._deadlines.expect_replies(after="catch-up", nodes=members)
        if settings.spare and not self.not_recovered and not self.changes_members:
            yield from self._check_lost_leader()
        if self.not_recovered:
            return
        reads = clients.read_all(FINAL_READ_INTERVAL_US)
        yield from world.until(world.now + reads * FINAL_READ_INTERVAL_US)
        yield from world.until(world.now + FINAL_READ_TIMEOUT_US, lambda: not clients.open)
        yield from self._check_members()
        if not self.liveness.stalls and not self.not_recovered:
            yield from self._run_drills()
        if not self.liveness.stalls and not self.not_recovered:
            yield from self._retry_unsuccessful()

    def _check_members(self) -> Steps:
        yield from self.liveness.check_members()
        if self.changes_members and not self.liveness.stalls:
            yield from self._check_new_members()

    def _run_drills(self) -> Steps:
        world, liveness = self.world, self.liveness
        if self._deadlines is None or world.crashes:
            return
        if self.nemesis.damaged or not world.recorder.reports.led:
            for check in (*BOUNDED, *sorted(self._deadlines.promised)):
                liveness.checks.setdefault(check, Obstacle.NODE_OUT if self.nemesis.damaged else Obstacle.NO_LEADER)
            return
        self.nemesis.return_leader()
        yield from Drills(world, self.clients, self.nemesis.operator, liveness, self._deadlines).run()

    def _check_lost_leader(self) -> Steps:
        """Stop the leader for good; the others must serve."""
        world, checks = self.world, self.liveness.checks
        no_leader = yield from self.liveness.await_leader()
        lost = self.nemesis.lose_leader()
        if lost is not None:
            checks[Check.LOST_LEADER] = None
            yield from self._await_recovery(f"{lost}, the leader, was lost for good")
        elif len(world.in_service) < 3:
            checks[Check.LOST_LEADER] = Obstacle.TOO_FEW
        else:
            checks[Check.LOST_LEADER] = no_leader or Obstacle.NODE_OUT

    def _check_new_members(self) -> Steps:
        """In a run that changed members, let these serve without a minority, and without their leader."""
        world, settings, liveness = self.world, self.settings, self.liveness
        chosen = {Check.MAJORITY_ALONE: bool(settings.minority), Check.LOST_LEADER: settings.spare}
        due = [check for check, is_chosen in chosen.items() if is_chosen]
        members = liveness.members
        if members is None:
            liveness.checks |= dict.fromkeys(due, Obstacle.UNCONFIRMED)
            return
        if obstacle := liveness.obstacle_to_losing(members):
            liveness.checks |= dict.fromkeys(due, obstacle)
            return
        if due:  # a removed node disturbs elections until it is shut down
            yield from world.until(world.now + LINGER_US, lambda: len(world.in_service) == len(members))
        if settings.minority:
            yield from liveness.check_majority(members)
        if settings.spare and not liveness.stalls:
            yield from self._await_recovery("all faults were healed")
            if not self.not_recovered:
                yield from self._check_lost_leader()

    def _await_recovery(self, since: str) -> Steps:
        """Run until a new write succeeds."""
        world, clients = self.world, self.clients
        since_us, has_leader = world.now, world.leader() is not None
        clients.start_probing()
        yield from world.until(world.now + RECOVERY_TIMEOUT_US, lambda: clients.served)
        if clients.served:
            if self._deadlines is not None and not has_leader:
                self._deadlines.check_election(since_us)
            yield from world.until(world.now + SETTLE_US)
        else:
            timeout_s = RECOVERY_TIMEOUT_US // 1_000_000
            self.not_recovered = f"for {timeout_s} virtual seconds after {since}, no write succeeded"

    def _retry_unsuccessful(self) -> Steps:
        """Ask the healed cluster for each operation type that has not succeeded yet, and for enough successes."""
        load, successes, operator = self.settings.load, self.successes, self.nemesis.operator
        full_load = load.clients and load.only is None and load.most is None  # otherwise the requests were chosen
        waits_us = QUICK_RETRIES_US + SLOW_RETRIES_US
        for f in sorted(self.about.requests):  # members before transfer, which needs a second voter
            tried = successes.tries[f] or (f == "members" and operator.members != operator.confirmed)
            required = f == self.settings.must_succeed or (full_load and tried)
            if f in successes.succeeded or not required:
                continue
            successes.begin_retries(f)
            sender = operator if f in ADMIN_REQUESTS else self.clients
            for attempt, wait_us in enumerate(waits_us):
                if f in successes.succeeded:
                    break
                if f == "snapshot":  # a core may refuse one that has nothing new
                    self.clients.retry("write", attempt)
                sender.retry(f, attempt)
                yield from self.world.until(self.world.now + wait_us)
        if full_load:
            yield from self._add_successes(waits_us)

    def _add_successes(self, waits_us: Sequence[int]) -> Steps:
        """Write and read until enough operations have succeeded: faults may have left the clients no time."""
        clients = self.clients
        for attempt, wait_us in enumerate(waits_us, start=len(waits_us)):  # after the numbers of earlier retries
            if sum(op.outcome == "ok" for op in clients.history) >= self.min_successes:
                return
            clients.retry("write", attempt)
            yield from self.world.until(self.world.now + wait_us)
            clients.retry("read", attempt, key="again-write")

    def _finish_recording(self) -> None:
        world, recorder = self.world, self.world.recorder
        self.clients.end_all()
        for node in world.nodes.values():
            recorder.flush_applied(node, world.now)
        for node in world.nodes.values():
            if node.up:  # a report shows a node as down if its trace ends early
                recorder.add(node, world.now, "status", node.state)
        self.nemesis.end()
