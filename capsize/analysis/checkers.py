"""All checkers of real and simulated runs, in one table.

To add one, write a function of the evidence, and add a row to `CHECKERS`. A function returns no verdict if the run
lacks its kind of evidence. The algorithms are in `checker/`, which reads no files; the functions here only hand them
their input.
"""

import shlex
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from capsize.analysis import coverage_gaps, raft_checks, scenario_checklist, scenario_results
from capsize.analysis.conclusion import CheckResults
from capsize.analysis.evidence import Evidence
from capsize.analysis.simulation import invariants as simulated_invariants
from capsize.analysis.simulation.applied_checks import list_checks
from capsize.analysis.simulation.core_rules import check_core_rules
from capsize.analysis.simulation.evidence import SimulatedEvidence
from capsize.analysis.simulation.health import check_health as check_simulated_health
from capsize.analysis.upgrades import describe_upgrade
from capsize.checker.checker import broken, checked
from capsize.checker.cluster.alarms import check_alarms
from capsize.checker.cluster.crashed import check_crashes
from capsize.checker.cluster.durability import check_durability
from capsize.checker.cluster.expectations import check_expectations
from capsize.checker.cluster.health import Health
from capsize.checker.cluster.member_answers import check_member_answers
from capsize.checker.cluster.members import check_members
from capsize.checker.cluster.observations import check_observations
from capsize.checker.cluster.polled_status import check_polls
from capsize.checker.cluster.readmission import check_readmission
from capsize.checker.cluster.refusals import check_refusals
from capsize.checker.cluster.repeated_answers import check_repeated_answers
from capsize.checker.cluster.replaced_leaders import was_asked
from capsize.checker.cluster.replica_digests import check_replicas
from capsize.checker.cluster.self_reports import check_self_reports
from capsize.checker.cluster.trouble import list_troubles, without_lost_data
from capsize.checker.cluster.unreadable_replies import check_unreadable_replies
from capsize.checker.cluster.unsynced_files import check_synced_files
from capsize.checker.linearizability import Linearizability
from capsize.checker.liveness.progress import check_progress
from capsize.checker.models import CasRegister, KeyValue, Register
from capsize.checker.spec.model import SpecModel
from capsize.checker.survival.verdict import blame_steps, check_survival
from capsize.checker.timers.coverage import lack_of_timers
from capsize.checker.workloads.revisions import check_revisions
from capsize.cluster.roles import client_names
from capsize.errors import StoreError
from capsize.history.edits import with_cells
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict, merge, with_each_anomaly
from capsize.trace.logs.self_reports import find_reports, find_uncaught

WORKLOAD = "workload"


@dataclass(frozen=True, slots=True)
class Row:
    """A check of real runs, of simulated runs, or of both."""

    real: Callable[[Evidence], list[Verdict] | Verdict | None] | None = None
    simulated: Callable[[SimulatedEvidence], list[Verdict]] | None = None

    def check(self, evidence: Evidence) -> list[Verdict]:
        """Return the verdicts on a run; none if the check is not for its kind."""
        if isinstance(evidence, SimulatedEvidence):
            return [] if self.simulated is None else self.simulated(evidence)
        result = self.real and self.real(evidence)
        return [result] if isinstance(result, Verdict) else result or []


def _check_health(evidence: Evidence) -> list[Verdict]:
    """Check that the run proves anything: operations succeeded, faults landed, and capsize itself worked."""
    config = evidence.config
    kinds = [str(kind) for kind in evidence.run.get("kinds", config.faults)]
    nodes = client_names(evidence.system.roles, evidence.nodes)
    health = Health(
        kinds,
        nodes,
        rate=config.rate,
        model=evidence.model,
        reads=evidence.reads,
        is_durable=evidence.run.get("durable") is True,
    )
    return [health.check(evidence.history)]


def _check_processes(evidence: Evidence) -> list[Verdict]:
    """Check what the servers reported about their own bugs, and the crashes that these reports do not explain."""
    logs = evidence.log_files()
    reported = check_self_reports(find_reports(logs), find_uncaught(logs), evidence.history)
    explained = {report for anomaly in reported.anomalies for report in anomaly.details["reports"]}
    crashes = check_crashes(evidence.history, explained)
    return [reported, crashes] if reported.anomalies or reported.figures else [crashes]


def _check_survival(evidence: Evidence) -> Verdict | None:
    rules = None if evidence.workload is None else evidence.workload.query_rules
    return check_survival(evidence.history, rules, evidence.model if isinstance(evidence.model, SpecModel) else None)


