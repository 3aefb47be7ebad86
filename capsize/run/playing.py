"""Plays one test in a worker, and turns its verdict into a result."""

import hashlib
import shlex
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from capsize.analysis import scenario_results
from capsize.analysis.analyze import check_stored_run, write_verdict
from capsize.analysis.ignoring import DID_NOT_RECOVER, Ignored, finding_name, names_of
from capsize.analysis.scenario_checklist import PROBLEM
from capsize.analysis.scenario_results import Outcome, Unplayed, describe_lack, results_of
from capsize.checker.cluster.expectations import IN_TIME
from capsize.checker.liveness.progress import NAME as PROGRESS
from capsize.checker.liveness.progress import QUOTA
from capsize.checker.liveness.stall import STALLS
from capsize.config import RunConfig
from capsize.diagnosis.root_cause import find_root_cause, first_sentence
from capsize.diagnosis.root_cause.consequences import DISKS
from capsize.diagnosis.suspect_scenarios import shown_ns
from capsize.errors import CapsizeError, NotReady, Refused, UsageError
from capsize.history import store
from capsize.history.cluster.conditions import played_conditions
from capsize.history.cluster.stored_timeline import read_timeline
from capsize.history.cluster.unused_disks import UNUSED_DISKS
from capsize.history.health_figures import HealthFigures
from capsize.history.json_object import JsonObject
from capsize.history.suite_record import Result
from capsize.history.verdict import Anomaly, Axis, Verdict
from capsize.nemesis.scenario import built_in_scenario
from capsize.nemesis.schedule import Schedule
from capsize.run.alarms import anomaly_names, any_succeeded, why_unknown
from capsize.run.busy_machine import can_cause_doubts
from capsize.run.result import TestResult
from capsize.run.test import Test
from capsize.run.workload_check import describe, find_unusable
from capsize.test.output.progress_listener import ProgressListener, RunProgress
from capsize.test.output.results import write_reports
from capsize.test.plan.facts import workload_of
from capsize.test.plan.planner import ClusterFactory, create_cluster
from capsize.test.runner import Finished, run
from capsize.test.scenarios.conditions import size
from capsize.text.formatting import count
from capsize.text.joining import joined
from capsize.text.progress_lines import SharedLine, WarningLine
from capsize.workloads.framework import loading

EXCUSED_BY_IGNORE = frozenset({"health", scenario_results.FIGURE})
"""The checkers whose doubts about coverage follow from any bug that ends a scenario."""
SCHEDULES = "schedules"
"""Beside the folders of tests: the schedules that they were given."""
REASON_AXES = (Axis.SAFETY, Axis.LIVENESS, Axis.HARNESS, Axis.COVERAGE)


@dataclass(slots=True)
class _Lines:
    """Keeps the lines of one test among several: the progress of all would be mixed up."""

    listener: ProgressListener | None
    kept: list[str] = field(default_factory=list[str])

    def log(self, text: str) -> None:
        if isinstance(text, WarningLine | SharedLine):
            self.kept.append(text)

    def show(self, progress: RunProgress) -> None:
        if self.listener is not None:
            self.listener.show(progress)


