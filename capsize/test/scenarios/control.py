"""The basic operations of a session: finding the leader, waiting, sending requests and cutting links."""

import statistics
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from typing import Any, Literal

from capsize.checker.liveness.duty import Duty
from capsize.checker.liveness.limits import SLOWER_RESTART, elections_s, ns
from capsize.cluster.cluster import leading
from capsize.cluster.node import Node
from capsize.cluster.system import NodeStatus
from capsize.errors import AdapterError, Refused, UsageError, no_such
from capsize.history.cluster.node_status import is_learner, is_raft_role
from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import STEP_OF_SCENARIO
from capsize.history.operation import Invocation
from capsize.nemesis.catching_up import Goal
from capsize.nemesis.faults import choose
from capsize.nemesis.faults.membership import MembershipNotes
from capsize.nemesis.faults.partition import Partition
from capsize.test.clients.answer import Answer
from capsize.test.clients.sender import Sender
from capsize.test.evidence.hosts import is_running
from capsize.test.liveness.last_requests import LastRequests
from capsize.test.plan.fairness import explain_unlisted
from capsize.test.plan.why_not import why_not
from capsize.test.running import RunningTest
from capsize.test.scenarios.blocks import Blocks, block
from capsize.test.scenarios.calls_beside import CallsBeside
from capsize.test.scenarios.manual_nemesis import PREPARED, InjectedFault, ManualNemesis, NotLanded
from capsize.test.scenarios.recording import HiddenBySnapshot, Recording, WantsSnapshots
from capsize.text.joining import joined
from capsize.waiter import Waiter

Nodes = Node | str | Iterable[Node | str]

POLL_S, MAX_POLL_S, POLL_SHARE = 0.02, 0.1, 0.1
"""Between two polls, a wait pauses for this share of the time that it has lasted, within these limits."""
STATUS_S = 1.1
"""How long a poll waits for a node that does not answer: a little more than the second that `status` may take."""
WITHOUT_INDEXES_S = 0.25
"""How long a node gets to catch up if its status has no index."""
IDLE_S = 0.5
"""If a node is still behind after this time, capsize makes the leader append an entry.

In some systems, a follower reaches the index of a new leader only when another entry arrives.
"""
ENTRY_S = 0.4
"""How long to wait for such an entry. With an even number of voters a cut can keep it from committing."""
BESIDE_S = 30.0
"""How long a call of `beside` may outlast its scenario, after the time that the cluster gets to recover."""


class NoLeader(NotLanded, AdapterError):
    """No node reported that it leads, within the time for several elections."""


class LeftBehind(NotLanded):
    """A node has not caught up within the limit of the liveness check, although no fault was active."""


