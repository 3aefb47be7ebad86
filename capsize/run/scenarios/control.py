"""The basic operations of a session: finding the leader, waiting, sending requests and cutting links."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Generator, Iterable
from concurrent.futures import Future
from contextlib import AbstractContextManager
from typing import Any, TypeVar

from capsize.checker.liveness.duty import Duty
from capsize.cluster.client import in_background
from capsize.cluster.cluster import leading
from capsize.cluster.node import Node
from capsize.cluster.system import NodeStatus
from capsize.errors import AdapterError, Refused, no_such
from capsize.history.cluster.node_status import is_learner
from capsize.history.cluster.timeline import STEP_OF_SCENARIO
from capsize.history.operation import Invocation
from capsize.nemesis.catching_up import Goal
from capsize.nemesis.faults.partition import Partition
from capsize.run.clients.lanes import Answer
from capsize.run.clients.sender import Sender
from capsize.run.cluster_run import ClusterRun
from capsize.run.plan.planner import explain_left_out
from capsize.run.scenarios.manual_nemesis import InjectedFault, ManualNemesis, NotLanded
from capsize.run.scenarios.recording import Recording
from capsize.waiter import Waiter

T = TypeVar("T")
Nodes = Node | str | Iterable[Node | str]

POLL_S = 0.02
STATUS_S = 0.3
"""How long a poll waits for a node that does not answer."""
WITHOUT_INDEXES_S = 0.25
"""How long a node gets to catch up if its status has no index."""
IDLE_S = 0.5
"""If a node is still behind after this time, capsize makes the leader append an entry.

