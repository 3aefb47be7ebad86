"""One run, from a config to a verdict: load and faults by a schedule, then the checkers and the report.

A run goes on after a failure if `further_clusters.py` says so. Each cluster then has its own folder and verdict.
"""

from __future__ import annotations

import gc
import itertools
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from capsize.analysis.ignoring import Ignored
from capsize.analysis.scenario_checklist import CLUSTER
from capsize.config import RunConfig
from capsize.errors import CapsizeError, Refused, StoreError
from capsize.history import store
from capsize.history.cluster.schedule_steps import begun_scenarios
from capsize.history.verdict import Verdict
from capsize.nemesis.scenario import Scenario
from capsize.report.stored_run import FINDING
from capsize.run.cluster_run import ClusterRun
from capsize.run.further_clusters import EndedCluster, FurtherClusters, NextCluster
from capsize.run.interrupts import EndedEarly, Interrupted, Interruption, interruptible
from capsize.run.output.progress_listener import ProgressListener
from capsize.run.output.record import RunRecord
from capsize.run.output.results import add_clusters, write_reports
from capsize.run.phases.ending import Ending
from capsize.run.phases.load_phase import LoadPhase
from capsize.run.plan.named_faults import keeps_skips, require_named_faults
from capsize.run.plan.planner import ClusterFactory, create_cluster, plan_run
from capsize.run.scenarios.player import ScenarioPlayer
from capsize.run.timers.steps import TimeSteps
from capsize.text.progress_lines import warning

RUNS_PER_COLLECTION = 10
"""A run leaves garbage cycles, perhaps with an adapter's open files. Python's own full collection never becomes due,
because each check resets its counters (`gc_pause.py`)."""
TRIAL_FOLDER = "skip-trial"
"""In the folder of a run that started again: the files of its first start."""

_run_numbers = itertools.count(1)


@dataclass(frozen=True, slots=True)
class Finished:
    """A finished run with its verdict. If it took several clusters, this is the one that gives the verdict."""

    config: RunConfig
    """Its command repeats the run; `--faults default` is still in it."""
    folder: Path
    verdict: Verdict
    report: Path | None
    interrupted: str = ""
    """The signal that ended the run early, or ""."""
    faults: tuple[str, ...] = ()
    """The faults of the config, or the default faults that were chosen."""
    families: Mapping[str, str | None] | None = None
    """For a default run of a campaign: each family of faults, with the reason if it is impossible."""
    given: RunConfig | None = None
    """The user's options, without those that were generated for this run."""
    clusters: tuple[Finished, ...] = ()
    """All clusters of the run in their order, including this one; empty if there was only one."""
    is_coverage_excused: bool = False
    """Whether its coverage does not count, as when it ended early and a further cluster has played the rest."""

    def ignored(self, ignore: Sequence[str]) -> Ignored:
        """Return what `--ignore` makes of the verdict, with the names that any cluster showed."""
        names = (name for each in self.clusters or [self] for name in Ignored.of(each.verdict, ignore).names)
        ignored = Ignored.of(self.verdict, ignore, is_coverage_excused=self.is_coverage_excused)
        return replace(ignored, names=tuple(dict.fromkeys(names)))


OnFinished = Callable[[Finished], object]


def run(
    config: RunConfig,
    root: Path,
    *,
    argv: Sequence[str] = (),
    listener: ProgressListener | None = None,
    open_backend: ClusterFactory | None = None,
    campaign: str = "",
    on_finished: OnFinished | None = None,
    on_failure: OnFinished | None = None,
    ignore: Sequence[str] = (),
    library_module: str | None = None,
    is_generated: bool = False,
) -> Finished:
    """Run one test and return it with its verdict; `campaign` is the name of its campaign, if it has one.

    `on_finished` gets it earlier: before the last cluster is gone, which may take long. `on_failure` gets each invalid
    cluster after which the run goes on. A failure that `ignore` names gives the verdict only if nothing else is wrong.
    `library_module` is the program that simulates the system's Raft library beside a run with default faults
    (`library_process.py`). `is_generated` says that capsize chose the faults of `config`, so that the run may do
    without them.

    Raises CapsizeError if there is nothing to check, for example for an unknown fault or an unavailable backend. After
    Ctrl-C or SIGTERM, the run heals, checks what it recorded, and cleans up.
    """
    clusters = FurtherClusters(config, ignore)
    runner = _Runner(clusters, root, argv, listener, open_backend, campaign, library_module, is_generated)
    planned = clusters.first
    with interruptible() as interruption:
        interruption.gentle = True  # each cluster has its own, which ends this one
        while True:
            with ExitStack() as removal:
                following = runner.play(planned, interruption, removal)
                if following is None:
                    finished = runner.conclude(interruption.by)
                    if on_finished is not None:
                        on_finished(finished)
                    break
                if (last := runner.report_last()).verdict.valid is False and on_failure is not None:
                    on_failure(last)
            planned = following
        return replace(finished, interrupted=interruption.by)


