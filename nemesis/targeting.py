"""Chooses the nodes that a step of the schedule hits, and records the step in the history."""

import logging
import threading
from collections.abc import Callable, Collection, Generator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from capsize.history.cluster.roster import MIN_VOTERS
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.crash_points.steps import chooses_point
from capsize.nemesis.fault import Fault, Plan, Situation, Skip
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.group_choice import GroupChoice
from capsize.nemesis.outage import fits_outage, takes_nodes
from capsize.nemesis.schedule import Step
from capsize.nemesis.schedule_clock import ScheduleClock
from capsize.nemesis.state.connectivity import Cuts, drops
from capsize.nemesis.target import LOGS, OF_LEADER, OF_VOTERS, QUORUMS, WITHOUT_LEADER
from capsize.nemesis.trigger import ANSWER_S, LogMatches, StepsDone
from capsize.seed import stream
from capsize.waiter import Waiter

log = logging.getLogger(__name__)

Record = Callable[[str, Mapping[str, Any]], object]
"""Writes one line of the nemesis into the history: the kind of fault, and the value."""
LeaderOf = Callable[[], tuple[str | None, int | None]]
"""Returns the current leader and its term."""

LEADER_POLL_S = 0.1
TARGET_POLL_S = 0.2
TARGET_WAIT_S = 2.0
"""How much longer than its own duration a fault waits for a target: enough for one or two elections.

The first fault of a kind waits until the load ends, because a kind that never landed makes the verdict unknown.
"""
OF_ANY_GROUP = frozenset({"status", "failpoints", "arm"})
"""A fault that needs other hooks aims at the main group, because those hooks speak of it."""
QUEUED_WAIT_S = 10.0
"""How long a required step of a queue waits for a target."""
DRAWS = 20
"""How often a declined fault draws its targets, to find other ones."""


class Intent(NamedTuple):
    """A step that has begun, with the leader of that moment, and its time on the schedule's clock."""

    number: int
    step: Step
    targets: tuple[str, ...]
    leader: str | None
    time_ns: int


@dataclass(slots=True)
class Shared:
    """What the steps of one schedule share. `planning`: only one step at a time may choose and reserve its targets.

    `under_way` describes the active faults by their numbers.
    """

    seed: int
    active: ActiveFaults
    record: Record
    leader: LeaderOf
    clock: ScheduleClock
    waiter: Waiter
    """Is cancelled when the faults must end."""
    steps: StepsDone
    planning: threading.Lock
    under_way: dict[int, str]
    late: set[int] = field(default_factory=set[int])
    """The faults for which the load goes on: the first of a kind if it had to wait."""
    had_turn: set[str] = field(default_factory=set[str])
    """The kinds of faults that have looked for a target; a long outage only when other faults have let it begin."""
    aimed_at: dict[int, tuple[str, ...]] = field(default_factory=dict[int, tuple[str, ...]])
    """The targets of the active faults, by their numbers; without requests that run beside other faults."""
    begun: dict[int, Fault] = field(default_factory=dict[int, Fault])
    """The faults that have their targets, and are not healed yet."""
    exclusive: dict[int, str] = field(default_factory=dict[int, str])
    """The kinds of the exclusive faults that are active, or wait for others to end; by their numbers."""
    recovered: list[str] = field(default_factory=list[str])
    """The nodes that the last healed fault had hit; only the leader of that time, if it was one of them."""
    group_choice: GroupChoice = field(default_factory=GroupChoice)
    unproven: set[int] = field(default_factory=set[int])
    """The required faults of queues between their plan and their probe. A crash could keep them from landing."""
    intents: list[Intent] = field(default_factory=list[Intent])
    waits_for_faults: bool = True
    """False if the code that waits for the step is also the one that would have to heal the faults in its way."""


