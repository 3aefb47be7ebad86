"""All clients of a run: its loads, and the single clients of a test."""

from __future__ import annotations

import itertools

from capsize.cluster.client import Client, GuardedClient
from capsize.cluster.cluster import Cluster
from capsize.errors import CapsizeError, DefiniteError
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation, Reply
from capsize.history.recorder import Recorder
from capsize.run.clients.load import GroupOf, Load
from capsize.run.clients.worker import Worker, close_clients
from capsize.run.plan.planner import RunPlan


class ClientPool:
    """Makes clients that share one sequence of process ids and one of requests, and closes them all."""

    def __init__(
        self, plan: RunPlan, cluster: Cluster, recorder: Recorder, clock: MonotonicClock, group_of: GroupOf
    ) -> None:
        self._group_of = group_of
        self.loads: list[Load] = []
        self._plan = plan
        self._cluster = cluster
        self._recorder = recorder
        self._clock = clock
        self._processes = itertools.count()
        self._requests = [plan.workload.requests(thread) for thread in range(plan.workload.threads)]
        self._workers: list[Worker] = []

    def new_load(self, rate: float | None = None) -> Load:
        """Return a new load, not yet started; it continues the requests of the one before."""
        plan = self._plan
        load = Load(
            plan.workload,
            [node.name for node in self._cluster.client_nodes],
            make=self._connect,
            recorder=self._recorder,
            clock=self._clock,
            rate=rate or plan.config.rate,
            timeout_s=plan.config.timeout_s,
            processes=self._processes,
            requests=self._requests,
            election_s=plan.system.election_s,
            group_of=self._group_of if self._cluster.groups.are_named else None,
        )
        self.loads.append(load)
        return load

    def new_client(self, node: str) -> Worker:
        """Return an additional client, pinned to `node`, for the operations of a test."""
        worker = Worker(
            node,
            processes=self._processes,
            make=self._connect,
            recorder=self._recorder,
            reads=self._plan.workload.reads,
            timeout_s=self._plan.config.timeout_s,
            clock=self._clock,
        )
        self._workers.append(worker)
        return worker

    @property
    def failure(self) -> CapsizeError | None:
        """Why a load cannot continue, if one cannot."""
        return next((load.failure for load in self.loads if load.failure is not None), None)

    def close(self) -> None:
        """Disconnect all clients."""
        for load in self.loads:
            load.close()
        close_clients(self._workers)

    def _connect(self, node: str, process: int) -> Client:
        client = GuardedClient(self._plan.system.client(self._cluster.node(node), process))
        return HeldBackClient(client, self._cluster) if self._plan.system.restores_online else client


class HeldBackClient(Client):
    """A client that sends nothing to a cluster that waits for its backup: an operator would keep users away, too."""

    def __init__(self, client: Client, cluster: Cluster) -> None:
        self.start_s, self.keeps_s = client.start_s, client.keeps_s
        self._client = client
        self._cluster = cluster

    def open(self) -> None:
        self._admit()
        self._client.open()

    def invoke(self, op: Invocation) -> Reply:
        self._admit()
        return self._client.invoke(op)

    def close(self) -> None:
        self._client.close()

    def _admit(self) -> None:
        if self._cluster.is_restoring:
            raise DefiniteError("not sent: the cluster is being restored")
        self._client.timeout_s = self.timeout_s