class ClusterControl:
    """The base of `Session`. Every wait is bounded, and raises NotLanded once `waiter` is cancelled."""

    nemesis: ManualNemesis
    """Injects faults: `with session.nemesis("kill", on=node): …`."""
    waiter: Waiter
    sender: Sender

    def __init__(self, test: RunningTest) -> None:
        self.test = test
        self.group: str | None = None
        """The Raft group that `leader`, `voters` and `statuses` refer to; None for the main group."""
        self.unrelated_operations: set[str] = set()
        """The file operations of the start and the first election, as far as no snapshot has shown them, too."""
        self.seen_operations: set[str] = set()
        """The file operations that the session has returned to a scenario."""
        self.is_snapshot_sign: dict[str, bool] = {}
        """For the file operations that looked like a snapshot: False if an idle node repeats it, else True."""
        self.has_hidden_snapshots = False
        """Whether the server may take snapshots that neither its status nor the names of its files show."""
        self.left_behind: list[Node] = []
        """The nodes that the liveness check has waited for in vain."""
        self.elections_s: list[float] = []
        """How long the elections took that the session has waited for."""
        self.is_brief = False
        """Whether the scenario needs only a few commands for each object."""
        self._scenario: Recording | None = None
        self._lacking: list[str] = []
        self._within: int | None = None
        self._leader: Node | None = None
        self._listed_learners: tuple[str, ...] = ()
        self._obstacles: dict[str, str] = {}
        self._calls_beside = CallsBeside()

    def connect(self) -> None:
        """Create the session's nemesis and clients; call it once the cluster runs."""
        test = self.test
        self.nemesis, self.waiter = ManualNemesis(test), test.waiter
        self.sender = replace(test.clients.sender, waiter=self.waiter, timeout_s=test.probes.limits.cluster_s)
        if self.has_disk:
            counts = test.cluster.at_once(lambda node: node.disk.counts()).values()
            self.unrelated_operations = {name for each in counts if not isinstance(each, Exception) for name in each}

    @property
    def blocks(self) -> Blocks:
        """The context managers that wait for their `with`."""
        return self.nemesis.blocks

    # -- nodes -------------------------------------------------------------------------------------------------------
    @property
    def nodes(self) -> tuple[Node, ...]:
        """All nodes, in order."""
        return self.test.cluster.nodes

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all nodes."""
        return tuple(node.name for node in self.nodes)

    def node(self, name: Nodes) -> Node:
        """Return the node called `name`. Raises UsageError for several nodes, or none."""
        __tracebackhide__ = True
        if len(nodes := self.nodes_of(name)) != 1:
            raise UsageError(f"expected one node, but got {joined(self.names_of(nodes)) or 'none'}")
        return nodes[0]

    def nodes_of(self, *given: Nodes) -> list[Node]:
        """Return the nodes in the arguments, each of which is a node, a name, or several of either."""
        __tracebackhide__ = True
        nodes: list[Node] = []
        for each in given:
            if isinstance(each, str):
                if each not in self.names:
                    raise no_such("node", each, self.names)
                nodes.append(self.test.cluster.node(each))
            elif isinstance(each, Iterable):
                nodes += self.nodes_of(*each)
            elif each in self.nodes:
                nodes.append(each)
            else:
                raise UsageError(f"{each!r} is not a node; expected a node, its name, or a list of either")
        return list(dict.fromkeys(nodes))

    def names_of(self, nodes: Nodes) -> tuple[str, ...]:
        """Return the names of a node, or of several."""
        return tuple(node.name for node in self.nodes_of(nodes))

    def voters(self) -> list[Node]:
        """Return the nodes that vote."""
        cluster, polls = self.test.cluster, self.test.cluster.last_polls.copy()
        names = cluster.groups.voters(self.group or cluster.main_group)
        learners = [name for name, poll in polls.items() if is_learner(poll.status.role)]
        without_vote = {*learners, *self._listed_learners, *self._removed()}
        return [node for node in self.nodes if node.name in names and node.name not in without_vote]

    def _removed(self) -> list[str]:
        """Return the nodes that certainly have no vote. One with an open change may still have it, and lead."""
        active = self.test.active
        return [
            name for name in self.names if active.held("out", name) and name not in active.notes(MembershipNotes).open
        ]

    def ask_for_learners(self, leader: Node) -> None:
        """Ask the leader which nodes are learners, so that `voters` leaves them out.

        The status is not enough: in some systems, a learner reports the role "follower".
        """
        admin = self.test.active.admin
        self._listed_learners = admin.listed_by(leader.name, only_learners=True) if self.group is None else ()

    def others(self, *nodes: Nodes) -> list[Node]:
        """Return all voters except `nodes`."""
        left_out = self.nodes_of(*nodes)
        return [node for node in self.voters() if node not in left_out]

    def statuses(self) -> dict[str, NodeStatus | None]:
        """Return the status that each node reports; None for a node that does not answer."""
        return self.test.cluster.statuses(group=self.group)

    def status(self, node: Nodes) -> NodeStatus:
        """Return what a node reports now. All fields are None if it does not answer."""
        node = self.node(node)
        return self._poll([node])[node.name] or NodeStatus(node.name)

    def leader(self, *, within_s: float | None = None, without: Nodes = ()) -> Node:
        """Wait until a node reports that it is the leader, and return that node.

        Nodes in `without` are not asked. Raises NoLeader after `within_s`. By default it waits for a few elections,
        and for as long as a working majority owes a leader.
        """
        __tracebackhide__ = True
        if not self.has("status"):
            raise Refused(f"{self.test.config.system} has no leader() here, because its adapter has no status()")
        left_out = {*self.names_of(without), *self._removed()}
        asked = [node for node in self.nodes if node.name not in left_out]
        is_replaced = self._leader is not None and self._leader.name in left_out
        began_s, polls = self.waiter.now_s(), list[Mapping[str, NodeStatus | None]]()

        def find() -> str | None:
            polls.append(self._poll(asked))
            return leading(polls[-1])[0]

        if within_s is None:
            name = self._until_started(find, self._elections_limit_s, asked, "a leader")
        else:
            name = self.until(find, within_s, "a leader")
        if name is None:
            raise NoLeader(f"no node reported itself as leader within {self._seconds_since(began_s)}")
        if is_replaced and len(polls) > 1:
            self.elections_s.append(self.waiter.now_s() - began_s)
        self._leader = self.node(name)
        return self._leader

    def usual_election_s(self) -> float:
        """Return how long the elections have taken that the session knows of; without any, an estimate."""
        declared_s = self.test.plan.system.election_s or 1.0
        return min(declared_s, statistics.median(self.elections_s or [declared_s / 2]))

    def _elections_limit_s(self) -> float:
        """Return how long an election is worth waiting for under the present faults."""
        limits = self.test.probes.limits
        if not self.nemesis.active or self.test.probes.deadlines.period() is not None:
            return limits.cluster_s
        return min(limits.cluster_s, elections_s(max(limits.election_s, limits.first_start_s, *self.elections_s)))

    def _seconds_since(self, began_s: float) -> str:
        return f"{round(self.waiter.now_s() - began_s, 1):g} s"

    def _until_started[T](
        self, condition: Callable[[], T], within_s: Callable[[], float], nodes: Collection[Node], reason: str
    ) -> T | None:
        """Like `until`, but the time counts only from when those of the nodes that have restarted have a role."""
        began_s = since_s = self.waiter.now_s()
        step_s = 0.0
        while not (result := self._until(condition, began_s, self.waiter.now_s() + step_s, reason)):
            if step_s and any(map(self._is_starting, nodes)):
                since_s = self.waiter.now_s()
            if (step_s := min(IDLE_S, since_s + within_s() - self.waiter.now_s())) <= 0:
                break
        return result

    def await_start(self, node: Node) -> None:
        """Wait until a node that has restarted has a role, for as long as a start may take."""
        self.until(lambda: not self._is_starting(node), self.test.probes.limits.start_timeout_s, "the start of a node")

    def _is_starting(self, node: Node) -> bool:
        """Return whether a node has restarted, runs undisturbed, and may still get its role. Term 0 is no role.

        Some servers answer nothing before they know a leader. So during a partition, a restart may take only a little
        longer than the first start.
        """
        test, limits = self.test, self.test.probes.limits
        within_s = limits.start_timeout_s
        if any("network" in fault.step.needs for fault in self.nemesis.active):
            within_s = min(within_s, SLOWER_RESTART * limits.first_start_s + (test.plan.system.election_s or 1.0))
        with test.recorder.live.timeline() as timeline:
            ends_ns = [each.end_ns for each in Roster(timeline).restarts(node.name) if each.end_ns is not None]
        if not ends_ns or test.clock.now_ns() > max(ends_ns) + ns(within_s) or test.active.impaired(node.name):
            return False
        status = self.status(node)
        return (not is_raft_role(status.role) or status.term == 0) and is_running(node)

    def _poll(self, nodes: Collection[Node]) -> dict[str, NodeStatus | None]:
        unasked = [node.name for node in self.nodes if node not in nodes or self.test.active.held("paused", node.name)]
        statuses = self.test.cluster.statuses(STATUS_S, without=unasked, group=self.group)
        return {node.name: statuses.get(node.name) for node in nodes}

    # -- what is possible --------------------------------------------------------------------------------------------
    def has(self, hook: str) -> bool:
        """Return whether the adapter has an optional hook."""
        return self.test.active.admin.has(hook)

    @property
    def has_disk(self) -> bool:
        """Whether the nodes have capsize's own disk, which sees their file operations."""
        return "fuse" in self.test.cluster.backend.capabilities()

    @property
    def is_delayed(self) -> bool:
        """Whether a fault of this session delays messages."""
        return any("shape" in fault.step.needs for fault in self.nemesis.active)

    def can(self, fault: str) -> bool:
        """Return whether a fault is possible here, fair to the system, and not skipped."""
        return not self.why_not(fault)

    def why_not(self, fault: str) -> str:
        """Return why `can` is false; "" if it is true."""
        cluster, (kind,) = self.test.cluster, choose((fault,))
        if kind.hooks and self.group not in (None, cluster.main_group):
            return f"{fault}: the adapter's hooks mean the group {cluster.main_group}"
        if fault not in self._obstacles:
            plan = self.test.plan
            reason = why_not(fault, plan) or (explain_unlisted(fault, plan.system) if plan.setup.is_chosen else "")
            if not reason and (kind.needs & PREPARED) - cluster.prepared:
                reason = "the nodes were not started for it"
            self._obstacles[fault] = reason and f"{fault}: {reason}"
        return self._obstacles[fault]

    def require(self, condition: object, reason: str, *, snapshots: Literal["more", "fewer"] | None = None) -> None:
        """Raise NotLanded unless `condition` is true. `reason` says what was missing, and what to change.

        `snapshots` says which other options would help; a default run then tries them.
        """
        __tracebackhide__ = True
        if callable(condition):
            raise UsageError("require got a function, which is always true; call it, or pass it to until first")
        if not condition:
            raise {None: NotLanded, "more": WantsSnapshots, "fewer": HiddenBySnapshot}[snapshots](reason)

    def lacks(self, field: str) -> None:
        """Record that the scenario's state cannot be seen without this field of `status`, or without the "disk"."""
        if field not in self._lacking:
            self._lacking.append(field)

    # -- waiting -----------------------------------------------------------------------------------------------------
    def until[T](
        self, condition: Callable[[], T], within_s: float | None = None, reason: str = "a scenario"
    ) -> T | None:
        """Return the first true result of `condition`; None if there was none in time, by default several elections."""
        __tracebackhide__ = True
        within_s = self.test.probes.limits.usual_s if within_s is None else within_s
        began_s = self.waiter.now_s()
        return self._until(condition, began_s, began_s + within_s, reason)

    def _until[T](self, condition: Callable[[], T], began_s: float, end_s: float, reason: str) -> T | None:
        __tracebackhide__ = True
        self.blocks.check(is_over=False)

        def pause_s() -> float:
            if self.is_delayed:
                return POLL_S  # a scenario delays messages in order to act before they arrive
            return min(MAX_POLL_S, max(POLL_S, POLL_SHARE * (self.waiter.now_s() - began_s)))

        result = self.waiter.result_of(condition, end_s - self.waiter.now_s(), reason, every_s=pause_s)
        self.require(not self.waiter.is_cancelled, "the run ended first")
        return result

    def sleep(self, seconds: float) -> None:
        """Wait."""
        self.until(lambda: False, seconds)

    def caught_up(self, *nodes: Nodes, within_s: float | None = None) -> None:
        """Wait until these nodes, by default all voters, have applied what the leader has now. Raises NotLanded.

        In a test, and without `within_s`, the liveness check judges a node that stays behind while no fault is active.
        """
        __tracebackhide__ = True
        limits, leader = self.test.probes.limits, self.leader()
        goal, behind = Goal.of([self.status(leader)]), self.nodes_of(*nodes) if nodes else self.voters()
        if lost := [node for node in behind if node in self.left_behind]:
            raise LeftBehind(f"{joined(self.names_of(lost))} did not catch up")

        def have_all() -> bool:
            statuses = self._poll(behind)
            behind[:] = [node for node in behind if not goal.has_caught_up(statuses[node.name])]
            return not behind

        limit_s, began_s = limits.node_s + limits.rejoin_s if within_s is None else within_s, self.waiter.now_s()
        if not self.until(have_all, min(IDLE_S, limit_s), "a node to catch up"):
            self.append_entry(leader)
            if within_s is None and not self.until(have_all, limits.suspect_s, "a node to catch up"):
                self._judge_lag(behind)
            left_s = began_s + limit_s - self.waiter.now_s()
            self._until_started(have_all, lambda: left_s, behind if within_s is None else (), "a node to catch up")
        self.require(
            not behind, f"{joined(self.names_of(behind))} did not catch up within {self._seconds_since(began_s)}"
        )
        if goal.index is None:
            self.sleep(WITHOUT_INDEXES_S)

    def _judge_lag(self, behind: list[Node]) -> None:
        """Wait for these nodes as the end of a test does, which records the result. Raises LeftBehind if one stays."""
        test = self.test
        if ended := [node.name for node in behind if not test.active.excused(node.name) and not is_running(node)]:
            raise NotLanded(f"the process of {joined(ended)} has ended")
        if self._within is None or self.nemesis.active or self.group not in (None, test.cluster.main_group):
            return
        others = {*self.names} - {*self.names_of(behind)}
        stuck = LastRequests(test.probes, self.waiter, has_stalled=False).wait_for_members(
            others | test.probes.deadlines.excused()
        )
        if stuck:
            self.left_behind += self.nodes_of(stuck)
            raise LeftBehind(f"{joined(stuck)} did not catch up")

    def beside[T](self, call: Callable[[], T]) -> Future[T]:
        """Run `call` in another thread, for example to send requests that will block on a node."""
        return self._calls_beside.start(call, lambda: self.waiter.wake())

    def await_calls_beside(self) -> None:
        """Wait for the calls of `beside` that still run, so that no late error is lost. Raises NotLanded if one hangs.

        It heals all faults first, because a call may wait for that.
        """
        __tracebackhide__ = True
        calls, limit_s = self._calls_beside, self.test.probes.limits.cluster_s + BESIDE_S
        if not calls.have_ended():
            self.nemesis.heal()
            has_ended = self.until(calls.have_ended, limit_s, "a call beside a scenario")
            calls.raise_unseen()
            self.require(has_ended, f"a call of beside still ran {limit_s:g} s after the end, so its result is unknown")

    def raise_unnoticed(self) -> None:
        """Raise what the end of a scenario or test would hide: an error of `beside`, or a missing `with`."""
        __tracebackhide__ = True
        self.blocks.check(is_over=True)
        self._calls_beside.raise_unseen()

    # -- requests ----------------------------------------------------------------------------------------------------
    def send(self, op: Invocation, via: Nodes | None = None) -> Answer:
        """Send a request to the node `via`, by default to any node that serves, and return its outcome.

        A request that certainly failed is retried as a new operation. With `via`, it is retried only while that node is
        the leader.
        """
        self.require(not self.waiter.is_cancelled, "the run ended first")
        node = self._leader if via is None else self.node(via)
        if node is None or node not in self.test.cluster.client_nodes:
            return self.sender.send(op)
        if via is not None:
            return self.sender.send(op, self._while_leading(node))
        answer = self.sender.send(op, first=node.name)
        if answer.node != node.name and self._leader is node:
            self._leader = None
        return answer

    def _while_leading(self, node: Node) -> Iterator[str]:
        """A route to one node: once, and again for as long as the node is the leader."""
        yield node.name
        end_s = self.waiter.now_s() + self.test.probes.limits.usual_s
        while node is self._leader and self.waiter.now_s() <= end_s and self.status(node).role == "leader":
            self.sleep(self.sender.retry_s / 3 if self.sender.clients.start_s else POLL_S)
            yield node.name

    def append_entry(self, leader: Node, within_s: float = ENTRY_S) -> bool:
        """Make the leader append one entry by sending a probe write; return whether it was acknowledged in time."""
        group, groups = self.group or self.test.cluster.main_group, self.test.groups
        probes = next((each for each in groups.current() if each.group == group), groups.whole)
        through = (probes.limits.with_clients([leader.name]) or probes.limits.with_clients(probes.nodes))[0]
        written = self.beside(lambda: probes.probe(Duty(), through))
        self.until(written.done, within_s + self.sender.clients.start_s, "a write")
        return written.done() and written.result() is None

    # -- faults and steps --------------------------------------------------------------------------------------------
    @block
    def cut(self, nodes: Nodes, others: Nodes = (), *, shape: str = "isolate") -> Generator[InjectedFault]:
        """Cut `nodes` off from `others`, by default from all other nodes, during the block.

        The block starts before the cut has been probed. With the default shape, messages in flight are lost. With the
        shape "deaf" the nodes can still send, and with "mute" they can still receive.
        """
        __tracebackhide__ = True
        partition = Partition(self.names_of(nodes), shape, sever=shape == "isolate", others=self.names_of(others))
        with self.nemesis.healing(self.nemesis.begin(partition)) as injected:
            yield injected
            self.nemesis.confirm(injected)

    def commit_with(self, node: Nodes) -> bool:
        """Return whether an entry commits in a bare majority with this voter. If so, its disk has all earlier ones."""
        __tracebackhide__ = True
        leader = self.leader()
        spare = self.others(node, leader)[: (len(self.voters()) - 1) // 2]
        if spare and not self.can("partition"):
            return False
        with self.cut(spare) if spare else nullcontext():
            return self.append_entry(leader, self.test.probes.limits.usual_s)

    def restart(self, nodes: Nodes, *, wait: bool = False) -> None:
        """Kill nodes, and start them again. With `wait`, return only when each of them reports a role."""
        __tracebackhide__ = True
        self.nemesis.heal(self.nemesis.strike("kill", on=self.names_of(nodes)))
        for node in self.nodes_of(nodes) if wait and self.has("status") else ():
            self.await_start(node)

    def step(self, name: str, node: Node, **fields: Any) -> AbstractContextManager[Recording]:
        """Record a block as a step on `node`."""
        line: dict[str, Any] = {"id": self.test.nemesis.next_number(), "step": STEP_OF_SCENARIO, "targets": [node.name]}
        if self._within is not None:
            line["within"] = self._within
        return Recording(self.test.recorder, name, {**line, "fault": {"fault": name, **fields}}).recorded()


def progress_of(status: NodeStatus) -> int | None:
    """Return how far a node has applied its log, as far as its status tells."""
    return next((index for index in (status.applied_index, status.commit_index) if index is not None), None)
