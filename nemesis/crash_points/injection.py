"""Executes a step whose trigger is a crash point.

The disk holds the server in its system call. Only then does the step record its intent and inject its fault, so an
armed point changes nothing for the checkers. While a node waits there, the step never waits for another fault: it lets
the node go on, and arms the point again.
"""

import math
from collections.abc import Callable
from dataclasses import replace
from functools import cache

from capsize.cluster.agent.results import ReachedPoint
from capsize.cluster.disk.crash_points import ANY_TARGET
from capsize.history.cluster.crash_points import CRASH_POINT, DEPOSED, LEADER, RECOVERING, SWITCHES
from capsize.history.cluster.fault_table import fault_facts
from capsize.history.cluster.roster import MIN_VOTERS
from capsize.nemesis.crash_points.armed_disks import ArmedDisks, Points
from capsize.nemesis.crash_points.choice import Choice
from capsize.nemesis.crash_points.watch import CrashPointWatch
from capsize.nemesis.fault import Plan
from capsize.nemesis.faults.admin_requests import TransferLeadership
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.faults.membership import MembershipNotes
from capsize.nemesis.injection import Injection
from capsize.nemesis.promotion import promote
from capsize.nemesis.step import Step
from capsize.nemesis.targeting import Shared
from capsize.nemesis.trigger import ANY_POINT, LOG, VERBS, Failpoint, RecordedPoint, Trigger
from capsize.seed import stream
from capsize.waiter import IDLE

POLL_S = 0.1
RANK_S = (1.5, 0.2)
"""Steps take these in turn: one waits for the best points, and the next one works through the others."""
HURRIED_CRASHES = 4
"""A run whose required faults are late gets only this many crashes."""
STARTED_WITHIN_S = 0.5
"""A server may reach a point before the heal that starts it is over."""
LEADS_WITHIN_S = 5.0
SERVE_S = 0.5
STOPPED = ("down", "off")


