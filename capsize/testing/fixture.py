"""The class behind the fixture `capsize`: a running cluster with clients, faults and a recorded history."""

from __future__ import annotations

import contextlib
from collections.abc import Generator, Iterator
from dataclasses import replace
from pathlib import Path

from capsize.checker.budget import Budget
from capsize.cluster.agent.polling import attempts
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.cluster.system import NodeStatus, System
from capsize.config import RunConfig
from capsize.errors import AdapterError, Refused, no_such
from capsize.history import load_history
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.verdict import Verdict, merge
from capsize.nemesis.schedule import Schedule
from capsize.run.clients.load import Load
from capsize.run.ending import Ending
from capsize.run.manual_nemesis import ManualNemesis
from capsize.run.plan.planner import ClusterFactory, create_cluster, plan_run
from capsize.run.record import RunRecord
from capsize.run.results import write_reports
from capsize.run.session import ClusterSession
from capsize.testing.recorded_client import RecordedClient
from capsize.workloads import Workload

LEADER_S = 15.0


class LiveHistory:
    """The history recorded so far, read anew from the file `path` on each use."""

    def __init__(self, path: Path, workload: Workload) -> None:
        self.path = path
        self._workload = workload

    def now(self) -> History:
        """Return the history so far; unfinished operations are `info`."""
        return load_history(self.path, strict=False)

    def __len__(self) -> int:
        return len(self.now())

    def __iter__(self) -> Iterator[Operation]:
        return iter(self.now())

    def check(self) -> Verdict:
        """Check the history so far with the workload's checkers, even during a fault."""
        history = self.now()
        return merge("so far", [checker.check(history, Budget()) for checker in self._workload.judges()])


class ClusterUnderTest:
    """A cluster for one test: `open` starts it, `finish` checks the run, `close` removes everything at any time."""

    nemesis: ManualNemesis
    history: LiveHistory

    def __init__(self, config: RunConfig, root: Path, *, repeat: str) -> None:
        without_faults = replace(plan_run(config), schedule=Schedule((), config.seed))
        self.session = ClusterSession(without_faults, RunRecord(without_faults, root, repeat=repeat))
        self.report: Path | None = None
        """The page of the run, once `finish` has written it."""
        self._clients = 0

    # -- what a test uses ---------------------------------------------------------------------------------------
    @property
    def folder(self) -> Path:
        """The store folder of this run."""
        return self.session.record.folder

    @property
    def cluster(self) -> Cluster:
        """The cluster itself. Actions through it are not recorded."""
        return self.session.cluster

    @property
    def nodes(self) -> tuple[Node, ...]:
        """All nodes, in order."""
        return self.cluster.nodes

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all nodes."""
        return tuple(node.name for node in self.nodes)

    @property
    def system(self) -> System:
        """The adapter, with its optional hooks: `capsize.system.snapshot(node)`."""
        return self.cluster.system

    def node(self, name: str) -> Node:
        """Return the node called `name`."""
        if name not in self.names:
            raise no_such("node", name, self.names)
        return self.cluster.node(name)

    def leader(self, *, within_s: float = LEADER_S) -> Node:
        """Return the current leader; wait up to `within_s` seconds for one. Raises AdapterError if there is none."""
        __tracebackhide__ = True
        if "status" not in self.system.capabilities():
            raise Refused(f"{self.session.config.system} has no leader() here, because its adapter has no status()")
        for _ in attempts(within_s):
            if (node := self.cluster.leader()[0]) is not None:
                return node
        raise AdapterError(f"no node reported itself as leader within {within_s:g} s")

    def followers(self) -> tuple[Node, ...]:
        """Return all nodes but the current leader."""
        leader = self.leader()
        return tuple(node for node in self.nodes if node is not leader)

    def statuses(self) -> dict[str, NodeStatus | None]:
        """Return the status that each node reports; None for a node that does not answer."""
        return self.cluster.statuses()

    def client(self, node: Node | str | None = None) -> RecordedClient:
        """Return a new client, pinned to `node`. Without `node`, clients take the nodes in turn."""
        serving = self.session.cluster.client_nodes
        pinned = serving[self._clients % len(serving)] if node is None else node
        name = self.node(pinned).name if isinstance(pinned, str) else pinned.name
        self._clients += 1
        return RecordedClient(self.session.clients.new_client(name), self.session.plan.workload)

    @contextlib.contextmanager
    def load(self, *, rate: float | None = None) -> Generator[Load, None, None]:
        """Run the workload in the background during the `with` block, with `concurrency` clients for each node."""
        __tracebackhide__ = True
        load = self.session.clients.new_load(rate)
        load.start()
        try:
            yield load
        finally:
            load.stop()
        if load.failure is not None:
            raise load.failure

    # -- life cycle ----------------------------------------------------------------------------------------------
    def open(self, open_place: ClusterFactory = create_cluster) -> None:
        """Start the cluster and the recording. If that fails, remove everything and raise CapsizeError."""
        self.session.open(open_place)
        self.nemesis = ManualNemesis(self.session)
        self.history = LiveHistory(self.session.recorder.path, self.session.plan.workload)

    def finish(self) -> Verdict:
        """Heal all faults, read every key on every node, and check the history."""
        self.nemesis.close()
        self.session.recorder.phase("by-hand")  # the test chose when clients sent requests
        Ending(self.session).run()
        verdict = self.session.check()
        self.report = write_reports(self.folder, self.session.log)
        return verdict

    def close(self) -> None:
        """Heal all faults and remove the cluster. Safe at any time and more than once; takes a limited time."""
        self.session.close()
