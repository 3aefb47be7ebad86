"""When capsize chooses faults of time by itself, and how long its skips are.

A test may rely on timeouts that outlast its run. So skips need a workload with timers, or an adapter that allows them.
So do wall-clock faults that only the vDSO makes possible: adapters were written when such servers had none.
"""

from dataclasses import replace
from functools import partial

from capsize.cluster.system import LIBFAKETIME, System
from capsize.config import RunConfig
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.clock import ClockFault
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.nemesis.schedule import Schedule, Step
from capsize.seed import stream
from capsize.test.plan.facts import Facts
from capsize.test.plan.missing_hooks import is_users_own
from capsize.workloads import Workload
from capsize.workloads.framework.spec_workload import SpecWorkload

LOAD_PER_SKIP_S = 10.0
NO_DISK_TIMES = "new files would look old, except on capsize's own disk (--disk fuse)"


def timer_lengths_s(workload: Workload) -> tuple[float, ...]:
    """Return the lengths of the timers that the workload sets."""
    return workload._timer_lengths_s()  # pyright: ignore[reportPrivateUsage]


def why_not_allowed(config: RunConfig, system: System, workload: Workload) -> str:
    """Return why this test may depend on time passing as usual; "" if it does not."""
    if timer_lengths_s(workload) or system.time_may_jump is True:
        return ""
    sound = () if is_users_own(config.system) else system._workloads_without_timeouts()  # pyright: ignore[reportPrivateUsage]
    if not sound:
        return "the workload has no timers, and the adapter does not set time_may_jump"
    return "" if config.workload in sound else f"the workload {config.workload} has no timers, and may rely on timeouts"


def why_not_chosen(kind: type[Fault], facts: Facts) -> str:
    """Return why a possible fault runs only if the user names it; "" if capsize may choose it."""
    not_allowed = partial(why_not_allowed, facts.config, facts.system, facts.workload)
    if "skip" in kind.needs:
        return not_allowed() or ("" if "fuse" in facts.able else NO_DISK_TIMES)
    has_library = "monotonic" in facts.able - facts.refused.keys() and LIBFAKETIME not in facts.system.unfair
    return not_allowed() if "clock" in kind.needs and not has_library else ""


def _lacks_library(system: System, backend: str) -> bool:
    return LIBFAKETIME in system.refuses(backend) or LIBFAKETIME in system.unfair


def only_allowed(schedule: Schedule, config: RunConfig, system: System, workload: Workload) -> Schedule:
    """Return a schedule that capsize has generated without the faults of time that this workload may not get."""
    if not why_not_allowed(config, system, workload):
        return schedule
    unwanted = {"skip", "clock"} if _lacks_library(system, config.backend) else {"skip"}
    return schedule.only([_if_preloaded(step) for step in schedule.steps if not step.fault.needs & unwanted])


def _if_preloaded(step: Step) -> Step:
    """Only the running process shows whether a start script hides a Go program."""
    return replace(step, fault=replace(step.fault, if_preloaded=True)) if isinstance(step.fault, ClockFault) else step


def without_skips(schedule: Schedule) -> Schedule:
    """Return the other steps of a schedule."""
    return schedule.only([step for step in schedule.steps if not isinstance(step.fault, SkipTime)])


def fit_skips(schedule: Schedule, workload: Workload, system: System) -> Schedule:
    """Return a generated schedule with skips that meet the workload's timers. Longer ones need the adapter's word."""
    if not (lengths_s := timer_lengths_s(workload)):
        return schedule

    def fit(step: Step) -> Step:
        if not isinstance(step.fault, SkipTime):
            return step
        rng = stream(schedule.seed, "skip", step.nth)
        return replace(step, fault=SkipTime.for_timers(rng, lengths_s, may_go_further=system.time_may_jump is True))

    return replace(schedule, steps=tuple(map(fit, schedule.steps)))


def default_interval_s(workload: Workload, span_s: float) -> dict[str, float]:
    """Return the time between two skips in a default run, if it differs from the usual one.

    A class with scripts gets few skips, because each skip expires the objects that its timers hold, and may depose
    the leader.
    """
    if not (isinstance(workload, SpecWorkload) and workload.has_scripts):
        return {}
    return {SkipTime.word: min(LOAD_PER_SKIP_S, max(SkipTime.beside_s, span_s / 3))}
