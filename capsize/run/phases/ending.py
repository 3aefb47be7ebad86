"""The end of a run: every step from the last heal to the collected logs, in order.

The order follows one rule: no change reaches an object between the final reads and the last comparison of its state.
A workload whose state is not compared gets all its duties right after the final reads. Otherwise they come in three
parts. The changes that were failing come before the final reads, because the restarts of the comparison might cure
them. The reads follow the final reads. All other changes come last, where they also show state that no query does.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property, partial

from capsize.checker.cluster.trouble import find_troubles
from capsize.checker.liveness.after_heal import CATCH_UP, stuck_nodes
from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.limits import MIN_LIMIT_S
from capsize.checker.survival.stages import SurvivalStep
from capsize.cluster.client import in_background
from capsize.errors import AdapterError, BackendError
from capsize.history.json_object import JsonObject
from capsize.history.operation import freeze
from capsize.run.clients.hidden_retries import NOTE, retries_writes
from capsize.run.cluster_run import ClusterRun
from capsize.run.liveness.last_requests import LastRequests
from capsize.run.output.progress_listener import Phase
from capsize.run.output.results import proves_stall
from capsize.run.output.stacks import collect_at_end
from capsize.run.phases.final_members import record_members
from capsize.run.phases.teardown import compare_replicas, detect_starvation, recover, unreachable
from capsize.run.plan.missing_hooks import is_users_own
from capsize.run.plan.setup import LastCheck
from capsize.run.scenarios.player import ScenarioPlayer
from capsize.run.scenarios.session import Session
from capsize.run.survival.experiment import SurvivalExperiment
from capsize.run.survival.steps import Steps
from capsize.run.timers.steps import TimeSteps
from capsize.text.progress_lines import warning
from capsize.workloads.framework.spec_workload import SpecWorkload

COMMIT_S = 1.0
CRASHED_REPLICAS_S = 0.5
"""How long the replicas are compared if an anomaly has ended the load and a node is down: they can never all agree.

