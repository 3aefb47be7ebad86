"""The candidates that a search on real nodes tries. None of these moves always helps, so their results compete."""

import math
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from capsize.finding.outcome import Outcome, SuspectPoint
from capsize.finding.shrink.suspects import MAX_KINDS, Suspects
from capsize.finding.shrink.tries import Try
from capsize.history.cluster.crash_points import DEPOSED, RECOVERING
from capsize.history.cluster.upgrades import UPGRADES
from capsize.nemesis import brisk
from capsize.nemesis.crash_points.steps import at_point, chooses_point
from capsize.nemesis.faults.crash_point import AtCrashPoint
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Step, by_time
from capsize.nemesis.target import is_one_node
from capsize.nemesis.trigger import Failpoint, Serving
from capsize.run.candidate import Candidate, is_scenario

LEAD_S = 1.0
"""Load before the first fault."""
TAIL_S = 3.0
"""Load after the last fault."""
TURN_S = 0.7
"""The shortest time between the starts of two faults in a loop."""
LOOP_S = 12.0
"""The load under a loop of short faults."""
LONG_LOOP_S = 40.0
MIN_LOAD_S = 6.0
WINDOW_S = 5.0
"""The faults of this time before an anomaly may have caused it together."""
SERVING_WITHIN_S = 30.0
SMALL_CLUSTER = 3
MAX_POINTS, MAX_SCENARIOS = 8, 3
PLAY_S = 3.0
"""The usual length of a scenario. Its `duration_s` is only a limit."""
MIN_OPERATIONS = 2
"""A run needs a change and a query to prove anything."""
MAX_CONCURRENCY, MAX_RATE, SHORT_TIMEOUT_S = 6, 600.0, 0.3


def loop(base: Candidate, steps: Sequence[Step]) -> Candidate:
    """Return `base` with these faults over and over, each as soon as the cluster serves again."""
    steps = [step for step in steps if step.fault.word not in UPGRADES]
    queued = [_queued(step, LEAD_S + number * TURN_S) for number, step in enumerate(steps)]
    round_s = sum(_usual_duration_s(step) + TURN_S for step in steps)
    return _repeating(base, queued, max(1, len(steps)) * TURN_S, round_s)


def _queued(step: Step, at_s: float) -> Step:
    """Return the step for a loop. One that waits for a rare state gets its own queue, or it would block the others."""
    if is_scenario(step):  # it keeps its `nth`, and so its random choices
        return replace(step, optional=False)
    takes_turns = not step.fault.beside_s and (step.when is None or isinstance(step.when, Serving | Failpoint))
    return replace(
        step,
        at_s=round(at_s, 3),
        nth=0,
        optional=False,
        queue=brisk.QUEUE if takes_turns else step.kind,
        when=step.when or Serving(at_most_s=SERVING_WITHIN_S),
    )


def single_scenarios(base: Candidate, failure: Try) -> Iterator[Candidate]:
    """Yield loops of the suspect scenarios, the likeliest first.

    A scenario needs only three nodes, and finds most bugs in its first rounds. So each suspect first gets a short loop
    on a small cluster. Next, the likeliest suspect gets the run's number of nodes and more rounds, each with different
    requests. Last, it is looped together with the scenario that preceded it, because it may depend on the state that
    this one left. The same is done for each suspect that targeted the node of the preceding scenario. Further suspects
    follow, each alone: that is still far quicker than the whole run.
    """
    steps, suspects = failure.candidate.unrolled.steps, failure.outcome.scenarios[:MAX_SCENARIOS]
    base = replace(base, schedule=replace(base.schedule, crash_points=None))
    small = base.with_options(nodes=SMALL_CLUSTER) if base.others.get("nodes", 0) > SMALL_CLUSTER else base
    for index in suspects:
        yield loop(small, [_on_any_node(steps[index])])
    for index in suspects[:1]:
        yield replace(loop(base, [_on_any_node(steps[index])]), time_limit_s=LONG_LOOP_S)
    for index in suspects:
        if index and (index == suspects[0] or steps[index].fault.target == "recovered"):
            yield loop(base, [_on_any_node(steps[index - 1]), steps[index]])
    for index in failure.outcome.scenarios[MAX_SCENARIOS : 3 * MAX_SCENARIOS]:
        yield loop(small, [_on_any_node(steps[index])])


