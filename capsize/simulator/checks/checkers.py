"""Hands a finished run to the checkers. `analysis/checkers.py` lists them, beside those of real runs."""

from capsize.analysis.checkers import run_checkers
from capsize.analysis.simulation.evidence import SimulatedEvidence
from capsize.analysis.simulation.facts import SimulationFacts
from capsize.history.verdict import Verdict
from capsize.simulator.run import Run


def check_simulation(run: Run) -> Verdict:
    """Check linearizability, Raft's invariants, recovery and crashes. The anomalies are not explained."""
    return run_checkers(evidence_of(run)).merged()


def evidence_of(run: Run) -> SimulatedEvidence:
    """Return everything that the verdict on a finished run depends on."""
    world, successes = run.world, run.successes
    reporting = [] if run.about.traces else world.in_service
    facts = SimulationFacts(
        nodes=[node.name for node in run.nodes.values()],
        full_traces=run.about.traces,
        changes_members=run.changes_members,
        min_successes=run.min_successes if run.settings.load.only is None else 1,  # a shrunk trial has few requests
        crashes=world.crashes,
        broken_rule=world.violation,
        missed=run.missed,
        stalls=run.liveness.stalls,
        not_recovered=run.not_recovered,
        liveness_checks=run.liveness.checks,
        last_states={node.name: run.liveness.status(node) if node.up else {} for node in reporting},
        never_succeeded={f: successes.describe_failure(f) for f in successes.never_succeeded},
        must_succeed=run.settings.must_succeed or None,
        elections=[(term, candidacy) for (_, term), candidacy in world.recorder.elected.items()],
        reports=world.recorder.reports,
        landed=run.nemesis.landed,
        virtual_s=round(run.now / 1e6, 3),
        answered=run.world.events_answered,
    )
    return SimulatedEvidence(facts=facts, recorded=run.history(), events=run.facts)