With `--ignore` the run may yet pass, so the live replicas get their usual time.
"""


@dataclass(frozen=True, slots=True)
class EndingStep:
    """One step of the end. After a signal, only those run that are `always` needed."""

    take: Callable[[], object]
    waits_for: str
    """The reason under which run.json has its time, apart from the waits that name their own."""
    always: bool = False


class Ending:
    """Ends one session. Afterwards the run can be checked.

    An anomaly settles the verdict, so the state is then compared only with `--ignore`.
    """

    _last: LastRequests

    def __init__(self, session: ClusterRun, scenarios: ScenarioPlayer | None = None) -> None:
        self._session, self._scenarios = session, scenarios
        self._cluster, self._recorder, self._waiter = session.cluster, session.recorder, session.waiter
        self._checks = session.plan.setup.last_checks
        self._serves = False
        """Whether the cluster has answered a final read."""
        self._catch_up_s = session.config.recovery_timeout_s
        """How long a replica that is behind may still take."""
        self._is_history_closed = False
        self._compares_state = session.observer is not None
        self._was_stopped = "stopped" in session.record.metadata
        """Whether an anomaly has ended the load."""
        self._wrong_key = freeze(JsonObject(session.record.metadata).child("stopped").get("key"))
        self._has_restarted_stalled_nodes = False
        self._time_steps = TimeSteps.of(session) if session.clients.loads else None
        self._is_fit = False
        """Whether the cluster can take further requests after the comparison of its state."""

    @cached_property
    def _idle_steps(self) -> Steps:
        if self._scenarios is not None:
            return Steps(self._scenarios.session)
        session = Session(self._session)
        session.connect()
        return Steps(session)

    def steps(self) -> list[EndingStep]:
        """Return the steps in their order."""
        return [
            EndingStep(self._session.quiesce, "the last heal", always=True),
            EndingStep(self._recover, "a leader"),
            EndingStep(self._send_failing_changes, "the duties"),
            EndingStep(self._await_events, "events"),
            EndingStep(self._let_settle, "the workload to settle"),
            EndingStep(self._commit_once_more, "a write"),
            EndingStep(self._read_finally, "the final reads"),
            EndingStep(self._ask_for_duties, "the duties"),
            EndingStep(self._compare_replicas, "the replicas to agree"),
            EndingStep(self._compare_members, "the members to agree"),
            EndingStep(self._look_at_every_node, "each node to lead"),
            EndingStep(self._report_unreachable_nodes, "the hosts", always=True),
            EndingStep(self._detect_hidden_retries, "the test for hidden retries"),
            EndingStep(self._session.poller.detect_restart_loops, "the test for restart loops"),
            EndingStep(self._stop_watching, "the clients to close", always=True),
            EndingStep(self._compare_state, "the comparison of the state", always=True),
            EndingStep(self._test_deadlines, "timers"),
            EndingStep(self._send_remaining_changes, "the duties"),
            EndingStep(self._close_history, "the history to close", always=True),
            EndingStep(self._collect_evidence, "the logs", always=True),
        ]

    def run(self) -> None:
        """Take the steps. Raises CapsizeError if the store, the backend or the user's code has failed."""
        session = self._session
        with session.advise_on_errors():
            for step in self.steps():
                if step.always or not self._waiter.is_cancelled:
                    self._take(step)
        session.show_only(Phase.CHECKING)

    def _take(self, step: EndingStep) -> None:
        session = self._session
        with session.surviving_bugs(), self._waiter.measure(step.waits_for):
            step.take()
            if not self._is_history_closed:
                session.raise_failure()
        if not self._is_history_closed:
            session.report_interruption()

    def _recover(self) -> None:
        """Restart the nodes that ended by themselves, and wait for a leader."""
        session = self._session
        self._recorder.phase("recover")
        self._last = LastRequests(session.probes, self._waiter, has_stalled=session.liveness.has_stalled)
        recover(
            self._cluster,
            self._recorder,
            session.poller,
            within_s=self._last.cluster_left_s(),
            waiter=self._waiter,
            log=session.log,
            on_poll=lambda: session.show(Phase.RECOVERY),
            is_hopeless=self._last.is_hopeless,
        )

    def _send_failing_changes(self) -> None:
        """Before a comparison of the state: send the last writes, and the changes that the load has left failing."""
        if self._compares_state and not self._was_stopped and not self._last.is_hopeless():
            self._session.clients.resume_probes()
            self._send_last_requests(only_failing=True)
            self._session.clients.end_probes()

    def _send_last_requests(self, *, only_failing: bool) -> None:
        self._session.show(Phase.FINAL_REQUESTS)
        if not self._last.send(self._session.groups.current(), only_failing=only_failing):
            self._catch_up_s = 0.0  # the replicas have had their time

    def _await_events(self) -> None:
        has_stalled = self._session.liveness.has_stalled or self._last.has_failed or self._last.is_hopeless()
        if self._time_steps is not None and not self._was_stopped and not has_stalled:
            self._time_steps.let_watchers_catch_up()

    def _let_settle(self) -> None:
        if settles_s := self._session.plan.workload.settles_s:
            self._session.show(Phase.FINAL_REQUESTS)
            self._waiter.sleep(settles_s, "the workload to settle")

    def _commit_once_more(self) -> None:
        """After a wrong answer, commit one entry: the final reads then tell a stale read from a lost write."""
        probes, (leader, _) = self._session.probes, self._session.poller.current
        if self._wrong_key is None or not probes.can_write:
            return
        nodes = sorted(probes.limits.with_clients(probes.nodes), key=lambda node: node != leader)
        written = in_background("write", partial(probes.probe, Duty(), nodes[0]))
        self._waiter.result_of(written.done, COMMIT_S, "a write", every_s=0.02)

    def _read_finally(self) -> None:
        """Read every key on every node. Of the keys of scenarios, only one with a wrong answer is read."""
        session, last, probes = self._session, self._last, self._session.probes
        one_refusal = probes.reads.only_leaders_serve and not probes.limits.spans_groups
        keys, workload = list(self._recorder.keys.values()), session.plan.workload
        if self._wrong_key in self._recorder.scripted:
            keys.insert(0, self._wrong_key)
        unreadable = workload.without_query(keys) if isinstance(workload, SpecWorkload) else []
        self._recorder.phase("final", one_refusal=one_refusal, **({"without_query": unreadable} if unreadable else {}))
        session.show(Phase.FINAL_READS)
        readers = session.clients.loads[-1] if session.clients.loads else session.clients.new_load()
        answered = self._recorder.outcomes["ok"]
        least_s = probes.limits.usual_s if last.has_failed else session.config.recovery_timeout_s
        left = readers.read_finally(
            keys,
            timeout_s=max(least_s, last.nodes_left_s()) + 0.02 * len(keys),
            waiter=self._waiter,
            on_poll=lambda left: session.show(Phase.FINAL_READS, left),
            patient=not one_refusal,
            first_within_s=last.cluster_left_s(),
            dead=lambda: probes.nodes if last.is_hopeless() else last.dead(),
        )
        self._serves = self._recorder.outcomes["ok"] > answered or not keys
        if left:
            session.log(warning(f"{left} final reads got no answer"))
        if left and not self._waiter.is_cancelled:
            detect_starvation(self._cluster, self._recorder)
            if not self._serves and not last.is_hopeless():
                read = session.plan.workload.final_reads(keys)[0]
                probes.try_new_process(Duty(is_read=True), probes.limits.with_clients(probes.nodes), read)

    def _ask_for_duties(self) -> None:
        """Ask new clients for all that was served before; before a comparison of the state, only for the reads."""
        if self._serves and not self._compares_state:
            self._send_last_requests(only_failing=False)
        elif self._serves and not self._was_stopped:
            self._last.ask_for_reads()

    def _compare_replicas(self) -> None:
        if self._was_stopped and self._last.dead() and not self._session.config.ignores_anomalies:
            compare_replicas(self._cluster, self._recorder, waiter=self._waiter, within_s=CRASHED_REPLICAS_S)
        else:
            compare_replicas(self._cluster, self._recorder, waiter=self._waiter, recovery_s=self._catch_up_s)

    def _compare_members(self) -> None:
        if self._serves:  # without a leader, no node can learn of a change
            record_members(
                self._cluster,
                self._session.active,
                self._recorder,
                self._session.first_members,
                waiter=self._waiter,
                within_s=self._catch_up_s,
            )

    def _look_at_every_node(self) -> None:
        """Make each voter lead and query it, if the schedule says so.

        An election might repair a problem, so this comes after all checks that could find such a problem.
        """
        session, plan = self._session, self._session.plan
        if self._scenarios is None or not plan.schedule.every_node or self._why_no_comparison():
            return
        if "status" in plan.system.capabilities() and not plan.workload.settles_s and self._scenarios.problem is None:
            session.show(Phase.FINAL_READS, "each voter to lead and answer")
            session.clients.resume_probes()
            self._scenarios.look_at_every_node()
            session.clients.end_probes()

    def _report_unreachable_nodes(self) -> None:
        for problem in unreachable(self._cluster):
            self._session.nemesis.report(problem)

    def _detect_hidden_retries(self) -> None:
        """Add a note if the client of a user's own adapter repeats writes."""
        leader, _ = self._session.poller.current
        is_due = LastCheck.HIDDEN_RETRIES in self._checks and is_users_own(self._session.config.system)
        if is_due and retries_writes(self._cluster, leader):
            self._session.warn(NOTE)

    def _stop_watching(self) -> None:
        """End the polls: the next step restarts nodes outside any fault."""
        session = self._session
        session.groups.keys.stop()
        if session.groups.keys.error is not None:
            session.warn(f"the adapter's group_of never answered: {session.groups.keys.error}")
        session.poller.stop()
        session.voters.stop()
        session.clients.close()

    def _compare_state(self) -> None:
        """Compare the answers of the nodes, also after a change of leader, restarts and a snapshot."""
        session, observer = self._session, self._session.observer
        if observer is None:
            return
        if reason := self._why_no_comparison():
            observer.begin(SurvivalStep.LOAD, skipped=reason)
            return
        if session.liveness.has_stalled or self._has_stuck_member():
            if not session.config.ignores_anomalies:
                observer.begin(SurvivalStep.LOAD, skipped="the cluster had stalled")
                return
            self._has_restarted_stalled_nodes = True
        self._recorder.phase("survival", nodes=list(session.active.names))
        experiment = SurvivalExperiment(
            session.plan,
            self._cluster,
            self._recorder,
            session.clock,
            waiter=self._waiter,
            observer=observer,
            steps=self._idle_steps,
        )
        try:
            self._is_fit = experiment.run(takes_steps=LastCheck.STATE in self._checks)
        except (AdapterError, BackendError) as error:  # the verdict on the load stands
            session.nemesis.report(f"the check of the state broke off: {error}")
        session.poller.detect_crashes()

    def _why_no_comparison(self) -> str | None:
        session = self._session
        if self._waiter.is_cancelled or self._was_stopped:
            return "the run ended early"
        ignores_anomalies = session.config.ignores_anomalies
        if self._last.has_failed or not self._serves or (session.liveness.has_stalled and not ignores_anomalies):
            return "the cluster had stalled"
        if crashed := sorted(self._last.dead() if ignores_anomalies else session.probes.deadlines.crashed()):
            return f"the run was already invalid: {crashed[0]} had crashed"
        return None

    def _has_stuck_member(self) -> bool:
        """Return whether a member has not caught up after the last heal. A restart would destroy its stacks."""
        with self._recorder.live.timeline() as timeline:
            return any(stuck_nodes(JsonObject.of(line.value)) for line in timeline.lines(CATCH_UP))

    def _test_deadlines(self) -> None:
        """Let old and new timers run out, and then read the events on each node."""
        if self._time_steps is None or LastCheck.DEADLINES not in self._checks or self._why_no_comparison():
            return
        observer = self._session.observer
        if observer is not None and observer.is_over and not self._session.config.ignores_anomalies:
            return
        try:
            if self._is_fit and not self._time_steps.restart_with_timers(self._idle_steps):
                return
            self._session.poller.start()
            self._time_steps.test_deadlines()
            self._time_steps.read_events()
        finally:
            self._session.poller.stop()
            self._session.clients.close()

    def _send_remaining_changes(self) -> None:
        """After the comparison of the state: send each kind of change again, to each object."""
        if self._is_fit:
            self._session.show_only(Phase.FINAL_REQUESTS)
            self._session.clients.resume_probes()
            self._last.ask_for_changes()
            self._session.poller.detect_crashes()

    def _close_history(self) -> None:
        self._is_history_closed = True
        self._session.clients.end_probes()
        self._session.groups.close()
        self._session.watch.stop()
        self._session.supervisor.stop()
        self._recorder.phase("done")
        self._recorder.close()
        if self._recorder.failure is not None:  # the last fsync failed, so data may be missing on disk
            raise self._recorder.failure
        with self._recorder.live.timeline() as timeline:
            troubles = list(find_troubles(timeline))
        for trouble in troubles:
            self._session.warn(trouble.reason)

    def _collect_evidence(self) -> None:
        """Collect logs and traces, and the servers' stacks after a stall."""
        session = self._session
        with session.surviving_bugs():
            if not session.interruption.by and not self._has_restarted_stalled_nodes and self._has_proved_stall():
                collect_at_end(self._cluster, session.record)
        for problem in session.record.collect(session.plan, self._cluster):
            session.log(warning(problem))

    def _has_proved_stall(self) -> bool:
        """Return whether the closed history has a stall. A run that never had to wait needs no check for that."""
        session = self._session
        with self._recorder.live.timeline() as timeline:
            ending_s = (session.clock.now_ns() - (timeline.began_ns("recover") or 0)) / 1e9
        has_waited = session.liveness.has_stalled or ending_s >= MIN_LIMIT_S
        return has_waited and proves_stall(session.record.folder, session.plan.workload)