def _on_any_node(step: Step) -> Step:
    return replace(step, fault=replace(step.fault, target="one")) if step.fault.target == "recovered" else step


def single_points(base: Candidate, failure: Try) -> Iterator[Candidate]:
    """Yield a loop for each crash point that capsize chose before the anomaly, with the fault that led there."""
    steps = failure.candidate.unrolled.steps
    base = replace(base, schedule=replace(base.schedule, crash_points=None))
    for suspect in failure.outcome.points[:MAX_POINTS]:
        if chooses_point(steps[suspect.step]):
            crash = at_point(steps[suspect.step], suspect.point, suspect.state)
            yield loop(base, [crash, *_leading_to(suspect, steps)])


def _leading_to(suspect: SuspectPoint, steps: Sequence[Step]) -> list[Step]:
    """Return the step that led to a point, if any. It leaves its node the time to get there."""
    if suspect.cause is None:
        return []
    step = steps[suspect.cause]
    if isinstance(step.fault, AtCrashPoint):
        if suspect.state not in (RECOVERING, DEPOSED):
            return []
        step = replace(step, kind=Kill.word, fault=Kill())
    if step.fault.beside_s:
        return [step]
    if suspect.state == DEPOSED and is_one_node(step.fault.target):
        step = replace(step, fault=replace(step.fault, target="leader"))
    elif step.fault.target == "same":
        step = replace(step, fault=replace(step.fault, target="one"))
    return [replace(step, when=Serving(for_s=LEAD_S, at_most_s=SERVING_WITHIN_S))]


def last_steps(failure: Try) -> Candidate:
    """Return the faults just before the anomaly in a loop, with the overlaps and distances that they had."""
    strikes, steps = failure.outcome.strikes, failure.candidate.unrolled.steps
    strikes = tuple(strike for strike in strikes if steps[strike.step].fault.word not in UPGRADES)
    if not strikes:
        return failure.candidate
    if is_scenario(steps[strikes[-1].step]):  # scenarios come before all faults
        return loop(failure.candidate, [steps[strike.step] for strike in strikes[-2:]])
    strikes = tuple(strike for strike in strikes if not is_scenario(steps[strike.step]))
    last = [strike for strike in strikes if strike.end_s >= strikes[-1].start_s - WINDOW_S]
    start_s = last[0].start_s
    moved = [replace(steps[strike.step], at_s=round(LEAD_S + strike.start_s - start_s, 3)) for strike in last]
    round_s = max(step.at_s + _usual_duration_s(step) for step in moved)
    return _repeating(failure.candidate, _require_each_kind(moved), round_s, round_s)


def _repeating(base: Candidate, steps: Sequence[Step], every_s: float, round_s: float) -> Candidate:
    """Return `base` with a loop that has time for two rounds. An upgrade cannot repeat, so it stays as it is."""
    upgrades = [step for step in base.schedule.steps if step.fault.word in UPGRADES]
    limit_s = max(LOOP_S, LEAD_S + 2 * round_s + TAIL_S, base.time_limit_s if upgrades else 0.0)
    looping = base.only(by_time([*steps, *upgrades]))
    return replace(looping, every_s=round(every_s, 3), time_limit_s=float(math.ceil(limit_s)))


def _require_each_kind(steps: Sequence[Step]) -> list[Step]:
    """Make the first step of each kind required: a run in which a kind never lands must not count as clean."""
    first = {step.kind: step for step in reversed(steps)}
    return [replace(step, optional=step is not first[step.kind]) for step in steps]


def _usual_duration_s(step: Step) -> float:
    """Return how long a step lasts. One that ends when the cluster serves takes its whole duration only in a stall."""
    if is_scenario(step):
        return PLAY_S
    if isinstance(step.until, Serving):
        return min(step.duration_s, step.until.for_s + TURN_S)
    return step.duration_s


