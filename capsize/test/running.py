"""The life cycle of one cluster under test: start, load and faults, healing, removal.

`runner.py` drives it by a schedule, `capsize/testing` by the code of a test. `ending.py` has its last steps.
`record.py` keeps the run's folder, and `results.py` checks it afterwards. If the clean-up fails, capsize prints a
warning; the verdict stays.
"""

import contextlib
import logging
import math
import shlex
from collections.abc import Callable, Generator
from concurrent.futures import Future, wait
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

from capsize.analysis.analyze import import_checkers
from capsize.checker.cluster.expectations import EXPECTATION
from capsize.checker.cluster.leaked_cuts import PROXY_BYPASSED
from capsize.checker.cluster.trouble import COPY_LACKS, PART_ENDED, describe_starved
from capsize.checker.liveness.limits import ELECTIONS
from capsize.checker.liveness.member_changes import MemberChanges
from capsize.cluster.client import in_background
from capsize.cluster.cluster import Cluster
from capsize.cluster.probe_requests import ProbeRequests
from capsize.cluster.runs_images import RunsImages
from capsize.cluster.system import open_ports
from capsize.config import RunConfig
from capsize.errors import (
    AdapterError,
    BackendError,
    CapsizeError,
    HistoryError,
    NotReady,
    Starved,
    StoreError,
    in_words,
)
from capsize.history import store
from capsize.history.clock import MonotonicClock
from capsize.history.recorder import Recorder
from capsize.history.verdict import Verdict
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.faults.membership import MembershipNotes, readmit_all
from capsize.nemesis.scenario import Scenario
from capsize.supervisor import SupervisedThread, Supervisor, UnexpectedEnd
from capsize.test.clients.client_process import ClientProcesses
from capsize.test.clients.pool import ClientPool
from capsize.test.clients.warm_up import warm_up_programs
from capsize.test.evidence.hosts import find_starved
from capsize.test.evidence.members import agreed_voters, ask_members, record_refused_members
from capsize.test.evidence.removal import collect_logs_for_error, remove_cluster
from capsize.test.interrupts import Interrupted, Interruption
from capsize.test.liveness.group_probes import GroupProbes
from capsize.test.liveness.liveness_mode import LivenessMode
from capsize.test.liveness.service_clock import ServiceClock
from capsize.test.liveness.write_probes import Probes, choose_limits
from capsize.test.monitors.early_stop import FirstAnomaly
from capsize.test.monitors.machine_watch import MachineWatch, raise_file_limit
from capsize.test.monitors.proxy_check import bypass_warning
from capsize.test.monitors.status_poller import StatusPoller
from capsize.test.monitors.voter_watch import VoterWatch
from capsize.test.output.conditions import TestConditions
from capsize.test.output.node_data import keep_data
from capsize.test.output.progress_listener import Phase, ProgressListener, RunProgress, WatchedListener
from capsize.test.output.record import TestRecord
from capsize.test.output.results import check_run, preload
from capsize.test.output.stacks import collect_under_faults
from capsize.test.plan.missing_hooks import is_users_own, join_left_out
from capsize.test.plan.planner import (
    ClusterFactory,
    TestPlan,
    create_cluster,
    plan_for_backend,
    plan_for_running_servers,
)
from capsize.test.plan.postponed_upgrade import with_upgrade_postponed
from capsize.test.survival.observer import Observer, unused_keys
from capsize.text.progress_lines import backend_line, left_out_line, options_line, warning
from capsize.waiter import IDLE, Waiter
from capsize.workloads.framework.spec_workload import SpecWorkload

logger = logging.getLogger(__name__)

READY_S = 30.0
"""A cluster that is not ready after this time gets a warning with the reason."""
HEAL_AFTER_SIGNAL_S = 8.0
"""How long a test that ends early waits for its faults to heal. It cannot be valid, however long it waits."""
SHOW_REMOVAL_AFTER_S = 1.0
"""A removal that takes longer is shown."""