def _check_replies(evidence: Evidence) -> Verdict | None:
    model = evidence.model
    has_timers = isinstance(model, SpecModel) and model.longest_timer_s > 0
    is_map = isinstance(model, Register | CasRegister | KeyValue)
    nodes = client_names(evidence.system.roles, evidence.nodes)
    return check_unreadable_replies(evidence.history, nodes, evidence.reads, is_map=is_map, has_timers=has_timers)


def _check_workload(evidence: Evidence) -> list[Verdict]:
    """Run the checkers of the workload and those of --checker. If one of them breaks, the others still count."""
    own = [] if evidence.workload is None else evidence.workload.judges()
    verdicts = [checked(checker, evidence.history, evidence.budget) for checker in (*own, *evidence.user_checkers)]
    if evidence.workload is None:
        name = evidence.config.workload
        reason = (
            f"not checked by its workload {name}, because capsize does not run code that only a file names; use "
            f"capsize check {shlex.quote(str(evidence.folder))} --checker {shlex.quote(name)}"
        )
        verdicts.append(Verdict(WORKLOAD, {Axis.SAFETY: Finding("unknown", (reason,))}))
    elif isinstance(model := evidence.model, SpecModel):
        verdicts[0] = blame_steps(verdicts[0], evidence.history, evidence.workload.query_rules, model)
    if evidence.workload is not None and (unsent := evidence.workload.explain_unsent(evidence.history)):
        verdicts.append(Verdict("operations", {}, figures={"unchecked": unsent}))
    is_owed = evidence.run.get("tests_deadlines") is not False
    lacks = [lack_of_timers(verdict, evidence.timeline, is_owed=is_owed) for verdict in verdicts]
    return [*verdicts, *(lack for lack in lacks if lack is not None)]


def _check_simulated_operations(evidence: SimulatedEvidence) -> list[Verdict]:
    checkers = (Linearizability(evidence.model), *evidence.user_checkers)
    return [checked(checker, evidence.history, evidence.budget) for checker in checkers]


def _check_completeness(evidence: Evidence) -> list[Verdict]:
    """Return "unknown" if files are missing that the run should have: a check without them proves nothing."""
    not_collected = evidence.run.get("not_collected", ())
    if not_collected is None:
        because = ["the nodes' logs and traces were not collected, because capsize ended before"]
    else:
        because = [str(problem) for problem in not_collected or ()]
    if evidence.history.truncated and (error := evidence.history_error):
        because.append(f"only the history before this line was checked: {error}")
    because += map(str, evidence.run.get("internal_errors", ()))
    for node, names in evidence.missing_traces().items():
        because.append(f"{node}: its trace ({', '.join(names)}) is missing: Raft's rules were checked without it")
    return [Verdict("evidence", {Axis.HARNESS: Finding("unknown", tuple(because))})] if because else []


def _check_durability(evidence: Evidence) -> list[Verdict]:
    if not evidence.disks:
        return []
    return [check_durability(evidence.history, evidence.disks, promised=evidence.run.get("durable") is True)]


def _list_skipped_by_adapter(evidence: Evidence) -> list[Verdict]:
    """Return a verdict with figures only: the adapter's own checks that did not run, each with the reason."""
    unchecked = JsonObject.of(evidence.run.get("unchecked"))
    return [Verdict("adapter", {}, figures={"unchecked": dict(unchecked)})] if unchecked else []


def _check_synced_files(evidence: Evidence) -> list[Verdict]:
    promised = evidence.system.synced_files
    if not promised or not (unsynced := evidence.unsynced_files()):
        return []
    return [check_synced_files(evidence.history, unsynced, promised)]


def _check_alarms(evidence: Evidence) -> list[Verdict]:
    alarms = evidence.system.alarms
    if not alarms:
        return []
    logs = {node: evidence.node_log(node) for node in evidence.nodes}
    syncs = "power" not in evidence.system.unfair
    return [check_alarms(logs, alarms, evidence.history, logged_at_ns=evidence.logged_at_ns, syncs=syncs)]


