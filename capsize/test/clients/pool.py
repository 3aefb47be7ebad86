"""All clients of a run: its loads, and the single clients of a test."""

import contextlib
import itertools
import threading
from functools import partial

from capsize.checker.liveness.limits import LARGE_BYTES
from capsize.cluster.client import Client, GuardedClient
from capsize.cluster.cluster import Cluster
from capsize.errors import DefiniteError, StoreError
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation, Reply
from capsize.history.recorder import Recorder
from capsize.test.clients.answer import Answer
from capsize.test.clients.lanes import Lanes
from capsize.test.clients.load import GroupOf, Load
from capsize.test.clients.repeatable import RepeatableCommand, may_send_again
from capsize.test.clients.request_streams import RequestStreams
from capsize.test.clients.routing import Routing, operations_of
from capsize.test.clients.scripts.player import Player
from capsize.test.clients.sender import Sender
from capsize.test.clients.worker import MakeClient, Worker, close_clients
from capsize.test.plan.planner import TestPlan
from capsize.waiter import Waiter
from capsize.workloads.framework.objects import ObjectSource, source_of
from capsize.workloads.framework.spec_workload import SpecWorkload


class ClientPool:
    """Makes clients that share one sequence of process ids and one of requests, and closes them all."""

    def __init__(
        self,
        plan: TestPlan,
        cluster: Cluster,
        recorder: Recorder,
        clock: MonotonicClock,
        group_of: GroupOf,
        waiter: Waiter | None = None,
    ) -> None:
        self._waiter = waiter
        self.group_of = group_of
        self.workload = plan.workload
        self.streams = RequestStreams(plan.workload, [node.name for node in cluster.client_nodes], recorder.keys)
        self.large_bytes = LARGE_BYTES if "large" in plan.config.condition_names else 0
        """How many bytes of large values the clients may send."""
        self.starts_programs = False
        """Whether a new client may have to start a program."""
        self.loads: list[Load] = []
        self._plan = plan
        self._cluster = cluster
        self._recorder = recorder
        self._clock = clock
        self._processes = itertools.count()
        self._probes: set[Worker] | None = set()
        """The recorded probes that wait for an answer; None once they have been ended."""
        self._lock = threading.Lock()
        self._workers: list[Worker] = []
        routing = Routing([node.name for node in cluster.client_nodes], operations_of(plan.workload))
        recorder.listeners.append(routing.note)
        lanes = Lanes(routing.nodes, partial(self.new_worker, timeout_s=plan.scenario_timeout_s), cluster.pids)
        waiter, recovery_s = waiter or Waiter(), plan.config.recovery_timeout_s
        self.sender = Sender(plan.workload, lanes, routing, waiter, recovery_s)
        """The test's sender. Copies of it with another waiter or timeout share its clients."""
        self.player: Player | None = None
        """Sends the scripts of a class."""
        if isinstance(plan.workload, SpecWorkload):
            self.player = Player(lanes, routing, waiter, recovery_s, workload=plan.workload, recorder=recorder)
        self.objects: ObjectSource | None = source_of(plan.workload)
        """All scenarios share it, so that no key is given out twice."""

    def new_load(self, rate: float | None = None) -> Load:
        """Return a new load, not yet started; it continues the requests of the one before."""
        plan = self._plan
        load = Load(
            plan.workload,
            [node.name for node in self._cluster.client_nodes],
            make=self.connect,
            recorder=self._recorder,
            clock=self._clock,
            rate=rate or plan.config.rate,
            timeout_s=plan.config.timeout_s,
            processes=self._processes,
            requests=self.streams.threads,
            election_s=plan.system.election_s,
            group_of=self.group_of if self._cluster.groups.are_named else None,
            waiter=self._waiter,
            may_repeat=partial(may_send_again, self._recorder) if plan.system.deduplicates_requests else None,
        )
        self.loads.append(load)
        return load

    def new_client(self, node: str) -> Worker:
        """Return an additional client, pinned to `node`, for the operations of a test."""
        worker = self.new_worker(node, self._plan.config.timeout_s)
        self._workers.append(worker)
        return worker

    def new_repeatable(self, op: Invocation) -> RepeatableCommand:
        """Return a command that can be sent several times, as one operation."""
        timeout_s = self._plan.config.timeout_s
        return RepeatableCommand(op, next(self._processes), self.workload, self._recorder, self.connect, timeout_s)

    def new_worker(self, node: str, timeout_s: float, make: MakeClient | None = None) -> Worker:
        """Return a client with a connection of its own, for `Sender.send_with`. The caller closes it."""
        return Worker(
            node,
            processes=self._processes,
            make=make or self.connect,
            recorder=self._recorder,
            reads=self.workload.reads,
            timeout_s=timeout_s,
            clock=self._clock,
            is_bounded=True,
        )

    def send_probe(self, worker: Worker, op: Invocation) -> Answer | None:
        """Send and record one operation; return None if `end_probes` came before its outcome."""
        with self._lock:
            waiting = self._probes
            if waiting is None:
                return None
            waiting.add(worker)
        try:
            answer = self.sender.send_with(worker, op)
        finally:
            with self._lock:
                waiting.discard(worker)
        return answer if self._probes is waiting else None

    def resume_probes(self) -> None:
        """Record probes again after `end_probes`."""
        with self._lock:
            if self._probes is None:
                self._probes = set()

    def end_probes(self) -> None:
        """Give the recorded probes that still wait an unknown outcome, and record no further ones."""
        with self._lock:
            waiting, self._probes = list(self._probes or ()), None
        for worker in waiting:
            with contextlib.suppress(StoreError):  # kept in the recorder
                worker.retire()
        close_clients(waiting)

    @property
    def failure(self) -> Exception | None:
        """Why a load cannot continue, if one cannot."""
        return next((load.failure for load in self.loads if load.failure is not None), None)

    def close(self) -> None:
        """Disconnect all clients."""
        for load in self.loads:
            load.close()
        close_clients(self._workers)
        self.sender.clients.close()

    def connect(self, node: str, process: int) -> Client:
        """Return an unopened client of the adapter."""
        client = self._plan.system.client(self._cluster.node(node), process)
        self.starts_programs = client.start_s > 0
        return HeldBackClient(client, self._cluster) if self._plan.system.restores_online else client


class HeldBackClient(GuardedClient):
    """A client that sends nothing to a cluster that waits for its backup: an operator would keep users away, too."""

    def __init__(self, client: Client, cluster: Cluster) -> None:
        super().__init__(client)
        self._cluster = cluster

    def open(self) -> None:
        self._admit()
        super().open()

    def invoke(self, op: Invocation) -> Reply:
        self._admit()
        return super().invoke(op)

    def _admit(self) -> None:
        if self._cluster.is_restoring:
            raise DefiniteError("not sent: the cluster is being restored")
