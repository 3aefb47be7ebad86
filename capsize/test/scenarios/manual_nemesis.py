"""How code injects faults, in a scenario or a test. Each is recorded, and probed when it lands and when it heals."""

import contextlib
import threading
import time
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from capsize.cluster.node import Node
from capsize.errors import CapsizeError, Refused, UsageError
from capsize.nemesis.crash_points.steps import at_known_failpoint
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import choose, fault_from_json, fault_names, find
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.schedule import Schedule, Step, step_of
from capsize.nemesis.target import check_target
from capsize.nemesis.targeting import Record
from capsize.nemesis.trigger import Failpoint
from capsize.seed import stream
from capsize.supervisor import SupervisedThread
from capsize.test.plan.recipe import build_schedule
from capsize.test.plan.run_recipes import fault_recipe
from capsize.test.plan.scenarios import split_kinds
from capsize.test.plan.why_not import refuse_impossible
from capsize.test.running import RunningTest
from capsize.test.scenarios.blocks import Blocks, block, scenario_line
from capsize.waiter import Waiter

LANDS_WITHIN_S = 30.0
"""Includes waiting for a leader as target, and for the probe."""
HEALS_WITHIN_S = 60.0
UNTIL_HEALED_S = 86_400.0
"""The planned duration of a fault that the test ends itself."""

Target = str | Node | Iterable[str | Node] | None
"""The nodes of a fault: a word such as "leader", or nodes or their names; None for the fault's default."""
PREPARED = frozenset({"clock", "monotonic", "skip"})
"""A fault with one of these needs works only on nodes that were started for it."""


class NotLanded(CapsizeError):
    """A fault, a step or a scenario did not reach its state, or a fault was not confirmed as healed."""


class InjectedFault:
    """One fault of a scenario or a test. `phases` has the recorded event of each phase: inject, probe, heal …"""

    def __init__(self, step: Step, waiter: Waiter) -> None:
        self.step = step
        self.phases: dict[str, Mapping[str, Any]] = {}
        self.waiter = waiter
        """Cancelling it heals the fault."""
        self.thread: SupervisedThread

    @property
    def targets(self) -> tuple[str, ...]:
        """The names of the nodes it hit; empty if it was skipped."""
        return tuple(self.phases.get("intend", {}).get("targets", ()))

    @property
    def landed(self) -> bool:
        """Whether its probe confirmed the effect."""
        return self.phases.get("probe", {}).get("landed") is True

    @property
    def is_decided(self) -> bool:
        """Whether it has landed, has not landed, or was skipped."""
        return not self.phases.keys().isdisjoint(("probe", "skip", "error"))

    @property
    def healed(self) -> bool:
        """Whether its probe confirmed the end of the effect."""
        return self.phases.get("heal-probe", {}).get("landed") is True

    @property
    def torn(self) -> set[str]:
        """After a power loss, the names of the nodes on which only a part of some write has survived."""
        losses = self.phases.get("probe", {}).get("detail", {}).get("lost", {})
        return {name for name, loss in losses.items() if any(file["torn"] for file in loss["files"].values())}

    def has_begun(self) -> bool:
        """Return whether it has its targets. At a crash point, a node has then reached that point."""
        return "intend" in self.phases

    def ends(self, within_s: float) -> bool:
        """Wait until it is over, healed or not; return False after `within_s` seconds."""
        self.thread.join(within_s)
        return not self.thread.is_alive()

    def reason(self) -> str:
        """Return why it did not land or was not healed, from the recorded phases."""
        for phase in ("error", "skip", "heal-probe", "probe"):
            detail = self.phases.get(phase, {}).get("detail")
            if isinstance(detail, dict) and not (phase == "heal-probe" and self.phases[phase].get("landed")):
                reason = detail.get("reason") or detail.get("error")
                return str(reason) if reason else f"the probe saw {detail}"
        return "no answer in time"