In some systems, a follower reaches the index of a new leader only when another entry arrives.
"""
ENTRY_S = 0.4
"""How long to wait for such an entry. With an even number of voters a cut can keep it from committing."""
MAX_LANES = 16
"""The most requests that may be open on one node."""


class NoLeader(NotLanded, AdapterError):
    """No node reported that it leads, within the time for several elections."""


class ClusterControl:
    """The base of `Session`. Every wait is bounded, and raises NotLanded once `waiter` is cancelled."""

    nemesis: ManualNemesis
    """Injects faults: `with session.nemesis("kill", on=node): …`."""
    waiter: Waiter
    sender: Sender

    def __init__(self, run: ClusterRun) -> None:
        self.run = run
        self.group: str | None = None
        """The Raft group that `leader`, `voters` and `statuses` refer to; None for the main group."""
        self.first_operations: set[str] = set()
        """The file operations of the start and the first election. None of them belongs to a snapshot."""
        self._within: int | None = None
        self._leader: Node | None = None
        self._listed_learners: tuple[str, ...] = ()
        self._obstacles: dict[str, str] = {}
        self._errors_beside: list[Exception] = []

    def connect(self) -> None:
        """Create the session's nemesis and clients; call it once the cluster runs."""
        run = self.run
        self.nemesis, self.waiter = ManualNemesis(run), run.waiter
        lanes = run.clients.new_lanes(MAX_LANES, run.plan.scenario_timeout_s)
        self.sender = Sender(run.plan.workload, lanes, run.clients.routing, self.waiter, run.probes.limits.cluster_s)

    # -- nodes -------------------------------------------------------------------------------------------------------
    @property
    def nodes(self) -> tuple[Node, ...]:
        """All nodes, in order."""
        return self.run.cluster.nodes

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all nodes."""
        return tuple(node.name for node in self.nodes)

    def node(self, name: Node | str) -> Node:
        """Return the node called `name`."""
        if not isinstance(name, str):
            return name
        if name not in self.names:
            raise no_such("node", name, self.names)
        return self.run.cluster.node(name)

    def names_of(self, nodes: Nodes) -> tuple[str, ...]:
        """Return the names of a node, or of several."""
        several = nodes if isinstance(nodes, Iterable) and not isinstance(nodes, str) else [nodes]
        return tuple(self.node(each).name for each in several)

    def voters(self) -> list[Node]:
        """Return the nodes that vote."""
        cluster, polls = self.run.cluster, self.run.cluster.last_polls.copy()
        names = cluster.groups.voters(self.group or cluster.main_group)
        learners = [name for name, poll in polls.items() if is_learner(poll.status.role)]
        learners += self._listed_learners
        return [node for node in self.nodes if node.name in names and node.name not in learners]

    def ask_for_learners(self, leader: Node) -> None:
        """Ask the leader which nodes are learners, so that `voters` leaves them out.

        The status is not enough: in some systems, a learner reports the role "follower".
        """
        admin = self.run.active.admin
        self._listed_learners = admin.listed_by(leader.name, only_learners=True) if self.group is None else ()

    def others(self, *nodes: Node) -> list[Node]:
        """Return all voters except `nodes`."""
        return [node for node in self.voters() if node not in nodes]

    def statuses(self) -> dict[str, NodeStatus | None]:
        """Return the status that each node reports; None for a node that does not answer."""
        return self.run.cluster.statuses(group=self.group)

    def status(self, node: Node) -> NodeStatus:
        """Return what a node reports now. All fields are None if it does not answer."""
        return self._poll([node]).get(node.name) or NodeStatus(node.name)

    def leader(self, *, within_s: float | None = None, without: Nodes = ()) -> Node:
        """Wait until a node reports that it is the leader, and return that node.

        Nodes in `without` are not asked. Raises NoLeader after `within_s`, by default the time for several elections.
        """
        __tracebackhide__ = True
        if not self.has("status"):
            raise Refused(f"{self.run.config.system} has no leader() here, because its adapter has no status()")
        asked = [node for node in self.nodes if node.name not in self.names_of(without)]
        within_s = self.run.probes.limits.cluster_s if within_s is None else within_s
        if (name := self.until(lambda: leading(self._poll(asked))[0], within_s, "a leader")) is None:
            raise NoLeader(f"no node reported itself as leader within {within_s:g} s")
        self._leader = self.node(name)
        return self._leader

    def _poll(self, nodes: Collection[Node]) -> dict[str, NodeStatus | None]:
        unasked = [node.name for node in self.nodes if node not in nodes]
        return self.run.cluster.statuses(STATUS_S, without=unasked, group=self.group)

    # -- what is possible --------------------------------------------------------------------------------------------
    def has(self, hook: str) -> bool:
        """Return whether the adapter has an optional hook."""
        return self.run.active.admin.has(hook)

    def can(self, fault: str) -> bool:
        """Return whether a fault is possible here, fair to the system, and not skipped."""
        return not self.why_not(fault)

    def why_not(self, fault: str) -> str:
        """Return why `can` is false; "" if it is true."""
        if fault not in self._obstacles:
            self._obstacles[fault] = explain_left_out(fault, self.run.plan, self.run.cluster.backend)
        return self._obstacles[fault]

    def require(self, condition: object, reason: str) -> None:
        """Raise NotLanded unless `condition` is true. `reason` says what was missing, and what to change."""
        __tracebackhide__ = True
        if not condition:
            raise NotLanded(reason)

    # -- waiting -----------------------------------------------------------------------------------------------------
    def until(self, condition: Callable[[], T], within_s: float, reason: str = "a scenario") -> T | None:
        """Return the first true result of `condition`; None if there was none in time."""
        result = self.waiter.result_of(condition, within_s, reason, every_s=POLL_S)
        self.require(not self.waiter.is_cancelled, "the run ended first")
        return result

    def sleep(self, seconds: float) -> None:
        """Wait."""
        self.until(lambda: False, seconds)

    def caught_up(self, *nodes: Node, within_s: float | None = None) -> None:
        """Wait until these nodes, by default all voters, have applied what the leader has now. Raises NotLanded."""
        __tracebackhide__ = True
        limits = self.run.probes.limits
        within_s = limits.node_s + limits.rejoin_s if within_s is None else within_s
        leader = self.leader()
        goal, behind = Goal.of([self.status(leader)]), list(nodes or self.voters())

        def have_all() -> bool:
            statuses = self._poll(behind)
            behind[:] = [node for node in behind if not goal.has_caught_up(statuses[node.name])]
            return not behind

        if not self.until(have_all, min(IDLE_S, within_s), "a node to catch up"):
            self.append_entry(leader)
            self.until(have_all, within_s - IDLE_S, "a node to catch up")
        self.require(not behind, f"{', '.join(self.names_of(behind))} did not catch up within {within_s:g} s")
        if goal.index is None:
            self.sleep(WITHOUT_INDEXES_S)

    def beside(self, call: Callable[[], T]) -> Future[T]:
        """Run `call` in another thread, for example to send requests that will block on a node."""

        def guarded() -> T:
            try:
                return call()
            except Exception as error:
                if not isinstance(error, NotLanded | Refused):
                    self._errors_beside.append(error)
                raise
            finally:
                self.waiter.wake()

        return in_background("beside", guarded)

    # -- requests ----------------------------------------------------------------------------------------------------
    def send(self, op: Invocation, via: Node | str | None = None) -> Answer:
        """Send a request to the node `via`, by default to any node that serves, and return its outcome.

        A request that certainly failed is retried as a new operation. With `via`, it is retried only while that node is
        the leader.
        """
        self.require(not self.waiter.is_cancelled, "the run ended first")
        sender, node = self.sender, self._leader if via is None else self.node(via)
        if node is None or node not in self.run.cluster.client_nodes:
            return sender.send(op)
        answer = sender.send_to(op, node.name)
        end_s = self.waiter.now_s() + self.run.probes.limits.usual_s
        while not sender.is_final(op, answer):
            op = sender.workload.recordable_repetition(op) or op
            if via is None:
                self._leader = None
                return sender.send(op)
            if node is not self._leader or self.waiter.now_s() > end_s or self.status(node).role != "leader":
                break
            self.sleep(POLL_S if not sender.clients.start_s else sender.retry_s / 3)
            answer = sender.send_to(op, node.name)
        return answer

    def append_entry(self, leader: Node) -> None:
        """Make the leader append one entry by sending a probe write, and wait briefly for the answer."""
        group, groups = self.group or self.run.cluster.main_group, self.run.groups
        probes = next((each for each in groups.current() if each.group == group), groups.whole)
        through = (probes.limits.with_clients([leader.name]) or probes.limits.with_clients(probes.nodes))[0]
        written = self.beside(lambda: probes.probe(Duty(), through))
        self.until(written.done, ENTRY_S + self.sender.clients.start_s, "a write")

    # -- faults and steps --------------------------------------------------------------------------------------------
    @contextlib.contextmanager
    def cut(self, nodes: Nodes, others: Nodes = (), *, shape: str = "isolate") -> Generator[InjectedFault, None, None]:
        """Cut `nodes` off from `others`, by default from all other nodes, during the block.

        The block starts before the cut has been probed. With the default shape, messages in flight are lost. With the
        shape "deaf" the nodes can still send, and with "mute" they can still receive.
        """
        __tracebackhide__ = True
        partition = Partition(self.names_of(nodes), shape, sever=shape == "isolate", others=self.names_of(others))
        with self.nemesis.healing(self.nemesis.begin(partition)) as injected:
            yield injected
            self.nemesis.confirm(injected)

    def restart(self, nodes: Nodes) -> None:
        """Kill nodes, and start them again."""
        __tracebackhide__ = True
        self.nemesis.heal(self.nemesis.strike("kill", on=self.names_of(nodes)))

    def step(self, name: str, node: Node, **fields: Any) -> AbstractContextManager[Recording]:
        """Record a block as a step on `node`."""
        line: dict[str, Any] = {"id": self.run.nemesis.next_number(), "step": STEP_OF_SCENARIO, "targets": [node.name]}
        if self._within is not None:
            line["within"] = self._within
        return Recording(self.run.recorder, name, {**line, "fault": {"fault": name, **fields}}).recorded()


def progress_of(status: NodeStatus) -> int | None:
    """Return how far a node has applied its log, as far as its status tells."""
    return next((index for index in (status.applied_index, status.commit_index) if index is not None), None)
