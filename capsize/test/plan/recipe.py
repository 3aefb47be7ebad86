"""Builds the schedule of a real cluster. Runs, hunts and tests each describe theirs as a `Recipe`."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from capsize.cluster.system import System
from capsize.config import RunConfig, SchedulePattern
from capsize.nemesis.brisk import QUEUE, paced
from capsize.nemesis.crash_points.steps import at_known_failpoint
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.outage import add_outages
from capsize.nemesis.rollout import add_rollout, other_kinds
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.schedule import Schedule, Step, by_time, generate_schedule
from capsize.nemesis.target import asks_for_status
from capsize.nemesis.trigger import BecomesLeader, Serving
from capsize.test.plan import time_faults
from capsize.test.plan.crash_points import fit_crashes
from capsize.test.plan.fairness import explain_unfair, explain_unwanted
from capsize.test.plan.membership_overlaps import add_membership_overlaps, aim_at_founder
from capsize.test.plan.triggered_faults import add_triggered_faults
from capsize.workloads import Workload

DEPOSED = ("leader", "leader-minority")
"""Targets that leave a majority without its leader. It elects another one."""
STORM = SchedulePattern(mix="storm", fault_interval=3.0, fault_duration="0.3-2")


@dataclass(frozen=True, slots=True)
class Recipe:
    """What a schedule consists of, before the seed and the system decide its details."""

    kinds: tuple[type[Fault], ...]
    """The random faults. Long outages and upgrades get steps of their own; the mix schedules the others."""
    span_s: float
    """How long the random faults go on."""
    pattern: SchedulePattern
    outage_s: float
    """How long the long outages last together."""
    every_s: Mapping[str, float] = field(default_factory=dict[str, float])
    """The intervals of the requests and crashes that come beside the other faults."""
    fixed: tuple[Step, ...] = ()
    """Steps that are already decided: scenarios, or the stages of an upgrade."""
    at_rare_states: bool = False
    """Whether further faults hit nodes that log a rare state."""
    overlaps_members: bool = False
    """Whether further faults meet the changes of members."""
    is_default: bool = False
    """Whether these are default faults: the first half of `kinds` comes first, and no crash point has to be reached."""
    max_required: int | None = None
    """How many short faults of the queue the load waits for; None: the first of each kind."""
    # Only hunts use the rest.
    storm: tuple[type[Fault], ...] = ()
    """Those of `kinds` that strike at random times, whatever the mix."""
    gap_s: float = 0.0
    """How long the cluster serves between two queued faults."""
    calm_s: float = 0.0
    """How long the queue of faults waits at the start."""
    needs_one: bool = False
    """Whether only the first fault must land, instead of the first of each kind."""
    upgrades_anywhere: bool = False
    only_fair: bool = False
    """Whether to leave out the variants of faults that are unfair to the system or to the workload."""

    def without(self, names: Collection[str]) -> Recipe:
        """Return the recipe without the random faults of these names."""
        return replace(self, kinds=tuple(kind for kind in self.kinds if kind.word not in names))


def build_schedule(recipe: Recipe, config: RunConfig, system: System, workload: Workload) -> Schedule:
    """Return the schedule for a recipe. The same arguments give the same schedule; nothing is checked or started."""
    schedule = _generate(recipe, config)
    if recipe.at_rare_states:
        schedule = add_triggered_faults(schedule, system)
    if recipe.pattern.mix == "brisk":
        schedule = replace(schedule, steps=by_time([_pace(step, recipe, config, system) for step in schedule.steps]))
    schedule = replace(schedule, steps=by_time([*schedule.steps, *recipe.fixed]))
    schedule = aim_schedule(schedule, [*recipe.kinds, *{type(step.fault) for step in recipe.fixed}], system)
    schedule = fit_crashes(schedule, config, system, optional=recipe.is_default)
    schedule = time_faults.fit_skips(schedule, workload, system)
    if recipe.overlaps_members:
        schedule = add_membership_overlaps(aim_at_founder(schedule), system)
    if recipe.only_fair:
        schedule = schedule.only([step for step in schedule.steps if _is_fair(step.fault, config, system)])
        schedule = time_faults.only_allowed(schedule, config, system, workload)
    return add_rollout(schedule, recipe.kinds, config.nodes, recipe.span_s, anywhere=recipe.upgrades_anywhere)


def _generate(recipe: Recipe, config: RunConfig) -> Schedule:
    """Return the random faults as the seed gives them."""
    seed, span_s = config.seed, recipe.span_s
    mixed = [kind for kind in other_kinds(recipe.kinds) if not kind.is_outage and kind not in recipe.storm]
    schedule = generate_schedule(
        seed, mixed, span_s, pattern=recipe.pattern, every_s=recipe.every_s, ranked=recipe.is_default
    )
    if recipe.max_required is not None:
        spare = [step for step in schedule.steps if step.queue == QUEUE and not step.optional][recipe.max_required :]
        steps = (replace(step, optional=True) if step in spare else step for step in schedule.steps)
        schedule = replace(schedule, steps=tuple(steps))
    storm = generate_schedule(seed, recipe.storm, span_s, pattern=STORM)
    schedule = replace(schedule, steps=by_time([*schedule.steps, *storm.steps]))
    schedule = add_outages(schedule, recipe.kinds, config.nodes, span_s, recipe.outage_s)
    if not recipe.needs_one:
        return schedule
    first = min(schedule.steps, key=lambda step: bool(step.fault.beside_s or step.when), default=None)
    return replace(schedule, steps=tuple(replace(step, optional=step is not first) for step in schedule.steps))


def _is_fair(fault: Fault, config: RunConfig, system: System) -> bool:
    if isinstance(fault, Scenario):
        return not explain_unwanted(type(fault), config, system)
    return not explain_unfair(fault, system)


def _pace(step: Step, recipe: Recipe, config: RunConfig, system: System) -> Step:
    """Let the cluster decide when a step of a brisk schedule begins and ends."""
    if step.queue or step.fault.is_outage:
        step = paced(step, system, config.timeout_s)
    if step.queue != QUEUE:
        return step
    if step.optional and isinstance(step.when, Serving):
        step = replace(step, when=replace(step.when, for_s=recipe.gap_s))
    return replace(step, at_s=max(step.at_s, recipe.calm_s))


def aim_schedule(schedule: Schedule, faults: Sequence[type[Fault]], system: System) -> Schedule:
    """Return the schedule with targets that suit the system.

    Without `status` the leader is unknown, so faults that need not hit the leader get any node as their target. Faults
    that make sense only on the leader keep their target. Random failpoints are replaced by ones that the system has.
    """
    schedule = at_known_failpoints(schedule, system)
    if "status" in system.capabilities():
        return _extend_past_elections(schedule, system.election_s)
    free = {fault.word for fault in faults if not fault.needs_status()}
    return replace(
        schedule,
        steps=tuple(
            replace(step, fault=replace(step.fault, target="one"))
            if step.kind in free and asks_for_status(step.fault.target)
            else step
            for step in schedule.steps
        ),
    )


def at_known_failpoints(schedule: Schedule, system: System) -> Schedule:
    """Return the schedule with failpoints that the system has, or that its disk shows."""
    return replace(schedule, steps=tuple(at_known_failpoint(step, system) for step in schedule.steps))


def _extend_past_elections(schedule: Schedule, election_s: float) -> Schedule:
    """Let each leader that is cut off stay so until another one has led for at least half of the planned duration.

    Such a cut usually lasts about as long as planned. Longer ones would leave little time with a quorum.
    """

    def extend(step: Step) -> Step:
        cut_off = isinstance(step.fault, Partition) and step.fault.shape == "isolate" and step.fault.target in DEPOSED
        if not election_s or not cut_off or step.until is not None or step.fault.is_outage:
            return step
        led_s = max(step.duration_s / 2, step.duration_s - election_s)
        until = BecomesLeader(delay_ms=round(led_s * 1000))
        return replace(step, duration_s=round(max(step.duration_s, led_s + election_s), 3), until=until)

    return replace(schedule, steps=tuple(map(extend, schedule.steps)))