def _list_untested(evidence: Evidence) -> Verdict:
    """Return a verdict with figures only: what the run could have tested, but did not."""
    history, timeline, reads = evidence.history, evidence.timeline, evidence.reads
    return coverage_gaps.find_untested(
        evidence.run,
        {fault.name.partition("@")[0] for fault in timeline.faults.values() if fault.landed},  # without its role
        replaced=not reads & history.asked or was_asked(history, reads),
        majority_lost_power=coverage_gaps.power_loss_hit_majority(timeline.landed(), len(evidence.nodes)),
        unverified=coverage_gaps.has_unverified_snapshots(timeline.faults.values()),
    )


CHECKERS: Mapping[str, Row] = {
    "core-rules": Row(simulated=check_core_rules),
    "health": Row(_check_health),
    "trouble": Row(lambda evidence: list_troubles(evidence.timeline)),
    "crashes": Row(_check_processes),
    "polled-state": Row(lambda evidence: [check_polls(evidence.history)]),
    "observations": Row(lambda evidence: check_observations(evidence.history)),
    "replicas": Row(lambda evidence: [check_replicas(evidence.history)]),
    "survival": Row(_check_survival),
    "readmission": Row(lambda evidence: [check_readmission(evidence.history)]),
    "refusals": Row(lambda evidence: check_refusals(evidence.timeline)),
    "replies": Row(_check_replies),
    "expectations": Row(lambda evidence: check_expectations(evidence.timeline)),
    "members": Row(lambda evidence: check_members(evidence.history)),
    "member-answers": Row(lambda evidence: check_member_answers(evidence.timeline)),
    "progress": Row(lambda run: check_progress(run.history, run.nodes, run.reads, run.system.start_timeout_s)),
    WORKLOAD: Row(_check_workload, simulated=_check_simulated_operations),
    "raft-invariants": Row(raft_checks.check_invariants, simulated=simulated_invariants.check_invariants),
    "dumped-logs": Row(raft_checks.check_dumped_logs),
    "evidence": Row(_check_completeness),
    "durability": Row(_check_durability),
    "adapter": Row(_list_skipped_by_adapter),
    "synced-files": Row(_check_synced_files),
    "repeated-answers": Row(lambda evidence: check_repeated_answers(evidence.history)),
    "revisions": Row(lambda evidence: check_revisions(evidence.history) if evidence.system.revisions else None),
    "alarms": Row(_check_alarms),
    "upgrade": Row(lambda evidence: describe_upgrade(evidence.run, evidence.timeline, evidence.nodes)),
    scenario_results.FIGURE: Row(lambda evidence: scenario_checklist.list_scenarios(evidence.timeline, evidence.run)),
    "untested": Row(_list_untested),
    "simulated-health": Row(simulated=check_simulated_health),
    "applied-checks": Row(simulated=list_checks),
}
"""No checker depends on another. Their order is that of the reasons in a verdict."""
OF_SOUND_PART = (WORKLOAD, "polled-state", "evidence")
"""The checks of a history that breaks off. The others would miss faults and requests that the nodes' files show."""


def _without_nodes(anomaly: Anomaly) -> Anomaly:
    """Return an anomaly whose operations name no node: a client that routes its requests may have used any."""
    return replace(anomaly, operations=tuple(replace(op, node=None) for op in anomaly.operations))


def run_checkers(evidence: Evidence) -> CheckResults:
    """Run all checkers. One that breaks answers "unknown", never valid.

    Raises StoreError or HistoryError if a file of the run is unusable.
    """
    history = evidence.history  # here, so that an unreadable history is an error and not a broken checker
    results: dict[str, Sequence[Verdict]] = {}
    is_whole = isinstance(evidence, SimulatedEvidence) or not history.truncated or evidence.history_error is None
    for name in CHECKERS if is_whole else OF_SOUND_PART:
        try:
            results[name] = CHECKERS[name].check(evidence)
            if not isinstance(evidence, SimulatedEvidence):
                results[name] = [without_lost_data(verdict, evidence.timeline) for verdict in results[name]]
        except StoreError:
            raise
        except Exception as error:
            results[name] = [broken(name, error)]

    if not isinstance(evidence, SimulatedEvidence) and evidence.system.client_routes:
        history = with_cells(history, list(range(len(history))), node=-1)
        results = {name: [with_each_anomaly(each, _without_nodes) for each in its] for name, its in results.items()}

    def merge_with(of_workload: Sequence[Verdict]) -> Verdict:
        by_checker = {**results, WORKLOAD: of_workload}
        return merge(evidence.name, [verdict for verdicts in by_checker.values() for verdict in verdicts])

    return CheckResults(results[WORKLOAD], merge_with, history, evidence.model, evidence)