def fewer_kinds(base: Candidate, kinds: Collection[str]) -> Candidate:
    """Return `base` with all its faults of these kinds, and no others. In a queue they then come more often."""
    steps = _require_each_kind([step for step in base.schedule.steps if step.kind in kinds])
    if base.every_s is not None or not any(step.queue for step in steps):
        return base.only(steps)
    share = len(steps) / len(base.schedule.steps)
    closer = [replace(step, at_s=round(LEAD_S + step.at_s * share, 3)) for step in steps]
    return replace(base.only(by_time(closer)), every_s=max(step.at_s for step in closer))


def without_faults(base: Candidate) -> Candidate:
    """Return a short run of `base` without any fault."""
    return shortened(replace(base.only(()), every_s=None))


def under_load_alone(base: Candidate, seen_s: float) -> Candidate:
    """Return `base` without faults, with a heavier load that lasts as long as the anomaly took to show."""
    quiet = without_faults(base)
    return replace(next(other_loads(quiet), quiet), time_limit_s=max(quiet.time_limit_s, float(math.ceil(seen_s))))


def with_workload(base: Candidate, workload: str) -> Candidate:
    """Return `base` with another workload, and all of its operations."""
    return base.with_options(workload=workload, skip_operations="")


def concentrations(best: Candidate, suspects: Suspects) -> Iterator[Candidate]:
    """Yield `best` with fewer faults or nodes, which may also fail more often. The least suspect faults go first."""
    if len(best.kinds) > 1:
        for kind in sorted(best.kinds, key=lambda kind: -[*suspects.kinds, kind].index(kind)):
            yield best.without_kind(kind)
    steps = best.schedule.steps
    if len(steps) > len(best.kinds):
        if len(best.kinds) <= MAX_KINDS:
            yield loop(best, suspects.steps(best.kinds))
        yield best.only(_require_each_kind(steps[: len(steps) // 2]))
        yield best.only(_require_each_kind(steps[len(steps) // 2 :]))
    if best.others.get("nodes", 0) > SMALL_CLUSTER:
        yield best.with_options(nodes=SMALL_CLUSTER)


def simplifications(best: Candidate) -> Iterator[Candidate]:
    """Yield `best` without its last kind of fault, with default settings, and with milder faults."""
    if len(best.kinds) == 1:
        yield best.without_kind(best.kinds[0])
    if best.settings:
        yield replace(best, settings={})
    for name in best.settings:
        yield best.without_setting(name)
    for kind in best.kinds:
        yield from best.with_milder(kind)


def fewer_operations(best: Candidate, failures: Sequence[Outcome]) -> Iterator[Candidate]:
    """Yield `best` without the kinds of operations that the simplest proof lacks: all at once, then each alone."""
    if best.has_only_scenarios:  # a scenario needs varied commands to reach its state
        return
    witness = min((outcome.witness for outcome in failures), key=len)
    served = {kind for outcome in failures for kind in outcome.served}
    spare = sorted(served - {*witness, *best.skipped_operations})
    if spare and len(witness) >= MIN_OPERATIONS:
        yield best.without_operations(spare)
    if len(served) > MIN_OPERATIONS:
        yield from (best.without_operations([kind]) for kind in spare)


def other_loads(best: Candidate) -> Iterator[Candidate]:
    """Yield `best` with loads that give a race more chances."""
    if best.has_only_scenarios:
        return
    if "concurrency" in best.others and "rate" in best.others:
        concurrency, rate = best.others["concurrency"], best.others["rate"]
        yield best.with_options(concurrency=max(concurrency, MAX_CONCURRENCY), rate=max(rate, MAX_RATE))
    if best.others.get("timeout_s", 0.0) > SHORT_TIMEOUT_S:  # a client that waits for a stuck write sends no reads
        yield best.with_options(timeout_s=SHORT_TIMEOUT_S)


def shortened(best: Candidate) -> Candidate:
    """Return `best` with a load that ends soon after the first round of its faults."""
    if best.has_only_scenarios:
        return best
    end_s = max((step.at_s + _usual_duration_s(step) for step in best.schedule.steps), default=0.0)
    return replace(best, time_limit_s=min(best.time_limit_s, max(MIN_LOAD_S, float(math.ceil(end_s + TAIL_S)))))
