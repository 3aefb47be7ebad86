"""One run, from a config to a verdict: load and faults by a schedule, then the checkers and the report."""

from __future__ import annotations

import gc
import itertools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from capsize.analysis.scenario_checklist import SECOND_CLUSTER
from capsize.config import RunConfig
from capsize.errors import CapsizeError, Refused
from capsize.history import store
from capsize.history.verdict import Verdict
from capsize.run.cluster_run import ClusterRun
from capsize.run.interrupts import EndedEarly, Interrupted, interruptible
from capsize.run.output.progress_listener import ProgressListener
from capsize.run.output.record import RunRecord
from capsize.run.output.results import write_reports
from capsize.run.phases.ending import Ending
from capsize.run.phases.load_phase import LoadPhase
from capsize.run.plan.named_faults import keeps_skips, require_named_faults
from capsize.run.plan.planner import ClusterFactory, create_cluster, plan_run
from capsize.run.scenarios.player import ScenarioPlayer
from capsize.run.second_cluster import second_config, summarize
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
    """A finished run with its verdict."""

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
    library_module: str | None = None,
    is_generated: bool = False,
) -> Finished:
    """Run one test and return it with its verdict; `campaign` is the name of its campaign, if it has one.

    `on_finished` gets it earlier: before the cluster is gone, which may take long. `library_module` is the program
    that simulates the system's Raft library beside a run with default faults (`library_process.py`). `is_generated`
    says that capsize chose the faults of `config`, so that the run may do without them.

    Raises CapsizeError if there is nothing to check, for example for an unknown fault or an unavailable backend. After
    Ctrl-C or SIGTERM, the run heals, checks what it recorded, and cleans up.
    """
    attempt = partial(_attempt, config, root, argv, listener, open_backend, campaign, on_finished, library_module)
    try:
        return attempt(is_generated=is_generated, trial=None)
    except _CannotSkip as error:  # no clock can be turned back, so the run needs a new cluster
        trial = error.with_traceback(None)
    return attempt(is_generated=is_generated, trial=trial)


class _CannotSkip(Exception):
    """The trial of a skip has failed, in the run with this folder."""

    def __init__(self, reason: str, folder: Path) -> None:
        super().__init__(reason)
        self.reason, self.folder = reason, folder


def _attempt(
    config: RunConfig,
    root: Path,
    argv: Sequence[str],
    listener: ProgressListener | None,
    open_backend: ClusterFactory | None,
    campaign: str,
    on_finished: OnFinished | None,
    library_module: str | None,
    *,
    is_generated: bool,
    trial: _CannotSkip | None,
) -> Finished:
    with interruptible() as interruption:
        try:
            if next(_run_numbers) % RUNS_PER_COLLECTION == 0:
                gc.collect()
            plan = replace(plan_run(config), no_skips=None if trial is None else trial.reason)
            record = RunRecord(plan, root, argv=argv, campaign=campaign)
            session = ClusterRun(plan, record, listener=listener, interruption=interruption)
            session.open(open_backend or create_cluster)
        except Interrupted as interrupted:
            raise EndedEarly(
                f"interrupted by {interrupted.by} before the load began; nothing was recorded, nothing is left running"
            ) from None
        try:
            scenarios = ScenarioPlayer(session)
            is_named = plan.default_faults is None and not is_generated
            if is_named:
                require_named_faults(plan, session.record)
            _try_skip(session, trial, must_keep=is_named and keeps_skips(plan))
            if plan.default_faults is not None and library_module is not None:
                session.simulate_library(library_module)
            with session.advise_on_errors(), session.surviving_bugs():
                LoadPhase(session, scenarios).run()
                if plan.default_faults is not None:
                    _make_unstarted_faults_optional(session)
                elif is_generated and not config.schedule:  # the steps of a schedule say which of them are optional
                    record.update(kinds=[])
            Ending(session, scenarios).run()
            second = _play_on_second_cluster(session, root, listener, open_backend)
            with session.advise_on_errors():
                verdict = session.check(remove=True)
            with session.waiter.measure("the reports"):
                report = write_reports(record.folder, session.log)
            finished = Finished(
                plan.config,
                record.folder,
                verdict,
                report,
                interruption.by,
                session.plan.fault_names,
                record.metadata.get("families"),
                config,
            )
            if second is not None and second.verdict.valid is False and verdict.valid is not False:
                finished = replace(second, given=config)
            if second is not None:
                store.link_latest(finished.folder)
            if on_finished is not None:
                on_finished(finished)
        finally:
            session.close()
        return replace(finished, interrupted=interruption.by)


def _play_on_second_cluster(
    session: ClusterRun, root: Path, listener: ProgressListener | None, open_backend: ClusterFactory | None
) -> Finished | None:
    """Start a second run for the scenarios that snapshots kept from reaching their state.

    The first run's run.json records which of them the second run reached.
    """
    if (config := second_config(session)) is None:
        return None
    session.log(f"again     {', '.join(config.faults)}, on a second cluster with the adapter's own options")
    try:
        second = run(config, root, listener=listener, open_backend=open_backend, is_generated=True)
    except CapsizeError as error:
        problem = f"the second cluster did not run: {error}"
        session.warn(problem)
        if not isinstance(error, Refused):
            session.record.update(**{SECOND_CLUSTER: {"problem": problem}})
        return None
    if second.interrupted:
        session.interruption.by = second.interrupted
    session.record.update(**{SECOND_CLUSTER: summarize(second.verdict, second.folder.name)})
    return second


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
