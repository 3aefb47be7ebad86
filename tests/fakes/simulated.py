"""A simulated run of the reference Raft, with a mutant or without, as a folder of the store."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from directed.manual import ManualSimulation

from capsize.analysis.simulation.evidence import SimulatedEvidence
from capsize.analysis.simulation.facts import SimulationFacts
from capsize.history.columns import History
from capsize.history.verdict import Anomaly, Verdict
from capsize.nemesis.schedule import Schedule
from capsize.run.testbeds import simulated_store
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.run.trial import Trial
from capsize.simulator.batch import SideBySide, Start
from capsize.simulator.checks.checkers import check_simulation, evidence_of
from capsize.simulator.drivers.reference import ReferenceRaft
from capsize.simulator.run import Run
from capsize.simulator.settings import Settings
from capsize.trace.events import TraceEvent, one_by_one

MAX_SEEDS = 80
LASTING = ("minority", "claim")


@dataclass(frozen=True)
class Simulated:
    """A finished run with its verdict."""

    run: Run
    verdict: Verdict
    history: History
    recorded: list[TraceEvent]


def executed(start: Start) -> Simulated:
    """Execute a run, and check it."""
    (run,) = SideBySide(ReferenceRaft).execute([start])
    recorded = [one for fact in run.facts for one in (one_by_one(fact) if fact.ev == "apply" else (fact,))]
    return Simulated(run, check_simulation(run), History.of(run.clients.history), recorded)


def healed_at_once(trial: Trial) -> Trial:
    """Return the trial without the faults that last beyond its schedule, for tests that pin one run's details."""
    return replace(trial, options={name: value for name, value in trial.options.items() if name not in LASTING})


def simulated(bugs: Sequence[str], seed: int, *, lasting: bool = True, **chosen: int) -> Simulated:
    """Return a generated run of the mutants, perhaps with a chosen number of `nodes` or `operations`."""
    testbed = simulated_testbed("raft", fixed={"mutant": ",".join(bugs)}, **chosen)
    trial = testbed.generate(seed)
    return executed(testbed.start(trial if lasting else healed_at_once(trial)))


def followed(bugs: Sequence[str], schedule: Schedule, nodes: int = 5) -> Simulated:
    """Return a run of some seconds with these faults."""
    last_s = max((step.at_s + step.duration_s for step in schedule.steps), default=1.0)
    settings = Settings(schedule.seed, nodes, last_s + 1, {"mutant": ",".join(bugs)}, schedule=schedule)
    return executed(lambda handle: Run(settings, ReferenceRaft().about, handle=handle))


def first_run(bug: str, wanted: Callable[[Anomaly], bool], since: int = 0) -> Simulated:
    """Return the first run, by seed (`since` which one), in which the mutant shows an anomaly that is `wanted`."""
    for seed in range(since, since + MAX_SEEDS):
        outcome = simulated([bug], seed)
        if any(map(wanted, outcome.verdict.anomalies)):
            return outcome
    raise AssertionError(f"{bug} did not show in {MAX_SEEDS} runs")


def keep(outcome: Simulated, folder: Path) -> dict[str, Any]:
    """Write the run as a store folder, its anomalies explained; return its verdict as JSON."""
    evidence = replace(evidence_of(outcome.run), recorded=outcome.history, events=outcome.recorded)
    return simulated_store.keep(evidence, folder, seed=outcome.run.seed)


def keep_simulation(sim: ManualSimulation, folder: Path) -> dict[str, Any]:
    """Write what was played in a simulation as a store folder; return its verdict as JSON."""
    evidence = SimulatedEvidence(facts=SimulationFacts(sim.names), recorded=sim.history(), events=sim.recorded)
    return simulated_store.keep(evidence, folder)