@dataclass(frozen=True, slots=True)
class PlayTest:
    """The task that plays a test, and stores it below `root`. With `is_verbose`, the listener also gets its lines."""

    root: Path
    argv: tuple[str, ...] = ()
    ignore: tuple[str, ...] = ()
    open_backend: ClusterFactory = create_cluster
    listener: ProgressListener | None = None
    is_verbose: bool = False

    def __reduce__(self) -> tuple[Any, ...]:
        """The listener stays in its own process."""
        return PlayTest, (self.root, self.argv, self.ignore, self.open_backend)

    def execute(self, test: Test, /) -> TestResult:
        """Play the test. Raises CapsizeError if it cannot start."""
        began_s, lines = time.monotonic(), _Lines(self.listener)
        listener = self.listener if self.is_verbose else lines
        unusable: dict[str, str] = {}
        if test.usual_workload is not None:
            usual = replace(test.config, workload=test.usual_workload)
            if unusable := find_unusable(usual, [test.config.workload], self.open_backend):
                lines.kept += describe(unusable)
                test = replace(test, config=usual)
        try:
            config = test.config if test.schedule is None else self._with_schedule(test.config, test.schedule)
            argv = self.argv or shlex.split(config.command())
            finished = run(config, self.root, test.setup, argv=argv, listener=listener, open_backend=self.open_backend)
        except (NotReady, Refused, UsageError) as error:
            is_optional = test.is_extra or any(map(built_in_scenario, test.config.faults))
            if test.is_variant or (isinstance(error, Refused) and test.setup.is_chosen and is_optional):
                return TestResult(Result.SKIPPED, str(error), seconds=time.monotonic() - began_s, unusable=(*unusable,))
            raise
        played = replace(_result_of(test, finished, self.ignore), finished=finished, unusable=(*unusable,))
        if test.config.conditions:
            played = _with_skipped_conditions(test, played, finished.folder)
        return replace(played, seconds=time.monotonic() - began_s, lines=tuple(lines.kept))

    def _with_schedule(self, config: RunConfig, schedule: Schedule) -> RunConfig:
        """Store the schedule, and return the config that follows it until the first anomaly."""
        text = schedule.to_text()
        path = self.root / config.folder_name / SCHEDULES / f"{hashlib.sha256(text.encode()).hexdigest()[:12]}.json"
        store.make_folder(path.parent)
        store.write_text(path, text)
        config = replace(config, schedule=str(path))
        can_stop = workload_of(config).model is not None
        return replace(config, stop_at_anomaly=can_stop and not config.ignores_anomalies)

    def salvage(self, test: Test, owner: str, problem: str) -> TestResult:
        """Return the result of a test whose worker, the process `owner`, was lost: its folder may prove a failure."""
        for folder in sorted((self.root / test.config.folder_name).glob(f"*-s{test.config.seed}*"), reverse=True):
            with suppress(CapsizeError):  # the worker may have ended before it had recorded anything
                facts = store.read_json(folder / store.RUN)
                if (facts.get("owner"), facts.get("test")) != (owner, test.setup.name):
                    continue
                verdict = check_stored_run(
                    folder, workload=loading.of_run(facts, flag="--workload", name=test.config.workload)
                )
                write_verdict(folder, verdict)
                finished = Finished(test.config, folder, verdict, write_reports(folder, lambda _: None))
                played = _result_of(test, finished, self.ignore)
                if verdict.valid is False or (played.result == Result.UNKNOWN and not played.is_excusable):
                    return replace(played, finished=finished)
                break
        return TestResult(Result.UNKNOWN, problem, 2, is_excusable=True, is_lost=True)


def _result_of(test: Test, finished: Finished, ignore: Sequence[str]) -> TestResult:
    verdict, scenarios = finished.verdict, results_of(finished.verdict)
    scenario = next(iter(scenarios), None) if test.scenario is not None else None
    if test.schedule is not None and not any_succeeded(verdict):  # the system may not support these requests
        return TestResult(Result.LEFT if finished.interrupted else Result.UNKNOWN, why_unknown(verdict), 2)
    if verdict.valid is False:
        excused = EXCUSED_BY_IGNORE if scenarios and test.setup.is_chosen else ()
        played = failure_of(verdict, Ignored.of(verdict, ignore, excused=excused))
        if played.result == Result.FAILED or not finished.interrupted:
            return replace(played, scenario=scenario, is_before_faults=_is_before_faults(verdict, finished.folder))
    if finished.interrupted:
        return TestResult(Result.LEFT, f"it was interrupted by {finished.interrupted}")
    if (quota := _quota_reason(verdict)) is not None:
        code = 0 if test.setup.is_chosen else verdict.exit_code
        return TestResult(Result.SKIPPED, quota, code, skipped_conditions={size.NAME: quota})
    is_missed = bool(scenarios) and all(each.outcome == Outcome.MISSED for each in scenarios)
    if is_missed and (verdict.valid is True or _doubts_only_load(verdict)):
        result = Result.SKIPPED if all(each.unplayed == Unplayed.IMPOSSIBLE for each in scenarios) else Result.MISSED
        return TestResult(
            result, scenarios[0].reason, 0 if test.setup.is_chosen else verdict.exit_code, scenario=scenario
        )
    if verdict.valid == "unknown":
        reason = next((reason for axis in REASON_AXES for reason, _ in verdict.reasons(axis)), None)
        has_raised = any(each.outcome == Outcome.UNKNOWN for each in scenarios)
        is_excusable = not has_raised and can_cause_doubts(verdict, finished.folder)
        return TestResult(Result.UNKNOWN, reason, verdict.exit_code, scenario=scenario, is_excusable=is_excusable)
    if scenario is None:
        return TestResult(Result.PASSED, ", ".join(str(each.name) for each in scenarios if each.is_reached) or None)
    if scenario.outcome == Outcome.WITHOUT_EVIDENCE:
        return TestResult(Result.PLAYED, describe_lack(scenario.lacks), scenario=scenario)
    points = f"tried {len(scenario.crashed_at)} of {count(len(scenario.crash_points), 'crash point')}"
    return TestResult(Result.PASSED, points if scenario.crash_points else None, scenario=scenario)


