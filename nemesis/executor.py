"""The nemesis: executes a schedule.

Each step starts at its time in its own thread, so faults can overlap, and a slow fault delays no other. A step with a
trigger starts to wait for the trigger at that time. The steps of a queue share one thread, except a long outage
and a crash at a point: the queue goes on beside them. Scenarios are left to the run.
"""

import itertools
import logging
import math
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from capsize.cluster.cluster import leading
from capsize.history.clock import Clock
from capsize.history.cluster.crash_points import KnownPoints
from capsize.nemesis import brisk
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.crash_points.injection import CrashPointInjection
from capsize.nemesis.crash_points.watch import CrashPointWatch
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.faults.membership import MembershipNotes, RemoveMember, gives_up_members
from capsize.nemesis.faults.skip_time import LONGEST_S, SkipTime
from capsize.nemesis.injection import Injection
from capsize.nemesis.outage import fits_outage
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.schedule_clock import ScheduleClock
from capsize.nemesis.targeting import LeaderOf, Record, Shared
from capsize.nemesis.trigger import StepsDone
from capsize.supervisor import SupervisedThread
from capsize.waiter import Waiter

log = logging.getLogger(__name__)

HEALED_POLL_S = 0.005
OUTAGE_POLL_S = 0.1
OUTAGE_END_S = 2.5
"""In the last seconds of a long outage no optional step overtakes a required one: it would outlast the outage."""


