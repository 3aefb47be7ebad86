"""One test, from a config to a verdict: a new cluster, load and faults by a schedule, the checkers and the report."""

import gc
import itertools
from collections.abc import Generator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from capsize.checker.survival.verdict import CHANGED_ONCE
from capsize.config import RunConfig
from capsize.history import store
from capsize.history.verdict import Verdict
from capsize.test.experiments.listing import try_skip
from capsize.test.interrupts import EndedEarly, Interrupted, interruptible
from capsize.test.output.progress_listener import ProgressListener
from capsize.test.output.record import TestRecord
from capsize.test.output.results import write_reports
from capsize.test.phases.ending import Ending
from capsize.test.phases.load_phase import LoadPhase
from capsize.test.plan.planner import ClusterFactory, TestPlan, create_cluster, plan_test
from capsize.test.plan.setup import Setup, Traits
from capsize.test.running import RunningTest
from capsize.test.scenarios.player import ScenarioPlayer

RUNS_PER_COLLECTION = 10
"""A test leaves garbage cycles, perhaps with an adapter's open files. Python's own full collection never becomes due,
because each check resets its counters (`gc_pause.py`)."""
TRIAL_FOLDER = "skip-trial"
"""In the folder of a test that started again: the files of its first start."""
FIRST_FOLDER = "first-cluster"
"""In the folder of a test that needed a second cluster to prove a change of state: the files of the first."""

_run_numbers = itertools.count(1)


@dataclass(frozen=True, slots=True)
class Finished:
    """A finished test with its verdict."""

    config: RunConfig
    """With the options that capsize chose; `--faults default` is still in it."""
    folder: Path
    verdict: Verdict
    report: Path | None
    interrupted: str = ""
    """The signal that ended the test early, or ""."""
    families: Mapping[str, str | None] | None = None
    """For the default faults of a campaign: each family of faults, with the reason if it is impossible."""
    traits: Traits = field(default_factory=Traits)


class _CannotSkip(Exception):
    """The trial of a skip has failed, in the test with this folder."""

    def __init__(self, reason: str, folder: Path) -> None:
        super().__init__(reason)
        self.reason, self.folder = reason, folder


def run(
    config: RunConfig,
    root: Path,
    setup: Setup | None = None,
    *,
    argv: Sequence[str] = (),
    listener: ProgressListener | None = None,
    open_backend: ClusterFactory = create_cluster,
) -> Finished:
    """Play one test on a new cluster, and store it below `root`.

    Raises CapsizeError if there is nothing to check, for example for an unknown fault or an unavailable backend. After
    Ctrl-C or SIGTERM, the test heals, checks what it recorded, and cleans up.
    """
    setup = setup or Setup()
    if next(_run_numbers) % RUNS_PER_COLLECTION == 0:
        gc.collect()
    try:
        first = _attempt(config, root, setup, argv, listener, open_backend, trial=None)
    except _CannotSkip as error:  # no clock can be turned back, so the test needs a new cluster
        setup = replace(setup, traits=replace(setup.traits, no_skips=error.reason))
        first = _attempt(config, root, setup, argv, listener, open_backend, trial=error.with_traceback(None))
    changed_once = first.verdict.figures.get("survival", {}).get(CHANGED_ONCE)
    if not changed_once or first.verdict.valid is False or first.interrupted or setup.changed_once:
        return first
    setup = replace(setup, changed_once=changed_once)
    second = run(config, root, setup, argv=argv, listener=listener, open_backend=open_backend)
    with store.store_errors(first.folder, "keep the first cluster of the test"):
        first.folder.rename(second.folder / FIRST_FOLDER)
    return second


def _attempt(
    config: RunConfig,
    root: Path,
    setup: Setup,
    argv: Sequence[str],
    listener: ProgressListener | None,
    open_backend: ClusterFactory,
    *,
    trial: _CannotSkip | None,
) -> Finished:
    with _ending_early(), interruptible() as interruption:
        plan = plan_test(config, setup)
        record = TestRecord(plan, root, argv=argv)
        test = RunningTest(plan, record, listener=listener, interruption=interruption)
        test.open(open_backend)
        with closing(test):
            scenarios = ScenarioPlayer(test)
            if plan.default_faults is None and not setup.is_chosen:
                _require_named_faults(plan, record)
            if trial is not None:
                _keep_trial(trial, record)
            if (objection := try_skip(scenarios.session)) is not None:
                test.close()
                if interruption.by:
                    raise _ended_early(interruption.by)
                raise _CannotSkip(objection, record.folder)
            with test.advise_on_errors(), test.surviving_bugs():
                LoadPhase(test, scenarios).run()
                if plan.default_faults is not None:
                    _make_unstarted_faults_optional(test)
                elif setup.is_chosen and not config.schedule:  # the steps of a schedule say which are optional
                    record.update(kinds=[])
            Ending(test, scenarios.session).run()
            with test.advise_on_errors():
                verdict = test.check(remove=True)
            report = None
            if setup.reports_pass or verdict.valid is not True:
                with test.waiter.measure("the reports"):
                    report = write_reports(record.folder, test.log)
        families = record.metadata.get("families")
        return Finished(plan.config, record.folder, verdict, report, interruption.by, families, scenarios.traits())


@contextmanager
def _ending_early() -> Generator[None]:
    try:
        yield
    except Interrupted as interrupted:
        raise _ended_early(interrupted.by) from None


def _ended_early(by: str) -> EndedEarly:
    return EndedEarly(f"interrupted by {by} before the load began; nothing is left running")


def _require_named_faults(first_plan: TestPlan, record: TestRecord) -> None:
    """Let the verdict require each fault that the user named, also if the running servers have ruled it out."""
    steps, skipped = first_plan.schedule.steps, first_plan.config.skipped_faults
    named = [step.kind for step in steps if not step.optional and step.fault.word not in skipped]
    record.update(kinds=list(dict.fromkeys([*record.metadata["kinds"], *named])))


def _keep_trial(trial: _CannotSkip, record: TestRecord) -> None:
    """Move the files of the first start into the folder of the test, and say why it has no skips."""
    with store.store_errors(trial.folder, "keep the trial of a skip"):
        trial.folder.rename(record.folder / TRIAL_FOLDER)
    remedy = f"the folder {TRIAL_FOLDER} has that history, and time_may_jump = true keeps the skips"
    record.add_note(f"the run had no skips: {trial.reason}; {remedy}")


def _make_unstarted_faults_optional(test: RunningTest) -> None:
    """Require only those default faults for which a slow cluster left time. The verdict lists the others as skipped."""
    left_out = test.nemesis.without_turn
    had_turn = [kind for kind in test.record.metadata["kinds"] if kind not in left_out]
    if left_out and len(had_turn) >= len(left_out):
        test.record.update(kinds=had_turn)