def _with_skipped_conditions(test: Test, played: TestResult, folder: Path) -> TestResult:
    """A test passes only under the conditions that it had. Without any, it has merely repeated the plain test."""
    if played.result not in (Result.PASSED, Result.PLAYED):
        return played
    conditions = played_conditions(store.read_json(folder / store.RUN))
    if not (skipped := {each.name: each.skipped for each in conditions if each.skipped is not None}):
        return played
    if len(skipped) == len(conditions) and test.scenario is not None and test.schedule is None:
        reason = "; ".join(dict.fromkeys(skipped.values()))
        return replace(played, result=Result.SKIPPED, reason=reason, skipped_conditions=skipped)
    reason = "; ".join(filter(None, [played.reason, f"without {joined(list(skipped))}"]))
    return replace(played, reason=reason, skipped_conditions=skipped)


def failure_of(verdict: Verdict, ignored: Ignored) -> TestResult:
    """Return the result of an invalid verdict. It is named after the first anomaly that is not ignored."""
    root_cause, left = find_root_cause(verdict), [each for each in verdict.anomalies if each.name in ignored.left]
    lead = next((each for each in root_cause.order if each.name in ignored.left), next(iter(root_cause.order), None))
    return TestResult(
        Result.FAILED if ignored.exit_code == 1 else Result.IGNORED,
        root_cause.sentence or None if lead is None else first_sentence(lead),
        ignored.exit_code,
        anomaly=DID_NOT_RECOVER if lead is None else finding_name(lead),
        known_bug=None if lead is None or lead.known_bug is None else lead.known_bug.name,
        ignored=ignored,
        alarms=anomaly_names(verdict),
        aliases=names_of(*verdict.anomalies),
        is_stall=bool(ignored.left) and all(each.name in STALLS or IN_TIME in each.details for each in left),
    )


def _quota_reason(verdict: Verdict) -> str | None:
    """Return why the server may be too small for the large values; None if the test has other doubts about safety."""
    if any(verdict.axes[axis].valid is not True for axis in (Axis.SAFETY, Axis.HARNESS) if axis in verdict.axes):
        return None
    return JsonObject.of(verdict.figures.get(PROGRESS)).text(QUOTA) or None


def _doubts_only_load(verdict: Verdict) -> bool:
    """Return whether nothing is in doubt but how much a test has sent and injected, as after a missed scenario."""
    health = JsonObject.of(verdict.figures.get("health"))
    if health.get(UNUSED_DISKS):  # no test can show whether the server's data survives
        return False
    reads = health.child("final_reads")
    is_read = (reads.whole("answered") or 0) + (reads.whole("refused") or 0) >= (reads.whole("asked") or 0)
    is_sound = all(finding.valid is True for axis, finding in verdict.axes.items() if axis != Axis.COVERAGE)
    has_problem = PROBLEM in verdict.figures.get(scenario_results.FIGURE, {})
    only_health = all(checker == "health" for _, checker in verdict.reasons(Axis.COVERAGE))
    return (
        is_read and is_sound and only_health and not has_problem and bool(HealthFigures.of(verdict.figures).successes)
    )


def _is_before_faults(verdict: Verdict, folder: Path) -> bool:
    """A missing sync does no harm by itself, and may show from the first write on. So it does not count."""
    faults = read_timeline(folder / store.HISTORY).faults.values()
    first_ns = min((each.start_ns for each in faults if each.step is None and "intend" in each.last), default=None)

    def is_early(anomaly: Anomaly) -> bool:
        at_ns = shown_ns(anomaly)
        return first_ns is None or (at_ns is not None and at_ns < first_ns)

    return any(is_early(anomaly) for anomaly in verdict.anomalies if anomaly.name not in DISKS)