class Targeting:
    """One step of a schedule, until its targets are chosen."""

    def __init__(self, number: int, step: Step, shared: Shared) -> None:
        self.number = number
        self.step = step
        self.shared = shared
        self.fault = step.fault
        self._is_probed = False
        """Whether the fault is in place, or the step is over."""
        self._line: dict[str, Any] = {"id": number, "kind": step.kind, "fault": step.fault.to_json()}
        if step.fault.does is not None:
            self._line["does"] = sorted(step.fault.does)
        if step.when is not None:
            self._line["when"] = step.when.to_json()
        if step.until is not None:
            self._line["until"] = step.until.to_json()
        self._intent: dict[str, Any] = {}
        self._intended = False
        self._declined_in: dict[tuple[str, ...], int] = {}
        """The latest try that the system declined, by the plan's last target: for a transfer, the new leader."""
        self._group: str | None = None
        self._of_role: tuple[str, ...] | None = None
        if step.role is not None:
            self._of_role = tuple(name for name in shared.active.names if shared.active.node(name).role == step.role)

    def _choose_group(self) -> None:
        """Choose the group of this step, and let the questions of this thread mean it."""
        active, fault = self.shared.active, self.fault
        if not active.asks:
            return
        group = self.step.group
        means_a_group = fault.target in OF_VOTERS or any(trigger.hooks for trigger in self.step.triggers)
        if group is None and means_a_group and fault.hooks <= OF_ANY_GROUP:
            rng = stream(self.shared.seed, "group", self.step.kind, self.step.nth)
            group = self.shared.group_choice.choose(active.groups, self._of_role or active.names, MIN_VOTERS, rng)
        active.admin.aim_at(group)
        self._group = active.admin.group
        kind = FAULTS.get(self.step.kind.partition("@")[0])
        if self._role_lacks_voters() and kind is not None and not kind.needs_status():
            target = WITHOUT_LEADER.get(str(fault.target), fault.target)
            has_no_minority = target == "minority" and len(self._of_role or ()) < MIN_VOTERS
            self.fault = replace(fault, target="one" if has_no_minority else target)

    def _hosts_of_hooks(self) -> tuple[str, ...] | None:
        """Return the only nodes on which the fault's hooks can act: those of its group. None for any."""
        if self._group is None or self.fault.hooks <= OF_ANY_GROUP:
            return None
        return self.shared.active.groups.voters(self._group)

    def _role_lacks_voters(self) -> bool:
        """Return whether the step aims at a role that lacks voters of the group. Targets then count its own nodes."""
        voters = self.shared.active.groups.voters(self._group)
        return self._of_role is not None and not set(voters) <= set(self._of_role)

    def _why_not_aimed(self) -> Skip | None:
        """Return why the step's role or group does not exist."""
        active = self.shared.active
        if self._of_role == ():
            return Skip(f"no node has the role {self.step.role}")
        if self._group is not None and self._group not in active.groups.names:
            return Skip(f"no node reports the group {self._group}", passing=True)
        return None

    @contextmanager
    def _planned(self, until_ns: int) -> Generator[Plan | None]:
        """Choose the targets, and reserve them until the end; None if the fault was skipped."""
        if not self.fault.is_outage:
            self.shared.had_turn.add(self.step.kind)
        try:
            yield self._plan(until_ns)
        finally:
            if self.fault.is_outage and self.number in self.shared.begun:
                self.shared.active.set_away(())
            self.shared.begun.pop(self.number, None)
            self.shared.unproven.discard(self.number)
            self.shared.exclusive.pop(self.number, None)
            self.shared.active.quorum.unreserve(self.number)
            self.shared.active.unclaim(self.number)
            self.shared.aimed_at.pop(self.number, None)

    def _plan(self, until_ns: int) -> Plan | None:
        fault, shared = self.fault, self.shared
        if not self._claim():
            return None
        if (fault.exclusive or fault.is_outage) and self.step.nth == 0 and not self.step.optional:
            shared.late.add(self.number)  # the load goes on until the cluster is whole again
        plan, began_s = self._resolve(until_ns), shared.waiter.now_s()
        while isinstance(plan, Skip) and plan.passing and self._waits(until_ns):
            if plan.by_fault and not shared.waits_for_faults and shared.waiter.now_s() > began_s + TARGET_WAIT_S:
                self.skip(plan.reason, is_blocked=True)
                return None
            if fault.exclusive and self.number not in shared.exclusive:
                shared.active.unclaim(self.number)  # it may wait for a fault that needs the claim, such as an upgrade
            if not shared.waiter.sleep(TARGET_POLL_S, "a target"):
                break
            if not self._claim():
                return None
            plan = self._resolve(until_ns)
        if isinstance(plan, Skip):
            self.skip(plan.reason)
            return None
        return plan

    def _claim(self) -> bool:
        """Wait until no other fault has what this one claims; return False, and skip it, if the load ends first."""
        fault, shared = self.fault, self.shared
        while fault.claims and not shared.active.claim(self.number, fault.claims, is_shared=fault.shares_claim):
            if self.step.nth == 0 and not self.step.optional:
                shared.late.add(self.number)
            if not shared.waiter.sleep(LEADER_POLL_S, "the end of another fault"):
                self.skip(f"another fault was changing the {fault.claims} until the end of the load")
                return False
        return True

    def _resolve(self, until_ns: int) -> Plan | Skip:
        """Choose the targets now. Every attempt uses the same random numbers, so only the cluster can differ."""
        if self._why_not_aimed() is not None:  # its group may have ended
            self._choose_group()
        if skip := self._why_not_aimed():
            return skip
        shared = self.shared
        situation = self._situation(until_ns)
        while shared.clock.is_held:  # a new leader does not end liveness mode, only its first write does
            if not shared.clock.wait_while_held(shared.waiter):
                return Skip("the load ended while the cluster stalled")
            situation = self._situation(until_ns)
        return self._reserve(situation)

    def _reserve(self, situation: Situation) -> Plan | Skip:
        """Choose and reserve the targets in this situation, without waiting."""
        fault, shared = self.fault, self.shared
        cost: dict[str, Any] = {}
        with shared.planning:
            situation = replace(situation, away=shared.active.away)
            plan = self._wait_for_outage() or self._wait_for_turn() or self._draw_plan(situation)
            if isinstance(plan, Plan) and self._of_role and not set(plan.targets) <= set(self._of_role):
                plan = Skip(f"it would hit {', '.join(plan.targets)}, and not only the role {self.step.role}")
            if isinstance(plan, Plan) and self._restarts_with_state() and shared.active.asks:
                forgets = shared.active.admin.forgets(plan.targets)
                plan = Skip(forgets) if forgets else plan
            if isinstance(plan, Plan) and self._disturbs(plan):
                plan = Skip(f"another fault is aimed at {' or '.join(plan.targets)}", passing=True)
            if isinstance(plan, Plan):
                gone = plan.targets if fault.impairs and not plan.cuts else ()
                left = shared.active.quorum.remaining(plan.cuts, gone, voters=self._voters() or situation.voters)
                cost = {"cuts": drops(plan.cuts), "leaders_possible": list(left.leaders)} if plan.cuts else {}
                keeps_quorum = situation.quorum == "keep" or (bool(situation.away) and takes_nodes(fault))
                if keeps_quorum and not (left.quorum and self._spares_all_groups(plan.cuts, gone)):
                    plan = Skip(f"the quorum would be lost without {', '.join(plan.targets)}", passing=True)
                else:
                    shared.active.quorum.reserve(self.number, gone, plan.cuts)
                    shared.begun[self.number] = fault
                    if self._has_one_chance:
                        shared.unproven.add(self.number)
                    if fault.is_outage:
                        shared.active.set_away(plan.targets)
                        shared.had_turn.add(self.step.kind)
                    if not fault.beside_s:
                        shared.aimed_at[self.number] = situation.nodes if fault.picks_leader else plan.targets
        if isinstance(plan, Skip):
            if not shared.begun:  # it does not wait for other faults, so they need not wait for it
                shared.exclusive.pop(self.number, None)
            return plan
        self._line["targets"] = list(plan.targets)
        self._intent = {"leader": situation.leader, "term": situation.term, **cost}
        if self._group is not None:
            self._intent["group"] = self._group
        return plan

    def _draw_plan(self, situation: Situation) -> Plan | Skip:
        """Return the fault's plan. It aims at a node for which the system has declined it never, or longest ago."""
        rng = stream(self.shared.seed, "target", self.step.kind, self.step.nth)
        declined: list[Plan] = []
        for _ in range(DRAWS):
            plan = self.fault.plan(situation, rng, self.shared.active)
            if isinstance(plan, Skip) or plan.targets[-1:] not in self._declined_in:
                return plan
            declined.append(plan)
        return min(declined, key=lambda plan: self._declined_in[plan.targets[-1:]])

    def _spares_all_groups(self, cuts: Cuts, gone: Collection[str]) -> bool:
        """Return whether every named group would keep its quorum."""
        active = self.shared.active
        voter_sets = active.groups.voter_sets() if active.groups.are_named else ()
        return all(active.quorum.remaining(cuts, gone, voters=voters).quorum for voters in voter_sets)

    def _wait_for_outage(self) -> Skip | None:
        """Return why the fault must wait because it does not fit a long outage, or is one that another does not fit."""
        away, nodes = sorted(self.shared.active.away), self.shared.active.fewest_voters
        if away and not fits_outage(self.fault, nodes):
            return Skip(f"it cannot run during the long outage of {', '.join(away)}", passing=True)
        if self.fault.is_outage:
            for other in list(self.shared.begun.values()):
                if not fits_outage(other, nodes):
                    return Skip(f"it cannot begin during {other.word}", passing=True)
        return None

    @property
    def _has_one_chance(self) -> bool:
        return bool(self.step.queue) and not self.step.optional and not self.fault.beside_s

    def _wait_for_turn(self) -> Skip | None:
        """Return why the fault must wait because it, or another one, is exclusive or must not be disturbed."""
        shared = self.shared
        if self._has_one_chance and any(isinstance(other, AtCrashPoint) for other in list(shared.begun.values())):
            return Skip("a node is down after a crash point", passing=True)
        if chooses_point(self.step) and shared.unproven:
            return Skip("another fault was being injected", passing=True)
        for number, kind in list(shared.exclusive.items()):
            if number != self.number:
                return Skip(f"no other fault may run beside {kind}", passing=True)
        if self.fault.exclusive:
            shared.exclusive[self.number] = self.step.kind
            if shared.begun:
                return Skip("another fault is active", passing=True)
        return None

    def _restarts_with_state(self) -> bool:
        """Return whether the fault restarts a node that must keep its state, unlike a replaced member."""
        fault, active = self.step.fault, self.shared.active
        if "remove_member" in fault.hooks and active.asks and "restarts" in active.admin.system.unfair:
            return False
        return "restarts" in (fault.does or ())

    def _disturbs(self, plan: Plan) -> bool:
        """Return whether a queued transfer would undo another fault, by moving leadership from or to its targets."""
        if not self.step.queue or not self.fault.beside_s or "transfer_leadership" not in self.fault.hooks:
            return False
        return any(name in targets for targets in list(self.shared.aimed_at.values()) for name in plan.targets)

    def _situation(self, until_ns: int) -> Situation:
        """Return the state of the cluster. If the fault needs a leader, wait for one."""
        shared, target = self.shared, self.fault.target
        leader, term = self._leader()
        while leader is None and target in OF_LEADER and self._waits(until_ns):
            if not shared.waiter.sleep(LEADER_POLL_S, "a leader") or self._why_not_aimed():
                break
            leader, term = shared.leader()
        quorum = self.step.quorum if self.fault.impairs else ""
        voters = self._voters() if quorum or target in QUORUMS else None

        def quorum_without(names: Any) -> bool:
            if (quorum == "keep" or target == "keep-quorum") and not self._spares_all_groups({}, names):
                return False
            return shared.active.quorum.remaining({}, names, voters=voters).quorum

        return Situation(
            shared.active.names,
            leader,
            term,
            old_leader=shared.active.admin.old_leader(leader) if target == "old-leader" else None,
            last_index=shared.active.admin.last_index() if target in LOGS else {},
            quorum_without=quorum_without,
            quorum=quorum,
            recovered=tuple(shared.recovered),
            voters=None if self._role_lacks_voters() else shared.active.groups.voters(self._group),
            among=self._of_role or self._hosts_of_hooks(),
        )

    def _leader(self) -> tuple[str | None, int | None]:
        """Return the leader and its term. After a trigger every moment counts, so do not wait long for an answer."""
        if self.step.when is None:
            return self.shared.leader()
        at_rare_state = isinstance(self.step.when, LogMatches) and self.step.optional
        if at_rare_state and not isinstance(self.fault.target, str):  # it may last for milliseconds
            return None, None
        return self.shared.active.admin.leader(ANSWER_S)

    def _waits(self, until_ns: int) -> bool:
        """Return whether the fault, which would have ended at `until_ns`, goes on waiting for a target."""
        if self.step.queue and self.step.optional and self.fault.beside_s:  # the next one comes soon
            return False
        if not self.step.optional and self.step.queue and self.shared.exclusive.keys() - {self.number}:
            return True
        if self.step.queue and not self.fault.beside_s:  # the next one must not wait for long
            waited_s = self.step.duration_s + (self.shared.clock.now_ns() - until_ns) / 1e9
            return waited_s < (TARGET_WAIT_S if self.step.optional else QUEUED_WAIT_S)
        if self.step.nth == 0:
            self.shared.late.add(self.number)
            return True
        return self.shared.clock.now_ns() < until_ns + int(TARGET_WAIT_S * 1e9)

    def _voters(self) -> tuple[str, ...] | None:
        """Return the current voters if the step needs them to compute a quorum, and the system reports them."""
        needed = self.step.quorum or self.fault.target in QUORUMS
        return self.shared.active.admin.voters() if needed and self.shared.active.asks else None

    def _until_ns(self) -> int:
        return self.shared.clock.now_ns() + int(self.step.duration_s * 1e9)

    # -- recording ---------------------------------------------------------------------------------------------
    def _intend(self, detail: Mapping[str, Any]) -> None:
        self._intended = True
        targets, now_ns = tuple(self._line["targets"]), self.shared.clock.now_ns()
        self.shared.intents.append(Intent(self.number, self.step, targets, self._intent.get("leader"), now_ns))
        self._record("intend", detail=self._intent | dict(detail))

    def skip(self, reason: str, **more: Any) -> None:
        """Record the skip; of an optional fault only if it was intended, or is a queue's first of its kind."""
        if self.step.optional and not self._intended and not (self.step.queue and self.step.nth == 0):
            log.debug("%s: %s", self.step.kind, reason)
            return
        self._record("skip", landed=False, detail={"reason": reason, **more})

    def _record(self, phase: str, **more: Any) -> None:
        value = {"targets": [], **self._line, "phase": phase, **more}
        try:
            self.shared.record(self.step.kind, value)
        except Exception:  # a full store must not keep a fault from being healed; the runner sees the same error
            log.debug("a nemesis line was not recorded: %s", self.step.kind)
