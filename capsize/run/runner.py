"""One run, from a config to a verdict: load and faults by a schedule, then the checkers and the report."""

from __future__ import annotations

import gc
import itertools
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from capsize.config import LOAD_KEY, RunConfig
from capsize.history import store
from capsize.history.verdict import Verdict
from capsize.run.clients.load import Load
from capsize.run.clients.optional_operations import can_delete
from capsize.run.early_stop import EarlyStop
from capsize.run.ending import Ending
from capsize.run.interrupts import EndedEarly, Interrupted, interruptible
from capsize.run.load_time import LATE_S, late_allowance_s
from capsize.run.named_faults import keeps_skips, require_named_faults
from capsize.run.plan.planner import ClusterFactory, create_cluster, plan_run
from capsize.run.progress_listener import ProgressListener
from capsize.run.record import RunRecord
from capsize.run.results import write_reports
from capsize.run.session import ClusterSession
from capsize.run.timers.steps import TimeSteps
from capsize.text.formatting import count
from capsize.text.progress_lines import warning

POLL_S = 0.1
FIRST_WRITE_S = 10.0
"""How long faults and time limit wait for the first acknowledged write: client programs may be slow to start."""
LAST_START_S = 3.0
"""In the last seconds of the load, queues start no optional fault: the final reads would wait for its recovery."""
ENDING_S = 3.0
"""After an early stop, the final reads get this time beyond an election: they tell lost writes from stale reads."""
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
    says that capsize chose the faults of `config.schedule`, so that the run may do without them.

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
            session = ClusterSession(plan, record, listener=listener, interruption=interruption)
            session.open(open_backend or create_cluster)
        except Interrupted as interrupted:
            raise EndedEarly(
                f"interrupted by {interrupted.by} before the load began; nothing was recorded, nothing is left running"
            ) from None
        try:
            is_named = plan.default_faults is None and not is_generated
            if is_named:
                require_named_faults(plan, session.record)
            _try_skip(session, trial, must_keep=is_named and keeps_skips(plan))
            if plan.default_faults is not None and library_module is not None:
                session.simulate_library(library_module)
            with session.advise_on_errors(), session.surviving_bugs():
                _follow_schedule(session)
                if plan.default_faults is not None:
                    _make_unstarted_faults_optional(session)
            Ending(session).run()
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
            if on_finished is not None:
                on_finished(finished)
        finally:
            session.close()
        return replace(finished, interrupted=interruption.by)


def _try_skip(session: ClusterSession, earlier: _CannotSkip | None, *, must_keep: bool) -> None:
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


def _make_unstarted_faults_optional(session: ClusterSession) -> None:
    """Require only those default faults for which a slow cluster left time. The verdict lists the others as skipped."""
    left_out = session.nemesis.without_turn
    had_turn = [kind for kind in session.record.metadata["kinds"] if kind not in left_out]
    if left_out and len(had_turn) >= len(left_out):
        session.record.update(kinds=had_turn)


def _wait_for_first_write(session: ClusterSession, load: Load, timeout_s: float) -> None:
    deadline_ns = session.watch.now_ns() + int(timeout_s * 1e9)
    while not load.has_written and session.failure is None and session.watch.now_ns() < deadline_ns:
        if not session.waiter.sleep(POLL_S / 2, "the first write"):
            return
        if not load.has_written:
            session.show("load", "the first write")


def _faults_left(session: ClusterSession) -> str:
    """Return what the load waits for after its time limit."""
    without_turn, steps = session.nemesis.without_turn, session.plan.schedule.steps
    kinds = list(dict.fromkeys(step.kind for step in steps if not step.optional and step.kind in without_turn))
    return f"{count(len(kinds), 'more fault')}: {', '.join(kinds)}" if kinds else "faults that are late"


def _stops_at_anomaly(session: ClusterSession) -> bool:
    """Return whether the first anomaly ends the load. It does unasked if the user left the run's length open."""
    config = session.config
    is_default = config.is_open_ended and not config.ignores_anomalies and session.plan.workload.model is not None
    return config.stop_at_anomaly or is_default


def _follow_schedule(session: ClusterSession) -> None:
    """Run load and faults until the time is over, a signal comes, or the run cannot continue."""
    limit_s, nemesis, clock = session.config.time_limit_s, session.nemesis, session.watch
    early_stop = None
    if _stops_at_anomaly(session):
        early_stop = EarlyStop(session.recorder.live, session.plan.workload.judges())
    workload = session.plan.workload
    if "delete" in workload.optional and can_delete(session.cluster):
        workload.confirmed = frozenset({"delete"})
    load = session.clients.new_load()
    load.start()
    _wait_for_first_write(session, load, min(FIRST_WRITE_S, limit_s))
    began_ns, liveness = clock.now_ns(), session.liveness

    def time_left() -> float:
        """Liveness mode runs to its end. Its time does not count while faults that the run needs are outstanding."""
        if liveness.has_stalled:
            return 0.0
        left_s = limit_s - (clock.now_ns() - began_ns) / 1e9
        if nemesis.late or session.config.schedule:
            left_s += nemesis.clock.held_s
        if nemesis.late:
            left_s += late_allowance_s(session.config)
        return POLL_S if liveness.waits_for else max(0.0, left_s)

    liveness.start()
    nemesis.start(optional_until_s=limit_s - LAST_START_S)
    if early_stop is not None:
        early_stop.start()
    try:
        while (left_s := time_left()) and session.failure is None:
            is_late = clock.now_ns() - began_ns > limit_s * 1e9
            reason = "faults that are late" if is_late else "the load"
            if not session.waiter.sleep(min(POLL_S, left_s), "the end of a stall" if liveness.waits_for else reason):
                return
            session.show("load", liveness.waits_for or (_faults_left(session) if is_late else ""))
            if early_stop is not None and (anomaly := early_stop.anomaly) is not None:
                session.recorder.phase("stopped", at_s=round(anomaly.at_s, 3), operation=anomaly.operation)
                session.record.update(stopped=anomaly.to_json())
                session.log(f"stopped   {anomaly}")
                return
    finally:
        load_s = (clock.now_ns() - began_ns) / 1e9
        with session.waiter.measure("the last heal"):
            session.quiesce()
        if early_stop is not None:
            early_stop.stop()
            if session.config.stop_at_anomaly and (problem := early_stop.warning()):
                session.log(warning(problem))
        if "stopped" in session.record.metadata:  # a cluster that the bug has broken could take minutes more
            ending_s = ENDING_S + session.plan.system.election_s + workload.settles_s
            if not session.config.stop_at_anomaly:  # a single run is worth its final reads, even after split votes
                ending_s += session.probes.limits.usual_s
            session.end_within(ending_s, f"{ending_s:g} s after its first anomaly")
        if session.config.is_open_ended and load_s - nemesis.clock.held_s > limit_s + LATE_S:
            session.record.update(**{LOAD_KEY: float(round(load_s))})
