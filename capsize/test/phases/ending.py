"""The end of a test: heal, wait for service, read, compare, and collect. A failure skips what is left of the waits.

No change reaches an object between the final reads and the last comparison of its state. A workload whose state is
not compared gets all its duties right after the final reads. Otherwise they come in three parts. The changes that were
failing come before the final reads, because the restarts of the comparison might cure them. The reads follow the final
reads. All other changes come last, where they also show state that no query does.
"""

from collections.abc import Callable
from functools import cached_property, partial

from capsize.checker.cluster.trouble import find_troubles
from capsize.checker.liveness.after_heal import CATCH_UP, stuck_nodes
from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.limits import MIN_LIMIT_S
from capsize.cluster.client import in_background
from capsize.errors import CapsizeError
from capsize.history.json_object import JsonObject
from capsize.history.operation import freeze
from capsize.test.evidence.hosts import detect_starvation, unreachable
from capsize.test.evidence.members import record_members
from capsize.test.evidence.replicas import compare_replicas
from capsize.test.experiments.listing import detect_hidden_retries, list_experiments, skip_state
from capsize.test.experiments.time_steps import TimeSteps
from capsize.test.liveness.last_requests import LastRequests
from capsize.test.output.progress_listener import Phase
from capsize.test.output.results import proves_stall
from capsize.test.output.stacks import collect_at_end
from capsize.test.running import RunningTest
from capsize.test.scenarios.session import Session
from capsize.text.progress_lines import warning
from capsize.workloads.framework.spec_workload import SpecWorkload

POLL_S = 0.1
COMMIT_S = 1.0
EVIDENCE_S = 2.0
"""After a wrong answer, the final reads get this time from their first answer on, and so do the replicas to agree."""
STALLED = "the cluster had stalled"