class RunningTest:
    """Call `open`, run load and faults, then an `Ending`, then `check`. `close` removes the cluster at any time."""

    cluster: Cluster
    clock: MonotonicClock
    """Starts at zero when the cluster is ready."""
    recorder: Recorder
    watch: MachineWatch
    """As a clock, it leaves out the times in which capsize stood still."""
    clients: ClientPool
    nemesis: Nemesis
    poller: StatusPoller
    probes: Probes
    groups: GroupProbes
    liveness: LivenessMode
    service: ServiceClock
    active: ActiveFaults
    voters: VoterWatch

    def __init__(
        self,
        plan: TestPlan,
        record: TestRecord,
        *,
        listener: ProgressListener | None = None,
        interruption: Interruption | None = None,
    ) -> None:
        self.plan = plan
        self.record = record
        self.conditions = TestConditions(plan.config.condition_names, record)
        self.interruption = interruption or Interruption()
        self.waiter = self.interruption.waiter
        """Every wait of the test uses this waiter, or one derived from it. It is cancelled when the test ends early."""
        self._heal_waiter = self.waiter.detached()
        """Is cancelled `HEAL_AFTER_SIGNAL_S` later."""
        self.supervisor = Supervisor()
        self.messages: list[str] = []
        """All messages so far."""
        self._listener = None if listener is None else WatchedListener(listener)
        self.observer: Observer | None = None
        """Asks the queries whose answers are compared after the load, if the workload has any."""
        self.first_anomaly: FirstAnomaly | None = None
        """The wrong answer, crash or poll that has ended the load."""
        self._has_recorded_stop = False
        self._ready_s = 0.0
        self._is_bypassed = False
        self._is_quiesced = False
        self._interruption_reported = False
        self._cut_short_by = ""
        self._removal: Future[list[str]] | None = None
        """The removal of the cluster, once it has begun; its result is a sentence for each thing that is left."""
        self._stack = ExitStack()

    @property
    def config(self) -> RunConfig:
        """The settings of the test."""
        return self.plan.config

    # -- start ------------------------------------------------------------------------------------------------------
    def open(self, open_backend: ClusterFactory = create_cluster) -> None:
        """Start the cluster and begin to record. If that fails, remove everything and raise CapsizeError."""
        raise_file_limit()
        self.supervisor.start()
        try:
            self._stack.enter_context(store.logged_to(self.record.folder))
            self.record.update()
            self._stack.callback(self._record_waits)
            with self.waiter.measure("the hosts"):
                created = open_backend(self.plan, self.record.label)
                self.cluster = created.cluster
                self._stack.callback(self._remove_cluster)
                self._plan_for_backend(created.why)
            with self.waiter.measure("the start of the cluster"):
                self._start_cluster()
            with self.waiter.measure("the start of the clients"):
                warm_up_programs(self.plan, self.cluster)
                self._start_recording()
        except BaseException as error:
            logger.error("%s", error)
            self.close()
            self.record.abandon(error)
            raise

    def _plan_for_backend(self, why: str) -> None:
        backend = self.cluster.backend
        if backend.relayed:
            why += "; clients connect through a relay"
        self.log(backend_line(why))
        if self.plan.chosen_options:
            self.log(options_line(self.plan.chosen_options))
        self._advance_plan(plan_for_backend(self.plan, backend))
        self.record.add_backend(self.plan, self.cluster, why)
        if self.plan.needs & {"network", "shape"} and (problem := open_ports(self.plan.system, backend.name)):
            self.warn(problem)

    def _start_cluster(self) -> None:
        cluster = self.cluster
        cluster.prepare(self.plan.needs)
        cluster.probe_requests = ProbeRequests(self.plan.system, self.plan.workload)
        cluster.program_timeout_s = self.plan.scenario_timeout_s
        try:
            cluster.start()
            self._processes = ClientProcesses(self.config, self.plan.workload.threads, cluster)
            with self.waiter.measure("the first leader"):
                self._ready_s = self._wait_ready()
        except (AdapterError, BackendError) as error:
            starved = find_starved(cluster) if isinstance(error, NotReady) else None
            logs = collect_logs_for_error(cluster, self.record.nodes_folder)
            if starved:
                raise Starved(f"{error}; {describe_starved(*starved)}{logs}") from error
            raise type(error)(f"{error}{logs}") from error
        self._advance_plan(with_upgrade_postponed(plan_for_running_servers(self.plan, cluster)))
        self.record.add_running_servers(self.plan, cluster)
        self.record.write_schedule(self.plan.schedule)
        self.log(f"cluster   {len(cluster.nodes)} nodes of {self.config.system}, ready after {self._ready_s:.1f} s")

    def warn_if_bypassed(self, check: Callable[[Cluster, Waiter], str | None]) -> None:
        """Warn and record once if `check` finds that a user's servers talk past the proxy that cuts their links."""
        if self._is_bypassed:
            return
        may_bypass = bool(self.plan.needs & {"network", "shape"}) and is_users_own(self.config.system)
        if problem := self.plan.setup.bypass or (may_bypass and check(self.cluster, self.waiter)):
            self._is_bypassed = True
            self.recorder.nemesis(PROXY_BYPASSED, {"reason": problem})
            self.warn(f"cuts cannot be trusted: {problem}")

    def _wait_ready(self) -> float:
        """Return how long the cluster took to start. One that declares no time for that gets a generous one."""
        began, system, recovery_s = self.waiter.now_s(), self.plan.system, self.config.recovery_timeout_s
        try:
            return self._wait_ready_for(max(READY_S, recovery_s))
        except NotReady as error:
            left_s = round(ELECTIONS * recovery_s - (self.waiter.now_s() - began))
            if system.start_timeout_s or left_s <= 0:
                raise
            self.log(warning(f"{error}; waiting {left_s} s more, unless start_timeout_s says how long a start takes"))
            try:
                self._wait_ready_for(left_s)
            except NotReady:
                raise NotReady(f"{error}; nor {left_s} s later") from error
        return self.waiter.now_s() - began

    def _wait_ready_for(self, timeout_s: float) -> float:
        try:
            return self.cluster.wait_ready(timeout_s, waiter=self.waiter)
        except NotReady:
            if self.interruption.by:  # a time limit, or a signal to another thread
                raise Interrupted(self.interruption.by) from None
            raise

    def _advance_plan(self, plan: TestPlan) -> None:
        new = {name: sentence for name, sentence in plan.left_out.items() if name not in self.plan.left_out}
        for sentence in join_left_out(new, plan.system):
            self.log(left_out_line(sentence))
        self.plan = plan

    def _start_recording(self) -> None:
        cluster = self.cluster
        self.first_members = ask_members(cluster)
        self.clock = MonotonicClock()
        self.record.add_clock(self.clock.origin_ns)
        self.recorder = Recorder(self.record.folder / store.HISTORY, self.clock)
        self._stack.callback(self.recorder.close)
        local_folders = [Path(node.root) for node in cluster.nodes if cluster.backend.name == "local"]
        self.watch = MachineWatch(self.recorder, self.clock, [self.record.folder, *local_folders])
        self._stack.callback(self.watch.stop)
        self.watch.start()
        self.warn_if_bypassed(bypass_warning)
        if isinstance(cluster.system, RunsImages) and (unmet := cluster.system.unmet_needs()):
            self.recorder.nemesis(COPY_LACKS, {"differences": list(unmet)})
        try:
            if self.plan.setup.name is None:  # a run of several tests points the link at the one that decides
                store.link_latest(self.record.folder)
        except StoreError as error:
            self.log(warning(str(error)))
        self.interruption.gentle = True  # from now on, there is something to check
        self.supervisor.listen(self._record_unexpected_end)
        admin = ClusterAdmin(cluster, timeout_s=self.config.recovery_timeout_s, waiter=self._heal_waiter)
        admin.gives_up = self._gives_up_members
        admin.member_answers.record = self.recorder.nemesis
        admin.member_answers.first_voters = agreed_voters(self.first_members)
        self._stack.callback(self._heal_waiter.cancel)
        SupervisedThread("heal-limit", self._limit_healing).start()
        active = self.active = ActiveFaults(cluster.nodes, cluster.restart, admin, self.waiter.detached())
        limits = choose_limits(self.plan.system, self.config.recovery_timeout_s, self._ready_s)
        limits = replace(limits, without_clients=frozenset(active.names) - {node.name for node in cluster.client_nodes})
        workload, timeout_s = self.plan.workload, self.config.timeout_s
        self.clients = ClientPool(
            self.plan, cluster, self.recorder, self.clock, lambda key: self.groups.keys.group_of(key), self.waiter
        )
        new_probes = partial(
            Probes,
            cluster,
            self.recorder,
            self.clock,
            reads=workload.reads,
            timeout_s=timeout_s,
            model=workload.model,
            clients=self.clients,
            processes=self._processes,
        )
        self.probes = new_probes(replace(limits, spans_groups=cluster.groups.are_named))
        self.groups = GroupProbes(self.probes, self.recorder, lambda group: new_probes(limits, group=group))
        self._stack.callback(self.groups.close)
        self.nemesis = Nemesis(
            self.plan.schedule,
            active,
            record=self.recorder.nemesis,
            leader=admin.leader,
            clock=self.clock,
            running_clock=self.watch,
            owed=lambda: self.liveness.owed(),
        )
        self.liveness = LivenessMode(self.groups, active, self.nemesis.clock, self.log)
        self.service = ServiceClock(self.probes, self.recorder)
        self.poller = StatusPoller(cluster, active, self.recorder, origin_ns=self.clock.origin_ns)
        self._stack.callback(self.clients.close)
        self._stack.callback(self.poller.stop)
        self._stack.callback(self.quiesce)
        self.voters = VoterWatch(cluster, self.recorder)
        self._stack.callback(self.voters.stop)
        self.voters.start(self.first_members)
        self.poller.start()
        if isinstance(workload, SpecWorkload) and workload.query_rules and self._compares_state():
            self._ask_empty_cluster(workload)
        self.recorder.phase("load")
        in_background("imports", preload if self.plan.setup.reports_pass else import_checkers)

    def _compares_state(self) -> bool:
        """Return whether the nodes' answers are compared in the end. A brief scenario alone rebuilds no state."""
        faults = [step.fault for step in self.plan.schedule.steps]
        is_brief = bool(faults) and all(isinstance(fault, Scenario) and not fault.is_varied for fault in faults)
        return not is_brief or bool(self.plan.setup.last_checks)

    def _record_unexpected_end(self, end: UnexpectedEnd) -> None:
        with contextlib.suppress(StoreError):  # kept in the recorder
            self.recorder.nemesis(PART_ENDED, {"part": str(end.part), "reason": end.reason})
        self._cut_short_by = self._cut_short_by or "a failure of capsize"
        self.interruption.set()

    def _ask_empty_cluster(self, workload: SpecWorkload) -> None:
        """Record the answers about objects without commands. What differs there belongs to the nodes."""
        on_round, has_crash = partial(self.show_only, Phase.FINAL_REQUESTS), self.poller.detect_crashes
        sender = self.clients.sender
        self.observer = Observer(self.plan, self.cluster, self.recorder, self.clock, sender, on_round, has_crash)
        self.observer.ask_empty_cluster(unused_keys(workload) or [0])

    # -- load and faults --------------------------------------------------------------------------------------------
    @property
    def failure(self) -> Exception | None:
        """Why the test cannot continue: the history cannot be written, or the backend or the workload broke."""
        return self.recorder.failure or self.cluster.backend.failure or self.clients.failure

    def raise_failure(self) -> None:
        """Raise `failure`, if there is one. The history records the backend's, so that no check blames the system."""
        if self.cluster.backend.failure is not None:
            self.nemesis.report(str(self.cluster.backend.failure))
        if self.failure is not None:
            raise self.failure

    def show(self, phase: Phase, waits_for: str = "", *, scenario: tuple[str, int] | None = None) -> None:
        """Send the current state to the listener."""
        if self._listener is not None:
            self._listener.show(
                RunProgress(
                    self.watch.now_ns() / 1e9,
                    self.config.time_limit_s,
                    phase,
                    dict(self.recorder.outcomes),
                    *self.poller.current,
                    tuple(self.nemesis.under_way.values()),
                    waits_for,
                    "status" in self.plan.system.capabilities(),
                    scenario,
                )
            )

    def show_only(self, phase: Phase) -> None:
        """Send a phase without clients and faults to the listener."""
        if self._listener is not None:
            elapsed_s = self.watch.now_ns() / 1e9
            self._listener.show(RunProgress(elapsed_s, self.config.time_limit_s, phase, {}, None, None, ()))

    def log(self, text: str) -> None:
        """Log a message, and send it to the listener."""
        logger.info("%s", text)
        self.messages.append(text)
        if self._listener is not None:
            self._listener.log(text)

    def warn(self, note: str) -> None:
        """Show a warning now, and again under the verdict."""
        self.record.add_note(note)
        self.log(warning(note))

    # -- end --------------------------------------------------------------------------------------------------------
    @property
    def has_failed(self) -> bool:
        """Whether an anomaly, a stall or a failed expectation ends the load. An expectation may be ignored."""
        if self.first_anomaly is not None or self.liveness.has_stalled:
            return True
        with self.recorder.live.timeline() as timeline:
            return bool(timeline.lines(EXPECTATION)) and not self.config.ignores_anomalies

    @property
    def is_decided(self) -> bool:
        """Whether the test has failed, and has nothing left to do but collect the evidence."""
        return self.has_failed and (self.config.stop_at_anomaly or not self.config.ignores_anomalies)

    def record_stop(self, anomaly: FirstAnomaly | None = None) -> None:
        """Record, once, that a failure ends the test early."""
        if self._has_recorded_stop:
            return
        self._has_recorded_stop, self.first_anomaly = True, anomaly
        if anomaly is None:
            self.recorder.phase("stopped")
            return
        self.recorder.phase("stopped", at_s=round(anomaly.at_s, 3), operation=anomaly.operation)
        self.record.update(stopped=anomaly.to_json())
        self.log(f"stopped   {anomaly}")

    @property
    def has_removed_members(self) -> bool:
        """Whether capsize has given up adding removed members again."""
        if not self.active.notes(MembershipNotes).is_given_up:
            return False
        with self.recorder.live.timeline() as timeline:
            return bool(MemberChanges(timeline).changing(self.clock.now_ns()))

    def _gives_up_members(self) -> bool:
        if self._is_quiesced:  # the cluster serves again
            return False
        return self.has_failed or (not self.liveness.waits_for and not self.service.left_s())

    def readmit_members(self) -> None:
        """Add the members again that `quiesce` has left removed."""
        for name, error in readmit_all(self.active).items():
            self.nemesis.report(f"{name} was not healed: {error}")
        record_refused_members(self.active, self.recorder)
        self.active.notes(MembershipNotes).is_given_up = self.active.has_no_leader()

    @property
    def holds_faults(self) -> bool:
        """Whether a stall is proved, and its faults must stay until `quiesce` has collected the evidence."""
        return self.liveness.has_stalled and not self._is_quiesced

    def quiesce(self) -> None:
        """Stop every load, and heal every fault, once. After a failure, removed members stay removed."""
        if self._is_quiesced:
            return
        self.report_interruption()
        self.liveness.stop()
        for load in self.clients.loads:
            load.end()
        if self.liveness.has_stalled and not self.interruption.is_set():
            self._collect_stacks_under_faults()
        self.nemesis.stop(waiter=self._heal_waiter)
        record_refused_members(self.active, self.recorder)
        for problem in self.cluster.heal():
            self.nemesis.report(problem)
        for load in self.clients.loads:
            load.stop()
        self._is_quiesced = True

    def stop_watching(self) -> None:
        """End the polls, and disconnect the clients."""
        keys = self.groups.keys
        keys.stop()
        if keys.error is not None:
            self.warn(f"the adapter's group_of never answered: {keys.error}")
            keys.error = None
        self.poller.stop()
        self.voters.stop()
        self.clients.close()

    def close_history(self) -> None:
        """Write the last line of the history. Raises StoreError if some of it may be missing on disk."""
        self.clients.end_probes()
        self.groups.close()
        self.watch.stop()
        self.supervisor.stop()
        self.recorder.phase("done")
        self.recorder.close()
        if self.recorder.failure is not None:
            raise self.recorder.failure

    def _limit_healing(self) -> None:
        self.waiter.sleep(math.inf, IDLE)
        self._heal_waiter.sleep(HEAL_AFTER_SIGNAL_S, IDLE)
        self._heal_waiter.cancel()

    def _collect_stacks_under_faults(self) -> None:
        if ended := collect_under_faults(self.cluster, self.record, self.active):
            self.recorder.phase("recover")  # stalls of the load are checked up to this line
            self._cut_short_by = f"the command for stacks, which ended {', '.join(ended)}"
            self.interruption.set()  # whatever failed from now on would not be the server's bug

    def check(self, *, remove: bool = False) -> Verdict:
        """Check the finished test, and keep the nodes' data if it is invalid.

        With `remove`, the cluster is then removed in the background, while the verdict is explained.
        """

        def on_verdict(verdict: Verdict) -> None:
            if verdict.valid is False:
                keep_data(self.cluster, self.record)
            self.cluster.backend.has_passed = verdict.valid is True
            if remove:
                self._removal = in_background("removal", lambda: remove_cluster(self.cluster))

        with self.waiter.measure("the checkers"):
            return check_run(self.record.folder, self.plan.workload, self.log, on_verdict)

    @contextlib.contextmanager
    def advise_on_errors(self) -> Generator[None]:
        """Add to each error in this block how to check what was recorded so far."""
        try:
            yield
        except CapsizeError as error:
            command = shlex.join(["capsize", "check", str(self.record.folder)])
            advice = type(error)(f"{error}; {command} checks what was recorded")
            logger.error("%s", advice)
            raise advice from error

    @contextlib.contextmanager
    def surviving_bugs(self) -> Generator[None]:
        """End the test early if capsize itself fails in this block. The test is still checked, but cannot be valid.

        Errors of the user's code, the backend or the store are raised, after the nodes' logs have been collected.
        """
        try:
            yield
        except Exception as error:
            is_callers = self._listener is not None and error is self._listener.raised
            if is_callers or (isinstance(error, CapsizeError) and not isinstance(error, HistoryError)):
                self._rescue_logs()
                raise
            problem = f"capsize itself failed: {in_words(error)}; {store.LOG} has the traceback"
            if warning(problem) not in self.messages:
                logger.exception("a bug of capsize")
                self.log(warning(problem))
                with contextlib.suppress(StoreError):  # the check fails for the same reason
                    self.record.update(internal_errors=[*self.record.metadata.get("internal_errors", ()), problem])
            self._cut_short_by = self._cut_short_by or "a bug of capsize"
            self.interruption.set()

    def _rescue_logs(self) -> None:
        """Collect the logs of a test that cannot continue. That stops the nodes, so their monitors end first."""
        if self.record.metadata.get("not_collected") is not None:
            return
        self.interruption.set()
        for step in (self.quiesce, self.poller.stop, lambda: self.record.collect(self.plan, self.cluster)):
            try:
                step()
            except Exception:  # the user sees the first error
                logger.exception("the logs may be incomplete")

    def report_interruption(self) -> None:
        """Record, once, that the test ends early; a signal may also come during recovery or final reads."""
        by = self.interruption.by or self._cut_short_by
        if not by or self._interruption_reported:
            return
        self._interruption_reported = True
        with contextlib.suppress(StoreError):  # the recorder keeps the error; healing must go on
            self.recorder.phase("interrupted", by=by)
        self.log(f"{by}: ending early; healing, checking what was recorded, cleaning up")

    def close(self) -> None:
        """Heal, and remove the cluster. Safe at any time, and more than once; bounded in time."""
        self.supervisor.stop()
        self.interruption.gentle = True
        self.interruption.set()
        self._stack.close()

    def _record_waits(self) -> None:
        with contextlib.suppress(StoreError):  # the verdict does not need them
            self.record.update(waits_s=self.waiter.times.to_json())

    def _remove_cluster(self) -> None:
        with self.waiter.measure("the removal of the cluster"):
            if self._removal is None:
                problems = remove_cluster(self.cluster)
            else:
                if not wait([self._removal], SHOW_REMOVAL_AFTER_S).done:
                    self.show_only(Phase.REMOVAL)
                problems = self._removal.result()
        for problem in problems:
            self.log(warning(problem))