class Nemesis:
    """Runs one schedule. Call `start`, then `stop`, which heals everything and may be called twice.

    `begin` injects one more fault at any time. `owed` is that of `StepsDone`. While `clock` is held, no fault begins
    or is healed. The schedule follows `running_clock`, which leaves out the times in which capsize was suspended.
    """

    def __init__(
        self,
        schedule: Schedule,
        active: ActiveFaults,
        *,
        record: Record,
        leader: LeaderOf,
        clock: Clock,
        running_clock: Clock | None = None,
        owed: Callable[[], bool] = bool,
    ) -> None:
        self.schedule = schedule
        self.under_way: dict[int, str] = {}
        self._active = active
        self.clock = ScheduleClock(running_clock or clock)
        active.clock, active.record = clock, record
        self._waiter = active.waiter.child()
        """Is cancelled when the load ends."""
        self._shared = Shared(
            schedule.seed,
            active,
            record,
            leader,
            self.clock,
            self._waiter,
            StepsDone(active, self._waiter, owed),
            threading.Lock(),
            self.under_way,
        )
        self._threads: dict[SupervisedThread, Step] = {}
        self._by_hand: list[Waiter] = []
        self._numbers = itertools.count(len(schedule.steps) + 1)
        """For faults by hand. The number of a step is its position in the schedule."""
        self._first_steps = sum(not (step.queue or step.optional or step.nth) for _, step in self._steps)
        """The number of timed steps that are the first of their kind, and have not begun."""
        self._began_ns = 0
        self._optional_until_s = math.inf
        self._crash_points = CrashPointWatch(self._shared, schedule.crash_points or KnownPoints())
        self._timeline = SupervisedThread("nemesis", self._follow)

    def start(self, *, optional_until_s: float = math.inf) -> None:
        """Start the schedule. Its times count from now. Queues leave out optional steps after `optional_until_s`."""
        self._began_ns = self.clock.now_ns()
        self._optional_until_s = optional_until_s
        if any(step.is_at_crash_point for step in self.schedule.steps):
            self._crash_points.start()
        queues: dict[str, list[tuple[int, Step]]] = {}
        for number, step in self._steps:
            if step.queue:
                queues.setdefault(step.queue, []).append((number, step))
                if not step.optional:
                    self._shared.late.add(number)
        for name, steps in queues.items():
            thread = SupervisedThread(name, self._follow_queue, steps, optional_until_s)
            self._threads[thread] = steps[0][1]
            thread.start()
        self._timeline.start()

    @property
    def _steps(self) -> list[tuple[int, Step]]:
        """The steps other than scenarios, with their numbers."""
        return [each for each in enumerate(self.schedule.steps, start=1) if not isinstance(each[1].fault, Scenario)]

    @property
    def late(self) -> bool:
        """Whether the load should go on, because the first fault of a kind is late."""
        return bool(self._shared.late) or (self.clock.held_s > 0 and self._first_steps > 0)

    @property
    def without_turn(self) -> set[str]:
        """The kinds of queued faults and long outages that have not had their turn."""
        return {step.kind for _, step in self._steps if step.queue or step.fault.is_outage} - self._shared.had_turn

    def stop(self, *, timeout_s: float = 30.0, waiter: Waiter | None = None) -> None:
        """Start no further fault, wait until the active ones have healed, and undo what is left.

        Cancelling `waiter` ends that wait early.
        """
        waiter = waiter or self._active.waiter
        began_s = waiter.now_s()
        for of_faults in (self._waiter, *self._by_hand):
            of_faults.cancel()
        self.clock.release()
        waiter.join([self._timeline], timeout_s, "the last heal")  # it may still add a thread
        waiter.until(lambda: not self._healing(), timeout_s, "the last heal", every_s=HEALED_POLL_S)
        waited_s = min(timeout_s, waiter.now_s() - began_s)
        late = self._healing()
        self._crash_points.stop()
        had_no_leader = bool(late) and self._active.has_no_leader()
        errors = self._active.heal_all()
        # A member that the system does not take back is no problem of the harness.
        blames_system = had_no_leader or bool(self._active.notes(MembershipNotes).refused)
        for thread, step in late.items():
            if not (step.fault.claims == "members" and blames_system):
                self.report(f"the fault {thread.name} was not healed within {waited_s:.0f} s")
        for name, error in errors.items():
            self.report(f"{name} was not healed: {error}")

    def _healing(self) -> dict[SupervisedThread, Step]:
        """Return the faults that are not over. A hook may hang for long, so not those of members that stay removed."""
        alive = {thread: step for thread, step in list(self._threads.items()) if thread.is_alive()}
        if alive and gives_up_members(self._active):
            return {thread: step for thread, step in alive.items() if not isinstance(step.fault, RemoveMember)}
        return alive

    def report(self, problem: str) -> None:
        """Record a problem of the nemesis itself. It counts on the axis "harness" of the verdict."""
        try:
            self._shared.record("nemesis", {"id": -1, "phase": "error", "detail": {"error": problem}})
        except Exception:  # a full store must not keep anything from being healed; the runner sees the same error
            log.debug("a nemesis line was not recorded: %s", problem)

    def _follow(self) -> None:
        for number, step in self._steps:
            if step.queue:
                continue
            if not self._wait_for(step):
                return
            if not step.optional and step.nth == 0:
                self._first_steps -= 1
            self._begin(self._injection(number, step, self._shared))

    def _follow_queue(self, steps: Sequence[tuple[int, Step]], optional_until_s: float) -> None:
        thread = threading.current_thread()
        assert isinstance(thread, SupervisedThread)
        waiting = list(steps)
        outage_ends_s = math.inf
        while waiting:
            number, step = self._take_next(waiting, outage_ends_s)
            injection = self._injection(number, step, self._shared)
            if not self._wait_for(step) or (step.optional and self._elapsed_s() >= optional_until_s):
                injection.skip("the load ended before its turn; raise --time-limit")
            elif step.fault.is_outage:
                self._begin(injection)
                injection.wait_until_probed()
                outage_ends_s = self._elapsed_s() + step.duration_s
            elif isinstance(step.fault, AtCrashPoint):  # the next one is armed before this node starts again
                self._begin(injection)
                injection.wait_until_probed()
            else:
                thread.name, self._threads[thread] = f"{number} ({step.kind})", step
                injection.run()

    def _take_next(self, waiting: list[tuple[int, Step]], outage_ends_s: float) -> tuple[int, Step]:
        """Remove the next step from a queue. During a long outage, steps that fit overtake the others."""
        if isinstance(waiting[0][1].fault, AtCrashPoint):  # it asks for itself when a node reaches its point
            return waiting.pop(0)
        while self._active.away and not self._waiter.is_cancelled:
            only_required = self._elapsed_s() > outage_ends_s - OUTAGE_END_S and not waiting[0][1].optional
            for index, (_, step) in enumerate(waiting):
                if step.at_s > self._elapsed_s() or (step.optional and only_required):
                    break
                if fits_outage(step.fault, self._active.fewest_voters):
                    return waiting.pop(index)
            self._waiter.sleep(OUTAGE_POLL_S, "the end of an outage")
        return waiting.pop(0)

    def _injection(self, number: int, step: Step, shared: Shared) -> Injection:
        if not step.is_at_crash_point:
            return Injection(number, step, shared)
        return CrashPointInjection(
            number,
            step,
            shared,
            self._crash_points,
            follow_up=lambda step: Injection(next(self._numbers), step, self._shared).run(),
            is_hurried=self._is_hurried,
            is_too_late=lambda: step.optional and self._elapsed_s() + self.clock.held_s >= self._optional_until_s,
        )

    def _is_hurried(self) -> bool:
        """Return whether the required faults of the main queue would outlast the time limit at their pace so far."""
        required = {number for number, step in self._steps if step.queue == brisk.QUEUE and not step.optional}
        share_left = 1 - (self._elapsed_s() + self.clock.held_s) / max(self._optional_until_s, 1.0)
        return len(required) > 1 and len(required & self._shared.late) > share_left * len(required)

    def _wait_for(self, step: Step) -> bool:
        """Wait for the time of a step; return False if the load ends first."""
        return self.clock.sleep(step.at_s - self._elapsed_s(), self._waiter)

    def _elapsed_s(self) -> float:
        return (self.clock.now_ns() - self._began_ns) / 1e9

    def begin(self, step: Step, waiter: Waiter, record: Record, *, waits_for_faults: bool = True) -> SupervisedThread:
        """Inject one fault now, and return its thread. It lasts until `waiter` is cancelled, or its time is over.

        `record` writes its phases.
        """
        self._by_hand.append(waiter)
        shared = replace(self._shared, waiter=waiter, steps=StepsDone(self._active, waiter), record=record)
        shared.waits_for_faults = waits_for_faults
        if isinstance(step.fault.target, tuple) and not step.fault.hooks and self._active.asks:
            # The leader is only recorded. Asking for it would delay the fault, by a second if a node is paused.
            shared = replace(shared, leader=lambda: leading(self._active.admin.recent_statuses()))
        return self._begin(self._injection(self.next_number(), step, shared))

    def next_number(self) -> int:
        """Return an id for a fault or step that the schedule does not have."""
        return next(self._numbers)

    def skip_time(self, seconds: float) -> bool:
        """Skip time now, also after `stop`; return whether it landed. False if the schedule has no skips."""
        if not any(isinstance(step.fault, SkipTime) for step in self.schedule.steps):
            return False
        landed: list[bool] = []

        def record(word: str, value: Mapping[str, Any]) -> None:
            self._shared.record(word, value)
            if value["phase"] == "probe":
                landed.append(value["landed"])

        step = Step(0.0, 0.0, SkipTime.word, 1, SkipTime(seconds=min(seconds, LONGEST_S)), optional=True)
        waiter = self._active.waiter
        waiter.join([self.begin(step, waiter.child(), record)], math.inf, "a skip of time")
        return any(landed)

    def _begin(self, injection: Injection) -> SupervisedThread:
        number, step = injection.number, injection.step
        thread = SupervisedThread(f"{number} ({step.kind})", injection.run)
        thread.start()
        self._threads[thread] = step
        return thread