class Ending:
    """Ends one test. Afterwards its history is closed, and can be checked."""

    _last: LastRequests

    def __init__(self, test: RunningTest, session: Session | None = None) -> None:
        self._test, self._given_session = test, session
        self._cluster, self._recorder, self._waiter = test.cluster, test.recorder, test.waiter
        self._serves = False
        """Whether the cluster has answered a final read."""
        self._is_history_closed = False
        self._has_restarted_stalled_nodes = False

    @cached_property
    def _session(self) -> Session:
        if self._given_session is not None:
            return self._given_session
        session = Session(self._test)
        session.connect()
        return session

    def run(self) -> None:
        """End the test. Raises CapsizeError if the store, the backend or the user's code has failed."""
        test = self._test
        with test.advise_on_errors():
            self._take("the last heal", self._heal, always=True)
            if test.is_decided or (self._has_stuck_member() and not test.config.ignores_anomalies):
                self._take("the final reads", self._read_evidence)
            else:
                self._check_healed_cluster()
            self._take("the history to close", self._close_history, always=True)
            self._take("the logs", self._collect_evidence, always=True)
        test.show_only(Phase.CHECKING)

    def _take(self, waits_for: str, step: Callable[[], object], *, always: bool = False) -> None:
        """Take a step; after a signal, only one that is `always` needed. run.json has its time under `waits_for`."""
        test = self._test
        if self._waiter.is_cancelled and not always:
            return
        with test.surviving_bugs(), self._waiter.measure(waits_for):
            step()
            if not self._is_history_closed:
                test.raise_failure()
        if not self._is_history_closed:
            test.report_interruption()

    def _heal(self) -> None:
        test = self._test
        test.quiesce()
        self._recorder.phase("recover")
        self._last = LastRequests(test.probes, self._waiter, has_stalled=test.liveness.has_stalled)

    # -- after a failure ---------------------------------------------------------------------------------------------
    def _read_evidence(self) -> None:
        """Commit one entry and read once more, which tells a stale read from a lost write. A stall needs neither."""
        test, limits = self._test, self._test.probes.limits
        test.record_stop()
        test.poller.detect_crashes()
        if test.liveness.has_stalled or self._last.is_hopeless():
            test.poller.detect_restart_loops()
            return
        end_s = self._waiter.now_s() + limits.usual_s
        self._await_leader(limits.usual_s)
        self._let_settle()
        self._write_once(COMMIT_S)
        self._read_keys(EVIDENCE_S, first_within_s=end_s - self._waiter.now_s())
        if self._serves and test.first_anomaly is not None:
            compare_replicas(self._cluster, self._recorder, waiter=self._waiter, within_s=EVIDENCE_S)
            detect_hidden_retries(self._session)

    def _await_leader(self, within_s: float) -> bool:
        """Wait until a node reports that it leads, or no node can; return False if the time was too short."""

        def is_decided() -> bool:
            self._test.show(Phase.RECOVERY)
            return self._cluster.leader()[0] is not None or self._last.is_hopeless()

        if "status" not in self._cluster.system.capabilities():
            return True
        return self._waiter.until(is_decided, within_s, "a leader", every_s=POLL_S)

    def _write_once(self, within_s: float) -> bool:
        """Send a probe to the leader; return whether it succeeded in time."""
        probes, (leader, _) = self._test.probes, self._cluster.leader()
        if not probes.can_write:
            return False
        nodes = sorted(probes.limits.with_clients(probes.nodes), key=lambda node: leader is None or node != leader.name)
        written = in_background("write", partial(probes.probe, Duty(), nodes[0]))
        return self._waiter.until(written.done, within_s, "a write", every_s=0.02) and written.result() is None

    # -- while the test may still pass -------------------------------------------------------------------------------
    def _check_healed_cluster(self) -> None:
        test = self._test
        self._take("a leader", self._recover)
        if test.has_removed_members:
            self._take("a change of members", self._readmit_members)
            if test.has_removed_members:
                return
        self._take("the duties", self._send_failing_changes)
        self._take("events", self._await_events)
        self._take("the workload to settle", self._let_settle)
        self._take("the final reads", self._read_finally)
        if self._serves:
            self._take("the duties", self._compare)
            self._take("the test for hidden retries", lambda: detect_hidden_retries(self._session))
        self._take("the test for restart loops", test.poller.detect_restart_loops)
        for waits_for, experiment in list_experiments(test):
            if self._why_no_experiment() is None:
                self._has_restarted_stalled_nodes = test.observer is not None and self._has_stalled()
                self._take(waits_for, partial(experiment, self._session))
        if test.observer is not None and test.observer.is_fit:
            self._take("the duties", self._send_remaining_changes)

    def _recover(self) -> None:
        """Restart the nodes that ended by themselves, and wait for a leader."""
        test, cluster = self._test, self._cluster
        within_s = min(self._last.cluster_left_s(), test.service.left_s())
        test.poller.detect_crashes()
        for name, state in cluster.at_once(lambda node: node.process()).items():
            if isinstance(state, Exception) or state.alive or name in cluster.emptied:
                continue
            test.log(warning(f"the process of {name} ended by itself (code {state.code}); restarting it"))
            try:
                cluster.restart(cluster.node(name))
            except CapsizeError as error:
                test.log(warning(f"{name} could not be restarted: {error}"))
        if not self._await_leader(within_s) and not self._waiter.is_cancelled:
            self._recorder.phase("not-recovered", within_s=round(within_s))

    def _readmit_members(self) -> None:
        """Add the members that capsize has left removed, if the cluster serves again."""
        test = self._test
        probes = test.probes
        if self._cluster.leader()[0] is not None and (not probes.can_write or self._write_once(probes.limits.usual_s)):
            test.readmit_members()
        if test.has_removed_members and test.has_failed:
            test.record_stop()

    def _send_failing_changes(self) -> None:
        """Before a comparison of the state: send the last writes, and the changes that the load has left failing."""
        test = self._test
        if test.observer is not None and not self._last.is_hopeless():
            test.show(Phase.FINAL_REQUESTS)
            test.clients.resume_probes()
            self._last.send(test.groups.current(), only_failing=True)
            test.clients.end_probes()

    def _await_events(self) -> None:
        test = self._test
        has_stalled = test.liveness.has_stalled or self._last.has_failed or self._last.is_hopeless()
        if test.clients.loads and not has_stalled and (steps := TimeSteps.of(test)) is not None:
            steps.let_watchers_catch_up()

    def _let_settle(self) -> None:
        if settles_s := self._test.plan.workload.settles_s:
            self._test.show(Phase.FINAL_REQUESTS)
            self._waiter.sleep(settles_s, "the workload to settle")

    def _read_finally(self) -> None:
        """Read every key on every node. A cluster that has used up its time gets only a last try."""
        test, last, probes = self._test, self._last, self._test.probes
        first_within_s = last.cluster_left_s()
        is_late = last.has_failed or not first_within_s
        least_s = probes.limits.usual_s if is_late else test.config.recovery_timeout_s
        if not self._read_keys(max(least_s, last.nodes_left_s()), first_within_s) or self._waiter.is_cancelled:
            return
        detect_starvation(self._cluster, self._recorder)
        if not self._serves and not last.is_hopeless():
            read = test.plan.workload.final_reads(list(self._recorder.keys.values()))[0]
            probes.try_new_process(Duty(is_read=True), probes.limits.with_clients(probes.nodes), read)

    def _read_keys(self, timeout_s: float, first_within_s: float) -> int:
        """Return the number of missing answers. Of the keys of scenarios, only one with a wrong answer is read."""
        test, last, probes = self._test, self._last, self._test.probes
        one_refusal = probes.reads.only_leaders_serve and not probes.limits.spans_groups
        keys, workload = list(self._recorder.keys.values()), test.plan.workload
        if test.first_anomaly is not None and (wrong := freeze(test.first_anomaly.key)) in self._recorder.scripted:
            keys.insert(0, wrong)
        unreadable = workload.without_query(keys) if isinstance(workload, SpecWorkload) else []
        self._recorder.phase("final", one_refusal=one_refusal, **({"without_query": unreadable} if unreadable else {}))
        test.show(Phase.FINAL_READS)
        readers = test.clients.loads[-1] if test.clients.loads else test.clients.new_load()
        answered = self._recorder.outcomes["ok"]
        left = readers.read_finally(
            keys,
            timeout_s=timeout_s + 0.02 * len(keys),
            waiter=self._waiter,
            on_poll=lambda left: test.show(Phase.FINAL_READS, left),
            patient=not one_refusal,
            first_within_s=first_within_s,
            dead=lambda: probes.nodes if last.is_hopeless() else last.dead(),
        )
        self._serves = self._recorder.outcomes["ok"] > answered or not keys
        if left and not test.is_decided:
            test.log(warning(f"{left} final reads got no answer"))
        return left

    def _compare(self) -> None:
        """Ask new clients for all that was served before, and then compare the replicas and the members."""
        test, last = self._test, self._last
        if test.observer is None:
            test.show(Phase.FINAL_REQUESTS)
            test.clients.resume_probes()  # those of a class with queries are operations of the history
            last.send(test.groups.current())
            test.clients.end_probes()
        else:
            last.ask_for_reads()
        has_waited = self._has_stuck_member()
        if has_waited and not test.config.ignores_anomalies:
            return
        within_s = 0.0 if has_waited or last.has_failed else test.config.recovery_timeout_s
        with self._waiter.measure("the replicas to agree"):
            compare_replicas(self._cluster, self._recorder, waiter=self._waiter, recovery_s=within_s)
        with self._waiter.measure("the members to agree"):
            record_members(
                self._cluster, test.active, self._recorder, test.first_members, waiter=self._waiter, within_s=within_s
            )

    def _why_no_experiment(self) -> str | None:
        """An anomaly settles the verdict, so the experiments then run only with `--ignore`."""
        test, ignores_anomalies = self._test, self._test.config.ignores_anomalies
        if self._waiter.is_cancelled or test.first_anomaly is not None:
            return "the run ended early"
        if self._last.has_failed or not self._serves or (self._has_stalled() and not ignores_anomalies):
            return STALLED
        if crashed := sorted(self._last.dead() if ignores_anomalies else test.probes.deadlines.crashed()):
            return f"the run was already invalid: {crashed[0]} had crashed"
        return None

    def _has_stalled(self) -> bool:
        return self._test.liveness.has_stalled or self._has_stuck_member()

    def _has_stuck_member(self) -> bool:
        """Return whether a member has not caught up without any fault. A restart would destroy its stacks."""
        with self._recorder.live.timeline() as timeline:
            return any(stuck_nodes(JsonObject.of(line.value)) for line in timeline.lines(CATCH_UP))

    def _send_remaining_changes(self) -> None:
        """After the comparison of the state: send each kind of change again, to each object."""
        test = self._test
        test.show_only(Phase.FINAL_REQUESTS)
        test.clients.resume_probes()
        self._last.ask_for_changes()
        test.poller.detect_crashes()

    # -- always ------------------------------------------------------------------------------------------------------
    def _close_history(self) -> None:
        test = self._test
        try:
            for problem in unreachable(self._cluster):
                test.nemesis.report(problem)
            test.stop_watching()
            is_early = self._waiter.is_cancelled or test.is_decided
            skip_state(test, "the run ended early" if is_early else self._why_no_experiment() or STALLED)
            test.report_interruption()
        finally:
            self._is_history_closed = True
            test.close_history()
        with self._recorder.live.timeline() as timeline:
            troubles = list(find_troubles(timeline))
        for trouble in troubles:
            test.warn(trouble.reason)

    def _collect_evidence(self) -> None:
        """Collect logs and traces, and the servers' stacks after a stall."""
        test = self._test
        with test.surviving_bugs():
            if not test.interruption.by and not self._has_restarted_stalled_nodes and self._has_proved_stall():
                collect_at_end(self._cluster, test.record)
        for problem in test.record.collect(test.plan, self._cluster):
            test.log(warning(problem))

    def _has_proved_stall(self) -> bool:
        """Return whether the closed history has a stall. A test that never had to wait needs no check for that."""
        test = self._test
        with self._recorder.live.timeline() as timeline:
            ending_s = (test.clock.now_ns() - (timeline.began_ns("recover") or 0)) / 1e9
        has_waited = self._has_stalled() or ending_s >= MIN_LIMIT_S
        return has_waited and proves_stall(test.record.folder, test.plan.workload)
