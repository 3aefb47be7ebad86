"""The life of one cluster, from start to removal: load, faults, healing, final reads, verdict and report.

`runner.py` drives it by a schedule, `capsize/testing` by the code of a test. Everything is written to disk as early as
possible: the history line by line, the verdict before the report. If the report or the clean-up fails, capsize prints a
warning; the verdict stays.
"""

from __future__ import annotations

import contextlib
import itertools
import logging
import os
import threading
from collections.abc import Generator, Sequence
from concurrent.futures import Future, wait
from contextlib import ExitStack
from dataclasses import asdict, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from capsize.analysis.analyze import import_checkers, judge, write_verdict
from capsize.analysis.coverage_gaps import possible, simulation
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.cluster.client import Client, in_background
from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.declarations import stored_attributes
from capsize.cluster.system import open_ports
from capsize.config import RunConfig
from capsize.errors import AdapterError, BackendError, CapsizeError, Refused, StoreError, UsageError, in_words
from capsize.history import store
from capsize.history.clock import MonotonicClock, wall_offset_ns
from capsize.history.recorder import Recorder
from capsize.history.verdict import Verdict
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.admin import ClusterAdmin
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.schedule import Schedule
from capsize.run.clients.hidden_retries import NOTE, retries_writes
from capsize.run.clients.load import Load
from capsize.run.clients.worker import Worker, close_clients
from capsize.run.interrupts import Interruption
from capsize.run.library import LibraryBeside
from capsize.run.observe import StatusPoller
from capsize.run.plan.missing_hooks import is_users_own, missing_hooks, needs_changed_code
from capsize.run.plan.planner import OpenPlace, RunPlan, fit, open_real, plan_for_ready_cluster
from capsize.run.plan.rare_states import possible_states, unreached
from capsize.run.plan.requirements import refused_while_running
from capsize.run.progress import ProgressListener, RunProgress
from capsize.run.provenance import origin, product, tested_program, users_program
from capsize.run.teardown import (
    compare_replicas,
    dump_logs,
    kept_logs,
    look_for_starvation,
    record_refused_members,
    recover,
    take_away,
    unreachable,
)
from capsize.run.write_probes import ServiceWatch

log = logging.getLogger(__name__)

READY_S = 30.0
SOON_S = 1.0
"""A removal that takes longer is shown."""