class _CannotSkip(Exception):
    """The trial of a skip has failed, in the run with this folder."""

    def __init__(self, reason: str, folder: Path) -> None:
        super().__init__(reason)
        self.reason, self.folder = reason, folder


class _Runner:
    """Runs the clusters of one run, one after the other."""

    def __init__(
        self,
        clusters: FurtherClusters,
        root: Path,
        argv: Sequence[str],
        listener: ProgressListener | None,
        open_backend: ClusterFactory | None,
        campaign: str,
        library_module: str | None,
        is_generated: bool,
    ) -> None:
        self._clusters, self._root, self._argv, self._listener = clusters, root, argv, listener
        self._open_backend, self._campaign = open_backend or create_cluster, campaign
        self._library_module, self._is_generated = library_module, is_generated
        self._no_skips: str | None = None
        self._finished: list[Finished] = []
        self._session: ClusterRun | None = None
        """The latest cluster that has a verdict."""
        self._reported: set[Path] = set()

    def play(self, planned: NextCluster, interruption: Interruption, removal: ExitStack) -> NextCluster | None:
        """Run and check one cluster, and return the next one. `removal` gets the clean-up.

        Raises CapsizeError only for the first cluster: what the earlier ones have found must not be lost.
        """
        clusters = self._clusters
        if clusters.ended and interruption.by:
            clusters.give_up(f"the run was interrupted ({interruption.by})")
            return None
        if planned.purpose is not None:
            self._log(f"go on     cluster {planned.number} plays {planned.purpose}")
        try:
            ended = self._attempt_twice(planned, removal)
        except CapsizeError as error:
            if not clusters.ended:
                raise
            problem = f"cluster {planned.number} did not run: {error}"
            self._log(warning(problem))
            if not (planned.is_again and isinstance(error, Refused)):  # other options may rule a scenario out
                clusters.give_up(problem)
            return None
        return clusters.after(ended, signal=interruption.by)

    def _attempt_twice(self, planned: NextCluster, removal: ExitStack) -> EndedCluster:
        try:
            return self._attempt(planned, removal, trial=None)
        except _CannotSkip as error:  # no clock can be turned back, so the run needs a new cluster
            trial = error.with_traceback(None)
        removal.close()
        self._no_skips = trial.reason
        return self._attempt(planned, removal, trial=trial)

    def _attempt(self, planned: NextCluster, removal: ExitStack, *, trial: _CannotSkip | None) -> EndedCluster:
        interruption, config = removal.enter_context(interruptible()), planned.config
        try:
            if next(_run_numbers) % RUNS_PER_COLLECTION == 0:
                gc.collect()
            plan = replace(plan_run(config), no_skips=self._no_skips, assignment=planned.assignment)
            record = RunRecord(plan, self._root, argv=self._argv, campaign=self._campaign)
            session = ClusterRun(plan, record, listener=self._listener, interruption=interruption)
            session.open(self._open_backend)
        except Interrupted as interrupted:
            raise EndedEarly(
                f"interrupted by {interrupted.by} before the load began; nothing was recorded, nothing is left running"
            ) from None
        removal.callback(session.close)
        if any(each.verdict.valid is False for each in self._finished):
            self._link_latest()
        scenarios = ScenarioPlayer(session)
        load = LoadPhase(session, scenarios)
        if self._clusters.may_take_several:
            names = dict.fromkeys(step.kind for step in session.plan.schedule.steps if isinstance(step.fault, Scenario))
            record.update(**{CLUSTER: {"number": planned.number, "scenarios": [*names], "is_again": planned.is_again}})
        is_named = plan.default_faults is None and not self._is_generated
        if is_named:
            require_named_faults(plan, record)
        _try_skip(session, trial, must_keep=is_named and keeps_skips(plan))
        if plan.default_faults is not None and self._library_module is not None and planned.number == 1:
            session.simulate_library(self._library_module)
        with session.advise_on_errors(), session.surviving_bugs():
            load.run()
            if self._clusters.goes_on and not load.has_begun_faults and not interruption.by:
                _leave_rest_to_next_cluster(session, scenarios)
            elif plan.default_faults is not None:
                _make_unstarted_faults_optional(session)
            elif self._is_generated and not config.schedule:  # the steps of a schedule say which of them are optional
                record.update(kinds=[])
        Ending(session, scenarios).run()
        with session.advise_on_errors():
            verdict = session.check(remove=True)
            if (anomaly := self._clusters.new_anomaly(verdict)) is not None:
                record.update(**{FINDING: anomaly})
        faults, families = session.plan.fault_names, record.metadata.get("families")
        self._finished.append(Finished(plan.config, record.folder, verdict, None, "", faults, families, config))
        self._session = session
        has_faults_left = (
            plan.default_faults is not None and planned.assignment.has_faults and not load.has_begun_faults
        )
        return EndedCluster(planned, plan.config, record.folder, verdict, load.load_s, has_faults_left)

    def report_last(self) -> Finished:
        """Write the reports of the latest cluster, and return it."""
        last = self._finished[-1] = replace(
            self._with_report(self._finished[-1]), is_coverage_excused=self._clusters.ended[-1].is_coverage_excused
        )
        return last

    def conclude(self, interrupted: str) -> Finished:
        """Return the cluster that gives the verdict, with the checklist of the whole run in its files."""
        clusters, finished, session = self._clusters, self._finished, self._session
        assert session is not None
        index = clusters.deciding
        if index < len(finished) - 1 and finished[-1].folder not in self._reported:
            self.report_last()
        deciding = finished[index]
        if len(finished) > 1 or clusters.unfinished is not None:
            update = session.record.update if deciding.folder == session.record.folder else None
            verdict = add_clusters(deciding.folder, deciding.verdict, clusters.to_json(), clusters.unfinished, update)
            is_coverage_excused = clusters.ended[index].is_coverage_excused and not clusters.unfinished
            deciding = replace(deciding, verdict=verdict, is_coverage_excused=is_coverage_excused)
            self._link_latest()
        deciding = finished[index] = self._with_report(deciding)
        every = tuple(finished) if len(finished) > 1 else ()
        return replace(deciding, interrupted=interrupted, given=finished[0].given, clusters=every)

    def _with_report(self, finished: Finished) -> Finished:
        assert self._session is not None
        self._reported.add(finished.folder)
        with self._session.waiter.measure("the reports"):
            return replace(finished, report=write_reports(finished.folder, self._session.log))

    def _link_latest(self) -> None:
        with suppress(StoreError):  # the start of each cluster has warned of it
            store.link_latest(self._finished[self._clusters.deciding].folder)

    def _log(self, text: str) -> None:
        if self._listener is not None:
            self._listener.log(text)