class CrashPointInjection(Injection):
    """`follow_up` executes a further step. `is_hurried` says whether required faults need the rest of the load."""

    def __init__(
        self,
        number: int,
        step: Step,
        shared: Shared,
        watch: CrashPointWatch,
        *,
        follow_up: Callable[[Step], object],
        is_hurried: Callable[[], bool] = bool,
        is_too_late: Callable[[], bool] = bool,
    ) -> None:
        super().__init__(number, step, shared)
        assert isinstance(step.when, Failpoint)
        self._trigger, self._watch, self._follow_up, self._is_hurried = step.when, watch, follow_up, is_hurried
        self._is_too_late = is_too_late
        self._disks = ArmedDisks(number, shared.active, shared.waiter)
        self._facts = fault_facts(step.fault.word)
        self._waited_s = 0.0
        """The time in which a crash would have been possible."""
        self._chance_ns: int | None = None
        self._obstacle: str | None = None

    @property
    def _wait_reason(self) -> str:
        return IDLE if isinstance(self.fault, AtCrashPoint) else super()._wait_reason

    def _run(self, when: Trigger | None) -> None:
        if not isinstance(self.fault, AtCrashPoint) or self.step.group is not None:
            self._choose_group()
        self._watch.start()
        self.shared.had_turn.add(self.step.kind)
        try:
            name = self._strike()
        finally:
            self._disks.disarm()
        if name is None:
            self.skip(self._why_not_reached())
        elif isinstance(self.fault, AtCrashPoint) and self.fault.then_lead:
            self.shared.late.discard(self.number)
            self._let_lead(name)

    def _strike(self) -> str | None:
        """Inject and heal the fault at a point; return the node that reached it, or None if none did in time."""
        deadline_ns = self.shared.clock.now_ns() + (self._trigger.within_s or math.inf) * 1e9
        while not (self.shared.waiter.is_cancelled or self._is_too_late() or self.shared.clock.now_ns() >= deadline_ns):
            self._disks.arm(self._wanted_points())
            if (name := self._disks.wait(POLL_S)) is None:
                continue
            if self._may_stop_now(name) and (reached := self._disks.reached_point(name)) and self._hit(name, reached):
                return name
            self._disks.disarm()
            self.shared.waiter.sleep(POLL_S / 2, IDLE)
        return None

    def _why_not_reached(self) -> str:
        if not self._watch.known()[1].seen:
            return "the server changed no file in its data folder"
        if self._obstacle is not None:
            return f"a node reached the crash point, but {self._obstacle}"
        return f"its trigger did not occur: {self._trigger}; the report lists the crash points"

    # -- which nodes are armed, and where ----------------------------------------------------------------------------
    def _wanted_points(self) -> dict[str, Points]:
        if self.shared.clock.is_held or self.shared.exclusive:
            return {}
        names, place = self._candidates(), self._trigger.place
        if place == ANY_POINT:
            return self._chosen_points(names)
        if isinstance(self._trigger, RecordedPoint):
            return dict.fromkeys(names, Points([], {place: True}, self._trigger.nth))
        if not place.endswith(LOG):
            return dict.fromkeys(names, Points([place], {}, self._trigger.nth))
        if (log := self._watch.log_file()) is None:
            return {}
        return dict.fromkeys(names, Points([], dict.fromkeys(_points_of_log(place, log), True), self._trigger.nth))

    def _candidates(self) -> list[str]:
        """Return all nodes that the trigger may mean now. The first one to reach a point is hit."""
        active, aim, leader = self.shared.active, self._trigger.node, self._leader()[0]
        names = [name for name in self._of_role or active.names if name not in active.away]
        if aim == "one":
            return names
        if aim == "recovered":
            return [name for name in names if self._is_recovering(name)]
        rng = stream(self.shared.seed, "target", self.step.kind, self.step.nth)
        if aim == "leader":
            return [name for name in names if name == leader]
        self.fault = replace(self.step.fault, target=aim)
        situation = replace(self._situation(0), quorum="")
        return [name for name in situation.resolve("followers" if aim == "follower" else aim, rng) if name in names]

    def _chosen_points(self, names: list[str]) -> dict[str, Points]:
        """Choose the points of each node. Only the best ones are worth a moment without a quorum."""
        watch, is_hurried = self._watch, self.step.optional and self._is_hurried()
        if is_hurried and len(watch.crashed) >= HURRIED_CRASHES:
            return {}
        rank_s = RANK_S[0 if is_hurried else self.step.nth % len(RANK_S)]
        armed = cache(Choice(*watch.known(), power=self._facts.loses_unsynced, rank_s=rank_s).armed)
        serves = self._serves()
        is_calm = serves and not watch.inspected
        chosen: dict[str, Points] = {}
        has_chance = False
        for name in names:
            state, is_spare = watch.state(name), self._is_spare(name)
            if is_hurried and state == LEADER:
                continue
            if not is_spare and (self._is_recovering(name) or not serves):
                continue
            if not self._is_recovering(name):
                has_chance |= is_spare and is_calm
                points = armed(state, self._waited_s if is_spare else 0.0, only_rare=not is_calm)
            else:  # a recovery is over too soon to wait for anything
                points = armed(state, 2 * rank_s if rank_s == min(RANK_S) else 0.0, only_rare=True)
            chosen[name] = Points([f"{switch} **" for switch in SWITCHES], points, self._trigger.nth)
        now_ns = self.shared.clock.now_ns()
        if has_chance and self._chance_ns is not None:
            self._waited_s += (now_ns - self._chance_ns) / 1e9
        self._chance_ns = now_ns if has_chance else None
        return chosen

    def _serves(self) -> bool:
        """Return whether a majority serves in spite of the active faults. They have then had their main effect."""
        active, (leader, _) = self.shared.active, self._leader()
        has_leader = leader is not None and not active.impaired(leader) and not self._watch.is_cut_off(leader)
        is_unharmed = not any(fault.impairs for fault in list(self.shared.begun.values()))
        tells_leader = active.asks and active.admin.has("status")
        return (has_leader or is_unharmed or not tells_leader) and not self.shared.steps.owed()

    def _is_recovering(self, name: str) -> bool:
        return self._watch.state(name) in (RECOVERING, DEPOSED)

    def _is_spare(self, name: str) -> bool:
        """Return whether the quorum survives without the node, or the cluster is too small to care."""
        active = self.shared.active
        if active.fewest_voters < MIN_VOTERS:
            return True
        return all(active.quorum.remaining({}, [name], voters=voters).quorum for voters in active.groups.voter_sets())

    # -- while a node waits at a point -------------------------------------------------------------------------------
    def _may_stop_now(self, name: str) -> bool:
        """Return whether a fault on this node is fair now, and spoils no other fault."""
        active = self.shared.active
        if any(active.wanted(state, name) for state in STOPPED):
            return False
        self.shared.waiter.until(
            lambda: not any(active.held(state, name) for state in STOPPED), STARTED_WITHIN_S, IDLE, every_s=0.005
        )
        if name in active.notes(MembershipNotes).rejoining:  # before it listens, a script may be making its files
            return bool(active.node(name).agent.listeners())
        if self._trigger.place != ANY_POINT:
            return True
        if any(fault.picks_leader for fault in list(self.shared.begun.values())):
            return False
        return not self._watch.is_cut_off(name) and (not active.impaired(name) or active.held("slow", name))

    def _hit(self, name: str, reached: ReachedPoint) -> bool:
        """Inject and heal the fault; return False if that is impossible now."""
        fault, state, cause = self.step.fault, self._watch.state(name), self._watch.cause(name)
        is_there = fault.target in (self._trigger.node, (self._trigger.node,))
        self.fault = replace(fault, target=(name,)) if is_there else fault
        seen = {"point": reached.point, "node": name, "state": state, "operations": reached.operations}
        detail = {CRASH_POINT: {**seen, "cause": None if cause is None else cause.number}}
        with self._planned(0) as plan:
            if plan is None:
                return False
            if self._facts.kills and name in plan.targets:
                self._watch.add_crash(name, reached.point, state, power=self._facts.loses_unsynced)
            self._inject_and_heal(plan, detail, resume=self._disks.disarm)
        return True

    def _plan(self, until_ns: int) -> Plan | None:
        shared, claims = self.shared, self.fault.claims
        if shared.clock.is_held or shared.waiter.is_cancelled:
            return None
        if claims and not shared.active.claim(self.number, claims):
            return None
        plan = self._reserve(self._situation(until_ns))
        if isinstance(plan, Plan):
            return plan
        self._obstacle = plan.reason
        return None

    def _leader(self) -> tuple[str | None, int | None]:
        return self._watch.leader()

    def _voters(self) -> tuple[str, ...] | None:
        return self.shared.active.groups.voters(self._group)

    def _waits(self, until_ns: int) -> bool:
        return False

    # -- afterwards --------------------------------------------------------------------------------------------------
    def _let_lead(self, name: str) -> None:
        """Make the restarted node the leader, so that all clients see its state before a snapshot can replace it."""
        active, waiter, watch = self.shared.active, self.shared.waiter, self._watch
        if not active.asks or not all(map(active.admin.has, TransferLeadership.hooks)) or name in watch.inspected:
            return
        word = TransferLeadership.word
        transfer = Step(0.0, 0.0, word, 1, TransferLeadership((name,)), optional=True, queue=word)

        watch.inspected.add(name)
        try:
            if promote(
                name,
                lambda: watch.leader()[0],
                lambda _: self._follow_up(transfer),
                waiter,
                within_s=LEADS_WITHIN_S,
                every_s=2 * POLL_S,
                is_ready=lambda: not self._is_recovering(name) and not self.shared.steps.owed(),
                tries=math.inf,
                reason=IDLE,
            ):
                waiter.sleep(SERVE_S, IDLE)
        finally:
            watch.inspected.discard(name)


def _points_of_log(pattern: str, log: str) -> list[str]:
    """Return the exact points that a pattern with `<log>` names, given the log's kind of file."""
    side, verb, _ = pattern.split(" ", 2)
    points = [f"{side} {each} {log}" for each in VERBS if verb in (each, "*")]
    return points + [point + ANY_TARGET for point in points if point.startswith(f"{side} rename")]