class ManualNemesis:
    """`with nemesis("kill-leader") as fault: …` injects a fault, waits until it has landed, and heals it at the end.

    In a run, `within` is the id of the scenario or step, and `waiter` ends with it. A test has neither: its faults
    become the run's schedule. `record` gets the lines instead of the history. `why_forbidden` returns why a fault of
    some name must not be injected, or "".
    """

    def __init__(
        self,
        test: RunningTest,
        within: int | None = None,
        waiter: Waiter | None = None,
        record: Record | None = None,
        why_forbidden: Callable[[str], str] | None = None,
    ) -> None:
        self.blocks = Blocks()
        self._why_forbidden = why_forbidden
        self._record = record or test.recorder.nemesis
        self._test, self._within, self._waiter = test, within, waiter or test.waiter
        self._seed = test.config.seed
        self._nths: dict[str, int] = {}
        self._faults: list[InjectedFault] = []
        self._schedule_lock = threading.Lock()
        self._closed = False

    @block
    def __call__(
        self, /, fault: str | Fault, on: Target = None, *, at: str | None = None, **fields: Any
    ) -> Generator[InjectedFault]:
        """Inject a fault, and heal it at the end of the block. Raises NotLanded if either is not confirmed."""
        __tracebackhide__ = True
        with self.healing(self.strike(fault, on, at=at, **fields)) as injected:
            yield injected

    @block
    def healing(self, injected: InjectedFault) -> Generator[InjectedFault]:
        """Heal a fault at the end of the block."""
        __tracebackhide__ = True
        try:
            yield injected
        except BaseException:
            self._release([injected])  # the caller's own error matters more than a failed heal
            raise
        self.heal(injected)

    def strike(self, fault: str | Fault, on: Target = None, *, at: str | None = None, **fields: Any) -> InjectedFault:
        """Inject a fault and return as soon as it has landed; it stays active until `heal` or the test's end.

        `fault` is a name of `capsize list faults` or an instance of a fault class. `on` overrides its target: "leader",
        "follower", "one", "minority", "majority", "all", or nodes. `at` is a crash point or a failpoint to wait for,
        such as "after rename *.tmp". `fields` are the fault's own, as in a schedule.
        """
        __tracebackhide__ = True
        return self.confirm(self.begin(fault, on, at=at, **fields))

    def begin(
        self, fault: str | Fault, on: Target = None, *, at: str | Failpoint | None = None, **fields: Any
    ) -> InjectedFault:
        """Like `strike`, but return as soon as the fault is injected, without waiting for its probe.

        With `at`, return immediately: the fault is injected later, when the node reaches that point.
        """
        __tracebackhide__ = True
        return self._inject(self._step(fault, on, at, fields))

    def _inject(self, step: Step) -> InjectedFault:
        __tracebackhide__ = True
        self._refuse(step)
        self._test.nemesis.clock.wait_while_held(self._waiter)
        injected = self._begin(step, waits_for_faults=False)
        if step.when is None:
            self._await(lambda: "inject" in injected.phases or injected.is_decided, LANDS_WITHIN_S)
        if injected.phases.get("skip", {}).get("detail", {}).get("is_blocked"):
            advice = "inject it earlier, or heal the fault in its way first"
            raise Refused(f"{scenario_line()}: {step.kind} cannot begin: {injected.reason()}; {advice}")
        return injected

    def confirm(self, injected: InjectedFault, within_s: float = LANDS_WITHIN_S) -> InjectedFault:
        """Wait for the probe of a fault. Raises NotLanded, after healing it, unless it has landed."""
        __tracebackhide__ = True
        self._await(lambda: injected.is_decided, within_s)
        if not injected.landed:
            if self._release([injected]):
                injected.ends(HEALS_WITHIN_S)
            raise NotLanded(f"{injected.step.kind} did not land: {injected.reason()}")
        return injected

    def heal(self, fault: InjectedFault | None = None) -> None:
        """Heal `fault`, or all faults. Raises NotLanded if a probe cannot confirm it."""
        __tracebackhide__ = True
        faults = [fault] if fault is not None else self.active
        if not self._release(faults):
            raise NotLanded("the cluster has stalled")
        for injected in faults:
            self._confirm_healed(injected)

    @property
    def active(self) -> list[InjectedFault]:
        """The faults that are not healed yet."""
        return [each for each in self._faults if each.thread.is_alive()]

    def follow(self, seconds: float, faults: str | Sequence[str] = ()) -> None:
        """Generate faults from the test's seed, inject them during the next `seconds`, and heal all of them.

        `faults` are names of `capsize list faults`; by default those of the test's marker.
        """
        __tracebackhide__ = True
        words = faults.split(",") if isinstance(faults, str) else list(faults) or list(self._test.plan.fault_names)
        scenarios, kinds = split_kinds(choose(words or ["none"]))
        if scenarios:
            raise Refused(f"follow: {scenarios[0].word} is a scenario; only faults can come at random times")
        plan = self._test.plan
        recipe = fault_recipe(plan.config, plan.system, kinds, seconds)
        schedule = build_schedule(recipe, plan.config, plan.system, plan.workload)
        for step in schedule.steps:
            self._refuse(step)
        began = time.monotonic()
        running: list[InjectedFault] = []
        for step in schedule.steps:
            self._test.waiter.sleep(began + step.at_s - time.monotonic(), "the time of the next fault")
            if not (step.optional and step.queue):  # spare steps of a queue have no time of their own
                running.append(self._begin(step))
        self._test.waiter.sleep(began + seconds - time.monotonic(), "the load")
        for injected in running:
            if injected.step.queue and not injected.step.is_at_crash_point:  # an upgrade goes on until its last node
                injected.ends(LANDS_WITHIN_S)
        for injected in running:
            injected.waiter.cancel()
        for injected in running:
            if injected.ends(HEALS_WITHIN_S) and ("skip" in injected.phases or not injected.phases):
                continue  # the verdict names faults that never landed
            self._confirm_healed(injected)

    def close(self) -> None:
        """Heal all faults and accept no others; takes a limited time. The session reports faults that stayed."""
        self._closed = True
        if self._release(self._faults):
            self._test.active.waiter.join([each.thread for each in self._faults], HEALS_WITHIN_S, "the last heal")

    def _release(self, faults: Sequence[InjectedFault]) -> bool:
        """Let the faults heal as soon as liveness mode allows it.

        Return False if a stall has been proved. The faults then stay in place, and the test heals them later.
        """
        clock = self._test.nemesis.clock
        clock.wait_while_held(self._waiter)
        if self._test.holds_faults:
            return False
        for injected in faults:
            injected.waiter.cancel()
        return True

    def _await(self, condition: Callable[[], object], within_s: float) -> None:
        self._waiter.until(condition, within_s, "the probe of a fault")

    def _begin(self, step: Step, *, waits_for_faults: bool = True) -> InjectedFault:
        if self._closed or (self._within is not None and self._waiter.is_cancelled):
            raise NotLanded(f"{step.kind}: the test has ended, so no fault can be injected")
        test = self._test
        began_s = test.clock.now_ns() / 1e9
        injected = InjectedFault(replace(step, at_s=round(began_s, 3)), test.active.waiter.child())

        def record(word: str, value: Mapping[str, Any]) -> None:
            phase = str(value["phase"])
            if phase in ("heal-probe", "skip"):
                held_s = test.clock.now_ns() / 1e9 - began_s
                injected.step = replace(injected.step, duration_s=round(held_s, 3))
                self._write_schedule()
            try:
                self._record(word, value if self._within is None else {**value, "within": self._within})
            finally:
                injected.phases[phase] = dict(value)  # only after it is on disk may the test continue
                self._waiter.wake()

        injected.thread = test.nemesis.begin(step, injected.waiter, record, waits_for_faults=waits_for_faults)
        self._faults.append(injected)
        self._write_schedule()
        return injected

    def _write_schedule(self) -> None:
        """Store the faults of a test so far as a schedule, so that the run can be repeated."""
        if self._within is not None:
            return
        with self._schedule_lock, contextlib.suppress(CapsizeError):  # a full disk must not prevent healing
            steps = sorted((injected.step for injected in self._faults), key=lambda step: step.at_s)
            self._test.record.write_schedule(Schedule(tuple(steps), self._seed))

    def _confirm_healed(self, injected: InjectedFault) -> None:
        __tracebackhide__ = True
        if not (injected.ends(HEALS_WITHIN_S) and injected.healed):
            where = ", ".join(injected.targets) or "no node"
            raise NotLanded(f"{injected.step.kind} on {where} was not confirmed as healed: {injected.reason()}")

    def _step(self, fault: str | Fault, on: Target, at: str | Failpoint | None, fields: Mapping[str, Any]) -> Step:
        word = next(iter(fault_names([fault])), fault) if isinstance(fault, str) else fault.word
        nth = self._nths.get(word, 0)
        if isinstance(fault, str):
            kind, rng = find(word), stream(self._seed, "hand", word, nth + (self._within or 0))
            step = step_of(kind, rng, nth, 0.0, UNTIL_HEALED_S, kind.draw(rng, nth))
        else:
            step = Step(0.0, UNTIL_HEALED_S, word, nth, fault)
        self._nths[word] = nth + 1
        if fields:
            given = {name: self._with_names(value) for name, value in fields.items()}
            step = replace(step, fault=fault_from_json({**step.fault.to_json(), **given}))
        if at is not None:
            node = "leader" if step.fault.target == "leader" and find(word).needs_status() else "one"
            when = at if isinstance(at, Failpoint) else Failpoint(place=at)
            step = replace(step, when=replace(when, node=node), fault=replace(step.fault, target=node))
        if on is not None:
            target = self._with_names(on)
            target = target if isinstance(target, str) else tuple(target)
            check_target(target, [node.name for node in self._test.cluster.nodes])
            step = replace(step, fault=replace(step.fault, target=target))
            if isinstance(step.when, Failpoint) and (isinstance(target, str) or len(target) == 1):
                step = replace(step, when=replace(step.when, node=target if isinstance(target, str) else target[0]))
        return at_known_failpoint(step, self._test.plan.system)

    def _refuse(self, step: Step) -> None:
        """Raise Refused if the backend or the system does not support the fault, or the user does not allow it."""
        if isinstance(step.fault, Scenario):
            raise Refused(f"{step.kind} is a scenario; call its function with the session instead")
        if self._why_forbidden is not None and (reason := self._why_forbidden(step.kind)):
            raise Refused(reason)
        refuse_impossible([step], self._test.plan)
        if (step.needs & PREPARED) - self._test.cluster.prepared:
            where = "the faults of the test's marker" if self._within is None else "--faults"
            raise UsageError(f"{step.kind} needs nodes that were started for it; add {step.kind} to {where}")

    def _with_names(self, value: Any) -> Any:
        """Return a value with the names of its nodes in their place, and a list in place of any other collection."""
        if value in self._test.cluster.nodes:
            return value.name
        is_collection = isinstance(value, Iterable) and not isinstance(value, str | Mapping)
        return [self._with_names(each) for each in value] if is_collection else value