class ClusterSession:
    """Call `open`, then run load and faults, then call `finish`. `close` removes the cluster at any time."""

    cluster: Cluster
    clock: MonotonicClock
    """Starts at zero when the cluster is ready."""
    recorder: Recorder
    nemesis: Nemesis
    poller: StatusPoller
    service: ServiceWatch

    def __init__(
        self,
        plan: RunPlan,
        root: Path,
        *,
        repeat: str = "",
        argv: Sequence[str] = (),
        campaign: str = "",
        listener: ProgressListener | None = None,
        interruption: Interruption | None = None,
    ) -> None:
        self.plan = plan
        self.interruption = interruption or Interruption()
        self.messages: list[str] = []
        """All messages so far."""
        self.report: Path | None = None
        self._repeat = repeat
        self._listener = listener
        started = datetime.now(UTC)
        self.folder = store.new_folder(root, self.config.folder_name, self.config.seed, started)
        self.label = f"{self.folder.name}-{os.getpid()}".lower()
        self.facts: dict[str, Any] = {
            "version": 1,
            "seed": self.config.seed,
            **self._planned(),
            "argv": list(argv),
            "label": self.label,
            "owner": str(ProcessIdentity.this()),
            "campaign": campaign or None,
            "model": plan.workload.model and plan.workload.model.name,
            "isolation": plan.workload.isolation,
            "durable": plan.system.durable,
            "election_log": plan.system.election_log,
            "tested": product(plan.system),
            "client": users_program(plan.system),
            "started_at": started.isoformat(timespec="seconds"),
            **origin(),
        }
        """The contents of run.json."""
        self._writing = threading.RLock()
        self._processes = itertools.count()
        self._library: LibraryBeside | None = None
        self._requests = [plan.workload.requests(thread) for thread in range(plan.workload.threads)]
        self._loads: list[Load] = []
        self._workers: list[Worker] = []
        self._is_calm = False
        self._healed_ns = 0
        self._interruption_reported = False
        self._removal: Future[list[str]] | None = None
        """The removal of the cluster, once it has begun; its result is a sentence for each thing that is left."""
        self._stack = ExitStack()

    @property
    def config(self) -> RunConfig:
        """The settings of the run. Default faults are filled in once the backend is known."""
        return self.plan.config

    # -- start ------------------------------------------------------------------------------------------------------
    def open(self, open_place: OpenPlace = open_real) -> None:
        """Start the cluster and begin to record. If that fails, remove everything and raise CapsizeError."""
        try:
            self._stack.enter_context(store.logged_to(self.folder))
            self.keep_schedule(self.plan.schedule)
            place = open_place(self.plan, self.label)
            self.cluster = place.cluster
            self._stack.callback(self._take_away)
            self._start(place.why)
        except BaseException as error:
            log.error("%s", error)
            self.close()
            if isinstance(error, UsageError | Refused):  # nothing was started: do not leave an empty run in the store
                for name in (store.RUN, store.SCHEDULE, store.LOG):
                    (self.folder / name).unlink(missing_ok=True)
                with contextlib.suppress(OSError):
                    self.folder.rmdir()
            else:
                self.facts["error"] = str(error) if isinstance(error, CapsizeError) else in_words(error)
                with contextlib.suppress(StoreError):  # the user sees the first error
                    self.write_facts()
            raise

    def _start(self, why: str) -> None:
        cluster = self.cluster
        if cluster.backend.relayed:
            why += "; clients connect through a relay"
        self.say(f"backend   {why}")
        self.plan = fit(self.plan, cluster.backend)
        for reason in self.plan.left_out:
            self.say(f"left out  {reason}")
        self.facts |= {
            "backend": {**cluster.backend.describe(), "name": cluster.backend.name, "why": why},
            "nodes": [node.name for node in cluster.nodes],
            "traces": {node.name: list(self.plan.system.traces(node)) for node in cluster.nodes},
            "not_collected": None,
            "possible": list(possible(self.plan, cluster.backend)),
            "library": simulation(self.plan),
            "program": tested_program(self.plan.system),
            "attributes": stored_attributes(self.plan.system),
        }
        if self.plan.needs & {"network", "shape"} and (warning := open_ports(self.plan.system, cluster.backend.name)):
            self.facts["notes"] = [*self.facts.get("notes", ()), warning]
            self.say(f"warning   {warning}")
        self.keep_schedule(self.plan.schedule)
        cluster.prepare(self.plan.needs)
        try:
            cluster.start()
            ready_s = cluster.wait_ready(max(READY_S, self.config.recovery_timeout_s))
        except (AdapterError, BackendError) as error:
            raise type(error)(f"{error}{kept_logs(cluster, self.folder / 'nodes')}") from error
        self._note_what_cannot_be_tested()
        self.facts["release"] = cluster.release()
        known = len(self.plan.left_out)
        self.plan = plan_for_ready_cluster(self.plan)
        for reason in self.plan.left_out[known:]:
            self.say(f"left out  {reason}")
        self.keep_schedule(self.plan.schedule)
        self.say(f"cluster   {len(cluster.nodes)} nodes of {self.config.system}, ready after {ready_s:.1f} s")
        self.clock = MonotonicClock()
        self.facts["origin_ns"] = self.clock.origin_ns  # relates the times in the nodes' traces to the run
        self.facts["wall_offsets_ns"] = [wall_offset_ns()]  # and those in their logs; read again at the end
        self.write_facts()
        self.recorder = Recorder(self.folder / store.HISTORY, self.clock)
        self._stack.callback(self.recorder.close)
        try:
            store.link_latest(self.folder)
        except StoreError as error:
            self.say(f"warning   {error}")
        self.interruption.gentle = True  # from now on, there is something to judge
        admin = ClusterAdmin(cluster, patience_s=self.config.recovery_timeout_s)
        active = self._active = ActiveFaults(cluster.nodes, cluster.restart, admin)
        self.service = ServiceWatch(
            cluster,
            active,
            self.recorder,
            self.clock,
            reads=self.plan.workload.reads,
            timeout_s=self.config.timeout_s,
            recovery_s=self.config.recovery_timeout_s,
        )
        self._stack.callback(self.service.close)
        self.nemesis = Nemesis(
            self.plan.schedule,
            active,
            record=self.recorder.nemesis,
            leader=admin.leader,
            clock=self.clock,
            owed=self.service.owed,
        )
        self.poller = StatusPoller(cluster, active, self.recorder, origin_ns=self.clock.origin_ns)
        self._stack.callback(self._disconnect)
        self._stack.callback(self.poller.stop)
        self._stack.callback(self.calm)
        self.poller.start()
        if self.plan.schedule.steps:
            self.service.start()
        self.recorder.phase("load")
        in_background("imports", _prepare_judgement)

    def _note_what_cannot_be_tested(self) -> None:
        """Correct the facts behind the note "not tested" by what the running servers show."""
        refused = refused_while_running(self.cluster).keys()
        self.facts["possible"] = [word for word in self.facts["possible"] if refused.isdisjoint(FAULTS[word].needs)]
        if is_users_own(self.config.system):
            groups = missing_hooks(self.plan.system, self.cluster.backend.capabilities() - refused)
            self.facts["missing_hooks"] = [asdict(group) for group in groups if not needs_changed_code(group)]

    # -- load and faults --------------------------------------------------------------------------------------------
    def new_load(self, rate: float | None = None) -> Load:
        """Return a new load, not yet started; it continues the requests of the one before."""
        load = Load(
            self.plan.workload,
            [node.name for node in self.cluster.nodes],
            make=self._make_client,
            recorder=self.recorder,
            clock=self.clock,
            rate=rate or self.config.rate,
            timeout_s=self.config.timeout_s,
            processes=self._processes,
            requests=self._requests,
            election_s=self.plan.system.election_s,
        )
        self._loads.append(load)
        return load

    def new_client(self, node: str) -> Worker:
        """Return an additional client, pinned to `node`, for the operations of a test."""
        worker = Worker(
            node,
            processes=self._processes,
            make=self._make_client,
            recorder=self.recorder,
            reads=self.plan.workload.reads,
            timeout_s=self.config.timeout_s,
            clock=self.clock,
        )
        self._workers.append(worker)
        return worker

    def simulate_library(self) -> None:
        """Simulate the system's Raft library, if capsize knows it, until the run is judged."""
        if "library" in self.plan.system.capabilities():
            self._library = LibraryBeside(self.folder)
            self._stack.callback(self._library.end)

    def _make_client(self, node: str, process: int) -> Client:
        return self.plan.system.client(self.cluster.node(node), process)

    @property
    def failure(self) -> CapsizeError | None:
        """Why the run cannot continue: the history cannot be written, or the backend or the workload broke."""
        failures = [self.recorder.failure, self.cluster.backend.failure, *(load.failure for load in self._loads)]
        return next(filter(None, failures), None)

    def _raise_failure(self) -> None:
        """Raise `failure`, if there is one. The history records the backend's, so that no check blames the system."""
        if self.cluster.backend.failure is not None:
            self.nemesis.report(str(self.cluster.backend.failure))
        if self.failure is not None:
            raise self.failure

    def show(self, phase: str, waits_for: str = "") -> None:
        """Send the current state to the listener."""
        if self._listener is not None:
            self._listener.show(
                RunProgress(
                    self.clock.now_ns() / 1e9,
                    self.config.time_limit_s,
                    phase,
                    dict(self.recorder.outcomes),
                    *self.poller.current,
                    tuple(self.nemesis.under_way.values()),
                    waits_for,
                    "status" in self.plan.system.capabilities(),
                )
            )

    def _show_only(self, phase: str) -> None:
        """Send a phase without clients and faults to the listener."""
        if self._listener is not None:
            elapsed_s = self.clock.now_ns() / 1e9
            self._listener.show(RunProgress(elapsed_s, self.config.time_limit_s, phase, {}, None, None, ()))

    def say(self, text: str) -> None:
        """Log a message, and send it to the listener."""
        log.info("%s", text)
        self.messages.append(text)
        if self._listener is not None:
            self._listener.say(text)

    def keep_schedule(self, schedule: Schedule) -> None:
        """Write the schedule to disk, so that even a crashed run can be judged and replayed."""
        with self._writing:
            self.plan = replace(self.plan, schedule=schedule)
            self.facts |= self._planned()
            self.write_facts()
            store.write_text(self.folder / store.SCHEDULE, schedule.to_text())

    def _planned(self) -> dict[str, Any]:
        """Return the part of run.json about the plan. It changes when the backend decides on the default faults."""
        return {
            "config": self.config.to_json(),
            "repeat": self._repeat or self.config.command(),
            "kinds": list(dict.fromkeys(step.kind for step in self.plan.schedule.steps if not step.optional)),
        }

    def write_facts(self) -> None:
        """Write run.json."""
        with self._writing:
            store.write_json(self.folder / store.RUN, self.facts)

    # -- end --------------------------------------------------------------------------------------------------------
    def calm(self) -> None:
        """Stop every load, and heal every fault. Does nothing the second time."""
        if self._is_calm:
            return
        self._report_interruption()
        self.service.stop()
        for load in self._loads:
            load.end()
        self.nemesis.stop()
        record_refused_members(self._active, self.recorder)
        for problem in self.cluster.heal():
            self.nemesis.report(problem)
        for load in self._loads:
            load.stop()
        self._is_calm = True

    def finish(self, *, remove: bool = False) -> Verdict:
        """Heal, wait for recovery, read every key on every node, collect logs, judge, and write the report.

        With `remove`, the cluster is removed meanwhile: judging needs only the collected files. After a signal, the
        remaining steps before the judgement are skipped. Raises CapsizeError if the history is incomplete.
        """
        with self.judgeable():
            self.calm()
            self._raise_failure()
            if not self.interruption.is_set():
                self._recover()
                self._raise_failure()
            if not self.interruption.is_set():
                self._read_finally()
                self._raise_failure()
                self._look_for_retries()
            self._report_interruption()
            self.service.close()
            self.poller.stop()
            self._disconnect()
            self.recorder.phase("done")
            self.recorder.close()
            if self.recorder.failure is not None:  # the last fsync failed, so data may be missing on disk
                raise self.recorder.failure
        library_ended = in_background("library", self._finish_library)
        self._collect()
        if remove:
            self._removal = in_background("removal", lambda: take_away(self.cluster))
        library_ended.result()
        return self._judge()

    @contextlib.contextmanager
    def judgeable(self) -> Generator[None, None, None]:
        """Add to each error in this block how to judge what was recorded so far."""
        try:
            yield
        except CapsizeError as error:
            advice = type(error)(f"{error}; capsize check {self.folder} judges what was recorded")
            log.error("%s", advice)
            raise advice from error

    def _report_interruption(self) -> None:
        """Record, once, that a signal ended the run early; it may also come during recovery or final reads."""
        if not self.interruption.by or self._interruption_reported:
            return
        self._interruption_reported = True
        with contextlib.suppress(StoreError):  # the recorder keeps the error; healing must go on
            self.recorder.phase("interrupted", by=self.interruption.by)
        self.say(f"{self.interruption.by}: ending early; healing, judging what was recorded, cleaning up")

    def _recover(self) -> None:
        self.recorder.phase("recover")
        self._healed_ns = self.clock.now_ns()
        recover(
            self.cluster,
            self.recorder,
            self.poller,
            within_s=self.config.recovery_timeout_s,
            interrupted=self.interruption,
            say=self.say,
            look=lambda: self.show("recovery"),
        )

    def _read_finally(self) -> None:
        if settles_s := self.plan.workload.settles_s:
            self.show(f"settling for {settles_s:g} s")
            self.interruption.wait(settles_s)
        one_refusal = self.service.reads.only_leaders_serve
        self.recorder.phase("final", one_refusal=one_refusal)
        self.show("final reads")
        readers = self._loads[-1] if self._loads else self.new_load()
        keys = list(self.recorder.keys.values())
        timeout_s = self.config.recovery_timeout_s + 0.02 * len(keys)
        answered = self.recorder.outcomes["ok"]
        left = readers.read_finally(
            keys,
            timeout_s=timeout_s,
            interrupted=self.interruption,
            look=lambda left: self.show("final reads", left),
            patient=not one_refusal,
        )
        if left:
            self.say(f"warning   {left} final reads got no answer")
            if not self.interruption.is_set():
                look_for_starvation(self.cluster, self.recorder)
        recovery_s = self.config.recovery_timeout_s
        if self.recorder.outcomes["ok"] > answered or not keys:  # otherwise it is clear that nothing serves
            self.show("last write")
            if not self.service.serve_finally(interrupted=self.interruption, healed_ns=self._healed_ns):
                recovery_s = 0.0  # the replicas have had their time
        compare_replicas(self.cluster, self.recorder, interrupted=self.interruption, recovery_s=recovery_s)
        for problem in unreachable(self.cluster):
            self.nemesis.report(problem)

    def _look_for_retries(self) -> None:
        """Add a note if the client of a user's own adapter repeats writes."""
        own = is_users_own(self.config.system)
        if own and "write" not in self.plan.system.lacks and retries_writes(self.cluster):
            self.facts["notes"] = [*self.facts.get("notes", ()), NOTE]
            self.say(f"warning   {NOTE}")

    def _disconnect(self) -> None:
        for load in self._loads:
            load.close()
        close_clients(self._workers)

    def _collect(self) -> None:
        nodes = self.folder / "nodes"
        self.facts["wall_offsets_ns"].append(wall_offset_ns())
        self.facts["unchecked"] = self.cluster.unchecked()
        self.facts["not_collected"] = self.cluster.collect(nodes)
        if not self.facts["not_collected"]:
            self.facts["unreached"] = unreached(possible_states(self.plan, self.cluster.backend), self.folder)
        self.write_facts()
        for problem in [*self.facts["not_collected"], *dump_logs(self.cluster, nodes)]:
            self.say(f"warning   {problem}")

    def _finish_library(self) -> None:
        if self._library is not None:
            self._library.end() if self.interruption.is_set() else self._library.finish()

    def _judge(self) -> Verdict:
        self._show_only("judging")
        log.info("judging")
        verdict = judge(self.folder, workload=self.plan.workload, on_verdict=self._keep_verdict)
        write_verdict(self.folder, verdict)
        log.info("judged: %s", verdict.valid)
        try:
            from capsize.report.html.page import write_html
            from capsize.report.issue import write_issue

            try:
                write_issue(self.folder)  # first, because the page offers its text
            finally:
                self.report = write_html(self.folder)
        except Exception as error:  # the verdict stands without a report
            log.exception("the report was not written")
            self.say(f"warning   {store.REPORT} was not written: {in_words(error)}")
        return verdict

    def _keep_verdict(self, verdict: Verdict) -> None:
        """Write the verdict before it is explained, because explaining may fail."""
        write_verdict(self.folder, verdict)
        if verdict.valid is False:
            self.say("verdict   INVALID; looking for the smallest explanation")

    def close(self) -> None:
        """Heal, and remove the cluster. Safe at any time, and more than once; bounded in time."""
        self.interruption.gentle = True
        self.interruption.set()
        self._stack.close()

    def _take_away(self) -> None:
        if self._removal is None:
            problems = take_away(self.cluster)
        else:
            if not wait([self._removal], SOON_S).done:
                self._show_only("removing the cluster")
            problems = self._removal.result()
        for problem in problems:
            self.say(f"warning   {problem}")


def _prepare_judgement() -> None:
    """Import what the judgement and the report need, and compile the page's template, while the clients are busy."""
    import_checkers()
    from capsize.report.html.page import template

    template()
