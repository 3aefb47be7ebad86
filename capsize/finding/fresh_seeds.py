"""Runs a simulated finding with other seeds.

A trial repeats exactly only on the same driver. After any change of timing it is just one more random run, which may
miss a bug that is still there. Fresh seeds take the *unshrunk* trial, because shrinking leaves only what one exact
timing needs. They always come in the same order, so the same driver always gets the same verdict.
"""

from collections.abc import Generator, Iterator
from dataclasses import replace
from itertools import count, islice

from capsize.finding.outcome import are_related
from capsize.finding.rate import MAX_TRIES, Tally
from capsize.finding.reproducer import SimulatedReproducer
from capsize.run.in_order import in_groups
from capsize.run.testbeds.scripts import played
from capsize.run.testbeds.simulated import SimulatedCore
from capsize.run.trial import ScriptTrial, Trial, TrialResult
from capsize.run.workers import Workers
from capsize.seed import stream
from capsize.simulator.scripts.single_faults import single_faults

GROUP_SIZE = 8
"""This many runs share a driver."""


def fresh_trials(reproducer: SimulatedReproducer, testbed: SimulatedCore, start: int = 0) -> Iterator[Trial]:
    """Yield trials without end, from the one with the number `start`."""
    trial = reproducer.unshrunk or reproducer.trial
    faults: list[dict[int, int]] = []
    if isinstance(trial, ScriptTrial) and trial.injected:  # its fault has a position, which any change can shift
        faults = list(single_faults(played(testbed, _with_options(trial, wrong={})).decisions))
    for number in count(start):
        rng = stream(trial.seed, "fresh", number)
        seed = rng.getrandbits(48)
        if faults:
            yield _with_options(trial, wrong={str(index): choice for index, choice in rng.choice(faults).items()})
        elif isinstance(trial, ScriptTrial):
            yield _with_options(trial, timing_seed=seed)
        elif reproducer.unshrunk is None:
            yield _reseeded(_grown(trial, testbed, seed, with_new_faults=number % 2 == 1), seed)
        else:
            yield _reseeded(trial, seed)


def _with_options(trial: Trial, **options: object) -> Trial:
    return replace(trial, options={**trial.options, **options})


def _reseeded(trial: Trial, seed: int) -> Trial:
    """Return the trial with another seed, and without the lists of requests and messages that fit only the old one."""
    options = {name: value for name, value in trial.options.items() if name != "disturbed"}
    options["load"] = {name: value for name, value in options.get("load", {}).items() if name != "only"}
    if "drills" in options:
        options["drills"] = [[name, seed ^ own] for name, own in options["drills"]]
    return replace(trial, seed=seed, options=options)


def _grown(shrunk: Trial, testbed: SimulatedCore, seed: int, *, with_new_faults: bool) -> Trial:
    """Return a trial of the usual length, for a finding that has only the shrunk one."""
    kinds = {step.kind for step in shrunk.schedule.steps}
    if shrunk.options.get("disturbed"):
        kinds.add("messages")
    generated = replace(testbed, words=tuple(word for word in testbed.words if word in kinds)).generate(seed)
    longer = _with_options(shrunk, time_limit_s=generated.options["time_limit_s"])
    return replace(longer, schedule=generated.schedule) if with_new_faults else longer


def run_fresh_seeds(
    reproducer: SimulatedReproducer, testbed: SimulatedCore, workers: Workers, start: int = 0
) -> Generator[TrialResult]:
    """Yield the results of `fresh_trials` in order. Raises EndedEarly after a signal."""
    trials = islice(fresh_trials(reproducer, testbed, start), MAX_TRIES - start)
    return in_groups(testbed.execute_all, trials, GROUP_SIZE, workers, waits=True)


def tally_of_result(anomaly: str, result: TrialResult) -> Tally:
    """Return what one fresh seed adds to the rate. An unknown run counts as a miss, which is the safe side."""
    return Tally(int(any(are_related(anomaly, name) for name in result.names)), 1)


def measure_group(testbed: SimulatedCore, anomaly: str, start: int, unshrunk: Trial) -> Tally:
    """Return how often the anomaly reproduces in one group of fresh seeds, from the one with the number `start`."""
    trials = fresh_trials(SimulatedReproducer(unshrunk, unshrunk=unshrunk), testbed, start)
    results = testbed.execute_all(list(islice(trials, GROUP_SIZE)))
    return sum((tally_of_result(anomaly, result) for result in results), Tally())
