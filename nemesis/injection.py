"""Executes one step of a schedule: trigger, target, injection, probe, heal, and a second probe.

Each phase is recorded in the history; the intention before anything is done. A fault that failed half-way is healed,
too.
"""

import contextlib
import logging
import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from capsize.errors import Declined, in_words
from capsize.nemesis.active import Errors
from capsize.nemesis.failpoint import ArmedFailpoint, Caught
from capsize.nemesis.fault import Plan, Probe, Situation, Wait
from capsize.nemesis.faults.composite.kind import Composite
from capsize.nemesis.faults.composite.steps import FaultSteps
from capsize.nemesis.faults.membership import RemoveMember, gives_up_members
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.succession import Succession, replaces_leader
from capsize.nemesis.target import no_match
from capsize.nemesis.targeting import TARGET_POLL_S, Targeting
from capsize.nemesis.trigger import POLL_S, After, AfterHeal, Failpoint, Healing, Serving, Trigger
from capsize.seed import stream
from capsize.waiter import IDLE

log = logging.getLogger(__name__)

HEAL_TRIES = 3
HEAL_AGAIN_S = 0.5
MAX_REASONS = 3
ASKED = 4
"""How often a declined request is sent again: another change may be in progress, or another node may do."""


class Injection(Targeting):
    """Executes one step; `run` returns when it is healed."""

    def run(self) -> None:
        """Wait for the trigger, if there is one, and inject the fault."""
        try:
            with self.shared.waiter.measure(self._wait_reason):
                self._run(self.step.when)
        except Exception as error:  # choosing a target sends requests, which may fail
            self._record("error", landed=False, detail={"error": in_words(error)})
            log.debug("fault %s", self.step.kind, exc_info=True)
        finally:
            self.shared.late.discard(self.number)
            self._is_probed = True

    @property
    def _wait_reason(self) -> str:
        return f"the fault {self.fault.word}"

    def wait_until_probed(self) -> None:
        """Wait, in another thread, until the fault is in place or the step is over."""
        self.shared.active.waiter.until(lambda: self._is_probed, math.inf, IDLE, every_s=POLL_S)

    def _run(self, when: Trigger | None) -> None:
        if not isinstance(when, Serving):
            self._choose_group()
        if isinstance(when, Failpoint):
            self._at_failpoint(when)
            return
        detail: dict[str, Any] = {}
        if when is not None:
            seen = self.shared.steps.wait(when)
            if seen is None:
                self.skip(f"its trigger did not occur: {when}")
                return
            detail["trigger"] = dict(seen)
            if isinstance(when, Serving):  # clients may use other groups after the wait
                self._choose_group()
            if self.fault.target == "same":
                self.fault = replace(self.fault, target=(seen["node"],))
        before: dict[str, Any] = {}
        for tries in range(1, ASKED + 1):
            with self._planned(self._until_ns()) as plan:
                if plan is None:
                    return
                declined = self._inject_and_heal(plan, detail | before, last=tries == ASKED)
            if not declined or tries == ASKED:
                return
            if not self.shared.waiter.sleep(TARGET_POLL_S, "a declined request"):
                self.skip(declined)
                return
            before = {"declined": declined}
            self._declined_in[plan.targets[-1:]] = tries

    # -- injecting ---------------------------------------------------------------------------------------------
    def _inject_and_heal(
        self,
        plan: Plan,
        detail: Mapping[str, Any],
        caught: Caught | None = None,
        *,
        resume: Callable[[], object] | None = None,
        last: bool = True,
    ) -> str:
        """Inject, probe and heal the fault; return why the system declined it, or "".

        `last` is true for the last attempt. `resume` releases a node that waits at a failpoint until the fault is
        injected. If `caught` is given without `resume`, the node has died at the failpoint.
        """
        fault, shared, active = self.fault, self.shared, self.shared.active
        until_ns = self._until_ns()
        over = self._over(plan)
        if caught is None:
            self._intend(detail)
        group = "" if self._group is None else f" of {self._group}"
        shared.under_way[self.number] = f"{self.step.kind} {','.join(plan.targets)}{group}"
        has_died = caught is not None and resume is None
        injecting = contextlib.ExitStack()
        if resume is not None:
            injecting.callback(resume)

        def confirm(errors: Errors, probe: Callable[[], Probe]) -> Wait:
            injecting.close()
            self._confirm(errors, probe, caught)
            return self._wait(until_ns, over)

        more: Mapping[str, Any] = {}
        declined = ""
        try:
            with injecting:
                if isinstance(fault, Composite):
                    steps = FaultSteps(fault, self.number, plan, active, confirm, self._begin_heal, has_died=has_died)
                    more = fault.play(steps)
                else:
                    errors = {} if has_died else fault.inject(self.number, plan, active)
                    more = fault.during(self.number, plan, active, confirm(errors, partial(fault.probe, plan, active)))
        except Declined as no:
            declined = str(no)
            if last:
                self.skip(declined)
        except Exception as error:
            self._record("error", landed=False, detail={"error": in_words(error)})
            log.debug("fault %s", self.step.kind, exc_info=True)
        finally:
            self._begin_heal(is_declined=bool(declined))
            self._heal(plan, more, recorded=last or not declined)
            shared.under_way.pop(self.number, None)
        if not declined:
            if fault.impairs and not fault.beside_s:
                leader = self._intent.get("leader")
                shared.recovered[:] = [leader] if leader in plan.targets else plan.targets
            shared.steps.note(AfterHeal.word, self.step.name)
        return declined

    def _confirm(self, errors: Errors, probe: Callable[[], Probe], caught: Caught | None) -> None:
        """Record the injection, and then its probe."""
        self._record("inject", detail=_if_any(errors))
        self.shared.steps.note(After.word, self.step.name)
        if errors:
            self._record("error", detail={"error": f"the fault failed on {', '.join(errors)}", **errors})
        result = probe()
        seen = dict(result.seen) | ({"failpoint": _caught(caught)} if caught is not None else {})
        landed = result.holds and not errors and (caught is None or caught.proven)
        self._record("probe", landed=landed, detail=seen)
        self._is_probed = True
        self.shared.unproven.discard(self.number)

    def _begin_heal(self, *, is_declined: bool = False) -> None:
        """Wait until liveness mode allows the heal, and announce it to the triggers of other steps."""
        self.shared.clock.wait_while_held(self.shared.waiter)
        if not is_declined:
            self.shared.steps.note(Healing.word, self.step.name)

    def _over(self, plan: Plan) -> Callable[[], bool]:
        """Start to watch for the `until` trigger; return a function that says whether it has occurred."""
        if self.step.until is None:
            return lambda: False
        trigger, clock = self.step.until, self.shared.clock
        observe = trigger.watch(self.shared.active, self.shared.steps)
        came_ns: list[int] = []
        succession = None
        if isinstance(trigger, Serving) and replaces_leader(self.fault) and self.shared.active.asks:
            succession = Succession(self.shared.active.admin, clock, plan.targets)

        def over() -> bool:
            if succession is not None and not succession.is_over():
                return False
            if not came_ns and observe() is not None:
                came_ns.append(clock.now_ns())
            return bool(came_ns) and clock.now_ns() >= came_ns[0] + int(trigger.delay_ms * 1e6)

        return over

    def _wait(self, until_ns: int, over: Callable[[], bool]) -> Wait:
        # A fault that had to wait for its target still lasts at least half its duration.
        clock, waiter = self.shared.clock, self.shared.waiter
        end_ns = max(until_ns, clock.now_ns() + int(self.step.duration_s * 5e8))

        def wait(seconds: float | None) -> bool:
            left_s = (end_ns - clock.now_ns()) / 1e9
            wait_s = max(0.0, left_s if seconds is None else min(seconds, left_s))
            if self.step.until is None:
                waiter.sleep(wait_s, self._wait_reason)
                return waiter.is_cancelled or clock.now_ns() >= end_ns
            asked_until_ns = clock.now_ns() + int(wait_s * 1e9)
            while not (come := over()) and clock.now_ns() < asked_until_ns:
                if not waiter.sleep(POLL_S, self._wait_reason):
                    break
            return come or waiter.is_cancelled or clock.now_ns() >= end_ns

        return wait

    def _heal(self, plan: Plan, more: Mapping[str, Any], *, recorded: bool) -> None:
        """Heal the fault, and probe the result. Without `recorded`, only failures go into the history."""
        fault, active, clock = self.fault, self.shared.active, self.shared.clock
        errors: Errors = {}
        probe: Probe | None = None
        until_ns = clock.now_ns() + int(fault.heal_within_s * 1e9)
        tries = 0
        while tries < HEAL_TRIES or clock.now_ns() < until_ns:
            if isinstance(fault, RemoveMember) and gives_up_members(active):
                return
            if tries and fault.heal_within_s:
                active.waiter.sleep(HEAL_AGAIN_S, "a heal that failed")
            try:
                errors = fault.heal(self.number, plan, active)
                if tries == 0 and recorded:
                    self._record("heal", detail=dict(more) | _if_any(errors))
                probe = None if errors else fault.heal_probe(plan, active)
            except Exception as error:  # a clean-up: repeat it, then report it, and go on
                errors = {"nemesis": in_words(error)}
            tries += 1
            if probe is not None and probe.holds:
                break
        healed = probe is not None and probe.holds
        if recorded or not healed:
            self._record("heal-probe", landed=healed, detail=dict(probe.seen) if probe is not None else {})
        if not healed and not (fault.claims == "members" and active.has_no_leader()):
            detail = {"error": "not healed", **errors, **(dict(probe.seen) if probe else {})}
            if errors and errors.keys() <= active.admin.refused_additions.keys():
                self._record("error", detail=detail, refused=sorted(errors))
            else:
                self._record("error", detail=detail)

    # -- at a failpoint ----------------------------------------------------------------------------------------
    def _at_failpoint(self, trigger: Failpoint) -> None:
        """Wait until a node reaches the failpoint. It dies there, or waits there while another fault is injected."""
        whole = self.fault
        there = whole.target in (trigger.node, (trigger.node,))
        crash = there and isinstance(whole, Kill)  # for a kill of another node, this one waits
        armed = ArmedFailpoint(
            self.number, trigger, "crash" if crash else "pause", self.shared.active, self.shared.waiter
        )
        caught = self._caught_at(trigger, armed)
        if isinstance(caught, str):
            self.skip(caught)
            return
        if there:
            self.fault = replace(whole, target=(caught.node,))
        self._line["targets"] = [caught.node]
        if crash:
            plan = Plan((caught.node,))
            self.shared.active.quorum.reserve(self.number, plan.targets, {})
            try:
                self._inject_and_heal(plan, {}, caught)
            finally:
                self.shared.active.quorum.unreserve(self.number)
            return
        try:
            with self._planned(self._until_ns()) as found:
                if found is not None:
                    self._inject_and_heal(found, {}, caught, resume=partial(armed.release, caught.node))
        finally:
            armed.release(caught.node)

    def _caught_at(self, trigger: Failpoint, armed: ArmedFailpoint) -> Caught | str:
        """Wait until a node that matches the trigger reaches the failpoint; or return why none did.

        No matching node, a node that is down, or one that another fault takes down: all that may change, so try again.
        """
        aim, shared = trigger.node, self.shared
        whole, self.fault = self.fault, replace(self.fault, target=aim)
        passed: dict[str, None] = {}
        try:
            while True:
                situation = self._situation(self._until_ns())
                if not shared.clock.wait_while_held(shared.waiter):
                    return "the load ended while the cluster stalled"
                names = situation.resolve(aim, stream(shared.seed, "target", self.step.kind, self.step.nth))
                caught = self._wait_at(names[0], situation, armed) if names else no_match(aim)
                if isinstance(caught, Caught):
                    return caught
                if armed.over or not shared.waiter.sleep(TARGET_POLL_S, "a target"):
                    before = [why for why in passed if why != caught][:MAX_REASONS]
                    return f"{caught}; before that, {', '.join(before)}" if before else caught
                passed[caught] = None
        finally:
            self.fault = whole

    def _wait_at(self, name: str, situation: Situation, armed: ArmedFailpoint) -> Caught | str:
        if not self.shared.active.node(name).process().alive:
            return f"{name} is down"
        if self._line.get("targets") != [name]:  # record it only once for each node
            self._line["targets"] = [name]
            self._intent = {"leader": situation.leader, "term": situation.term}
            self._intend({"armed": armed.failpoint})
        aims_at_leader = self.fault.target == "leader"
        return armed.wait(name, lambda: self.shared.leader()[0] if aims_at_leader else None)


def _if_any(errors: Errors) -> dict[str, Any]:
    return {"errors": errors} if errors else {}


def _caught(caught: Caught) -> dict[str, Any]:
    return {key: value for key, value in (("node", caught.node), ("code", caught.code), ("said", caught.line)) if value}
