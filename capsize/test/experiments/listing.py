"""What only some tests do, before their load or after the final reads. Each is a function of the session."""

from collections.abc import Callable, Iterator

from capsize.analysis.scenario_checklist import PROBLEM
from capsize.checker.survival.stages import SurvivalStep
from capsize.errors import AdapterError, BackendError
from capsize.nemesis.faults.skip_time import SkipTime
from capsize.test.clients.hidden_retries import NOTE, retries_writes
from capsize.test.experiments.every_node import each_voter_leads
from capsize.test.experiments.idle_steps import Steps
from capsize.test.experiments.state import SurvivalExperiment
from capsize.test.experiments.time_steps import TimeSteps
from capsize.test.plan.missing_hooks import is_users_own
from capsize.test.plan.setup import LastCheck
from capsize.test.running import RunningTest
from capsize.test.scenarios.session import Session
from capsize.text.progress_lines import warning

Experiment = Callable[[Session], None]


def try_skip(session: Session) -> str | None:
    """Before the load: return why the test must start again without skips of time; None if it can go on."""
    test, plan, objection = session.test, session.test.plan, None
    with test.advise_on_errors(), test.surviving_bugs(), test.waiter.measure("the trial of a skip"):
        if (steps := TimeSteps.of(test)) is not None:
            objection = steps.try_skip()
    if objection is None:
        return None
    is_given = plan.config.schedule and plan.default_faults is None and not plan.setup.is_chosen
    if is_given and any(isinstance(step.fault, SkipTime) for step in plan.schedule.steps):
        test.record.add_note(f"the schedule names skips, so the run kept them, although {objection}")
        return None
    test.log(warning("the server cannot take a skip of time; starting again without skips"))
    return objection


def list_experiments(test: RunningTest) -> Iterator[tuple[str, Experiment]]:
    """Yield the experiments on the healed cluster in their order, each with what it waits for.

    An election or a restart might repair a problem, so they follow all checks that could find one.
    """
    plan = test.plan
    can_lead = "status" in plan.system.capabilities() and PROBLEM not in test.record.metadata
    if plan.schedule.every_node and can_lead and not plan.workload.settles_s:
        yield "each node to lead", each_voter_leads
    if test.observer is not None:
        yield "the comparison of the state", compare_state
    if LastCheck.DEADLINES in plan.setup.last_checks and test.clients.loads and TimeSteps.of(test) is not None:
        yield "timers", await_deadlines


def detect_hidden_retries(session: Session) -> None:
    """Add a note if the client of a user's own adapter repeats writes. That can explain a wrong answer."""
    test = session.test
    is_due = LastCheck.HIDDEN_RETRIES in test.plan.setup.last_checks and is_users_own(test.config.system)
    if is_due and retries_writes(test.clients.sender, test.cluster, test.poller.current[0]):
        test.warn(NOTE)


def compare_state(session: Session) -> None:
    """Compare the answers of the nodes, also after a change of leader, restarts and a snapshot."""
    test, observer = session.test, session.test.observer
    assert observer is not None
    test.stop_watching()  # the steps restart nodes outside any fault
    test.recorder.phase("survival", nodes=list(test.active.names))
    experiment = SurvivalExperiment(
        test.plan, test.cluster, test.recorder, test.clock, waiter=test.waiter, observer=observer, steps=Steps(session)
    )
    try:
        observer.is_fit = experiment.run(takes_steps=LastCheck.STATE in test.plan.setup.last_checks)
    except (AdapterError, BackendError) as error:  # the verdict on the load stands
        test.nemesis.report(f"the check of the state broke off: {error}")
    test.poller.detect_crashes()


def skip_state(test: RunningTest, reason: str) -> None:
    """Record why the state is not compared."""
    if test.observer is not None and not test.observer.has_begun:
        test.observer.begin(SurvivalStep.LOAD, skipped=reason)


def await_deadlines(session: Session) -> None:
    """Let old and new timers run out, and then read the events on each node."""
    test, observer = session.test, session.test.observer
    if observer is not None and observer.is_over and not test.config.ignores_anomalies:
        return
    test.stop_watching()
    steps = TimeSteps(test)
    try:
        if observer is not None and observer.is_fit and not steps.restart_with_timers(Steps(session)):
            return
        test.poller.start()
        steps.test_deadlines()
        steps.read_events()
    finally:
        test.stop_watching()