def _leave_rest_to_next_cluster(session: ClusterRun, scenarios: ScenarioPlayer) -> None:
    """Let the verdict on a cluster that ended early require only what it has begun."""
    record = session.record
    with session.recorder.live.timeline() as timeline:
        begun = {scenario.name for scenario in begun_scenarios(timeline)}
    cluster = {**record.metadata[CLUSTER], "is_early": True, "problem": scenarios.problem}
    record.update(kinds=[kind for kind in record.metadata["kinds"] if kind in begun], **{CLUSTER: cluster})


def _try_skip(session: ClusterRun, earlier: _CannotSkip | None, *, must_keep: bool) -> None:
    """Raise _CannotSkip if the server cannot take the run's skips of time, and the run may start again without them."""
    if earlier is not None:
        with store.store_errors(earlier.folder, "keep the trial of a skip"):
            earlier.folder.rename(session.record.folder / TRIAL_FOLDER)
        remedy = f"the folder {TRIAL_FOLDER} has that history, and time_may_jump = true keeps the skips"
        session.record.add_note(f"the run had no skips: {earlier.reason}; {remedy}")
    objection = None
    with session.advise_on_errors(), session.surviving_bugs(), session.waiter.measure("the trial of a skip"):
        if (steps := TimeSteps.of(session)) is not None:
            objection = steps.try_skip()
    if objection is not None and must_keep:
        session.record.add_note(f"the schedule names skips, so the run kept them, although {objection}")
    elif objection is not None:
        session.log(warning("the server cannot take a skip of time; starting again without skips"))
        session.close()
        if session.interruption.by:
            raise EndedEarly(f"interrupted by {session.interruption.by} before the load began; nothing is left running")
        raise _CannotSkip(objection, session.record.folder)


def _make_unstarted_faults_optional(session: ClusterRun) -> None:
    """Require only those default faults for which a slow cluster left time. The verdict lists the others as skipped."""
    left_out = session.nemesis.without_turn
    had_turn = [kind for kind in session.record.metadata["kinds"] if kind not in left_out]
    if left_out and len(had_turn) >= len(left_out):
        session.record.update(kinds=had_turn)
