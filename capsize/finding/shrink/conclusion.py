"""What the tries of a search add up to: the finding with its rate, its needs and its cause."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from statistics import median, median_low, mode

from capsize.checker.assumptions.fit import family_of
from capsize.finding.file import Finding
from capsize.finding.outcome import Outcome, are_related
from capsize.finding.rate import Tally
from capsize.finding.reproducer import RealReproducer
from capsize.finding.shrink.search import Search, controls_of
from capsize.finding.shrink.tries import Purpose, Try, tally_of
from capsize.run.candidate import Candidate
from capsize.version import __version__

MIN_HISTORIES = 3
"""Fewer failing histories leave too many assumptions that fit by chance."""
MIN_ROUNDS = 3


def conclude(search: Search, anomaly: str, fixed: RealReproducer, directory: Path) -> Finding:
    """Return the best finding so far. `fixed` holds the settings that shrinking never changes."""
    best, failures = search.best, [each.outcome for each in search.failures_of_best]
    names = Counter(name for outcome in failures for name in outcome.related)
    times_s = [outcome.seen_s for outcome in failures if outcome.seen_s is not None]
    without = {name: tally_of(search.log.of(control)) for name, control in controls_of(best).items()}
    point = _majority(outcome.points[0].point if outcome.points else None for outcome in failures)
    crashes = [sum(strike.point == point for strike in outcome.strikes) for outcome in failures]
    counted = _with_counted_rounds(best, failures) if search.rate_of(best).came_back else best
    name = anomaly if 2 * names[anomaly] >= len(failures) else names.most_common(1)[0][0]
    shown_in = _majority(outcome.scenario for outcome in failures) if best.kinds else None
    steps_before = _steps_before(failures, shown_in)
    faults = _common([outcome.scenario_faults for outcome in failures])
    rate = search.rate_of(best)
    if steps_before is not None:
        later = {fault for fault in faults if fault.endswith(f" in {shown_in}")}
        later -= {f"{step} in {shown_in}" for step in steps_before}
        faults = tuple(fault for fault in faults if fault not in later)
        # A replay may count runs that did not reach the scenario, so the rate must count them, too.
        rate += Tally(0, sum(each.outcome.doubts_only_scenarios for each in search.log.of(best, Purpose.MEASURE)))
    reproducer = fixed.shrunk_to(counted)
    return Finding(
        name,
        reproducer,
        directory,
        failures[-1].fingerprint,
        rate,
        round(median(times_s), 1) if 2 * len(times_s) > len(failures) else None,
        median_low(len(outcome.strikes) for outcome in failures),
        median_low(outcome.answers for outcome in failures),
        {name: tally for name, tally in without.items() if tally.tries},
        common_causes([each.outcome for each in (search.first, *search.log.tries)]),
        _common([outcome.witness or outcome.served for outcome in failures]),  # without a proof, all served kinds count
        _clean_run_s(search, best.time_limit_s if counted is best else _play_s(counted, failures)),
        search.first.outcome.run or None,
        must_survive=mode(outcome.failed_step for outcome in failures),
        landed=_usual_faults(failures) if search.log.of(best) else {},
        script=_majority(outcome.script and outcome.script.partition(":")[0] for outcome in failures),
        point=point,
        after_crashes=0 if point is None else median_low(crashes),
        file_operations=tuple(sorted({name for each in search.log.tries for name in each.outcome.file_operations})),
        shown_in=shown_in,
        scenario_points=_common([outcome.scenario_points for outcome in failures]),
        scenario_faults=faults,
        missed_points=tuple(sorted({point for outcome in failures for point in outcome.missed_points})),
        in_last_look=any(outcome.in_last_look for outcome in failures),
        unasked=_common([outcome.unasked or () for outcome in failures if outcome.in_last_look]),
        symptoms=tuple(other for other in dict.fromkeys((anomaly, *names)) if not are_related(name, other)),
        steps_before=steps_before,
        release=__version__,
        applied_conditions={
            name: failures[-1].conditions[name]
            for name in _common([list(outcome.conditions) for outcome in failures])
            if name in reproducer.config.condition_names
        },
    )


def _with_counted_rounds(best: Candidate, failures: Sequence[Outcome]) -> Candidate:
    """Turn a loop of scenarios into a fixed number of required rounds: twice as many as the slowest failure needed.

    Every failure came within these rounds, so the measured failure rate holds for them. With a time limit instead, a
    busy machine would play too few rounds, and an idle one would play more than are needed to confirm a fix.
    """
    if not best.is_loop_of_scenarios or not all(outcome.strikes for outcome in failures):
        return best
    in_round = len(best.schedule.steps)

    def rounds_for(outcome: Outcome) -> int:
        played = max(strike.step for strike in outcome.strikes) // in_round + 1
        return played if outcome.seen_s is None else 2 * played  # an anomaly without a time came after all rounds

    steps = best.unrolled.steps[: in_round * max(MIN_ROUNDS, *map(rounds_for, failures))]
    return replace(best.only([replace(step, optional=False) for step in steps]), every_s=None)


def _play_s(counted: Candidate, failures: Sequence[Outcome]) -> float:
    """Return how long the scenarios of a candidate take."""
    usual_s = median(strike.end_s - strike.start_s for outcome in failures for strike in outcome.strikes)
    return len(counted.schedule.steps) * usual_s


def _common(lists: Sequence[Sequence[str]]) -> tuple[str, ...]:
    """Return the names that are in all lists."""
    return tuple(name for first in lists[:1] for name in first if all(name in other for other in lists))


def _steps_before(failures: Sequence[Outcome], scenario: str | None) -> tuple[str, ...] | None:
    """Return what the scenario had begun in any of the failures; None unless all came before its state."""
    if scenario is None or any(each.scenario != scenario or each.steps_before is None for each in failures):
        return None
    return tuple(dict.fromkeys(name for each in failures for name in each.steps_before or ()))


def _majority(values: Iterable[str | None]) -> str | None:
    """Return the value that more than half of the failures have."""
    counts = Counter(values)
    value, times = counts.most_common(1)[0]
    return value if 2 * times > counts.total() else None


def _usual_faults(failures: Sequence[Outcome]) -> dict[str, int]:
    """Return the faults that landed before most of the failures, and how often."""
    landed = [Counter(strike.name for strike in outcome.strikes) for outcome in failures]
    usual = {name: median_low(each[name] for each in landed) for of_one in landed for name in of_one}
    return {name: times for name, times in usual.items() if times}


def _clean_run_s(search: Search, load_s: float) -> float | None:
    """Return how long a clean run of the best candidate takes: its whole load, and the cluster's start and end."""
    overheads_s = [
        max(0.0, each.outcome.seconds - (each.outcome.seen_s or each.candidate.time_limit_s))
        for each in search.log.tries
        if each.outcome.doubt is None
    ]
    return round(load_s + median_low(overheads_s), 1) if overheads_s else None


def common_causes(outcomes: Sequence[Outcome]) -> tuple[str, ...]:
    """Return the assumptions that fit every history with the anomaly, the best first.

    Some assumptions fit nearly any wrong answer. So a cause must also have stood out in most of the single runs.
    """
    fits = [outcome.fits for outcome in outcomes if outcome.came_back and outcome.fits is not None]
    if len(fits) < MIN_HISTORIES:
        return ()
    common = [name for name in dict.fromkeys(fits[0]) if all(name in each for each in fits)]
    stood_out = Counter(family_of(outcome.cause) for outcome in outcomes if outcome.came_back and outcome.cause)
    likely = [name for name in common if 2 * stood_out[family_of(name)] > len(fits)]
    return tuple(sorted(likely, key=lambda name: sum(each.index(name) for each in fits)))


def simplest_failure(failures: Sequence[Try], anomaly: str) -> Try:
    """Return the try that shows the anomaly under its own name after the fewest faults."""
    return min(failures, key=lambda each: (anomaly not in each.outcome.related, len(each.outcome.strikes)))
