"""The session: all that a scenario, or a test with the fixture `capsize`, can do to a cluster.

docs/reference/scenarios.md lists its public methods. The built-in scenarios use no others.
"""

import contextlib
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import Future
from contextlib import ExitStack
from dataclasses import asdict, replace
from functools import cached_property
from random import Random
from typing import Any

from capsize.checker.cluster.expectations import EXPECTATION, EXPECTATION_FAILED, IN_TIME, NAMES
from capsize.cluster.node import Node
from capsize.cluster.system import System
from capsize.errors import Refused, UsageError
from capsize.history.cluster.roster import MIN_VOTERS
from capsize.history.cluster.scenarios import FULL_FAULT, LACKS
from capsize.history.operation import Outcome
from capsize.nemesis.faults.disk import FailOperation
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.scenario import Scenario
from capsize.nemesis.targeting import Record
from capsize.nemesis.trigger import Failpoint, RecordedPoint
from capsize.seed import stream
from capsize.test.clients.load import Load
from capsize.test.clients.warm_up import start_programs
from capsize.test.evidence.members import ask_members
from capsize.test.plan.fairness import name_in
from capsize.test.plan.setup import Setup, Traits
from capsize.test.running import RunningTest
from capsize.test.scenarios import crash_points, races
from capsize.test.scenarios.blocks import block, calling_line
from capsize.test.scenarios.calls_beside import CallsBeside
from capsize.test.scenarios.compaction import Compaction
from capsize.test.scenarios.conditions import who
from capsize.test.scenarios.conditions.outages import ConditionedNemesis
from capsize.test.scenarios.control import ClusterControl, Nodes
from capsize.test.scenarios.crash_points import ArmedFault
from capsize.test.scenarios.lagging import Lagging
from capsize.test.scenarios.leadership import Leadership, Sides
from capsize.test.scenarios.manual_nemesis import ManualNemesis, NotLanded
from capsize.test.scenarios.members import Members
from capsize.test.scenarios.node_watch import NodeWatch
from capsize.test.scenarios.objects import Objects
from capsize.test.scenarios.recorded_client import RecordedClient
from capsize.test.scenarios.recorded_hooks import with_recorded_hooks
from capsize.test.scenarios.recording import Recording
from capsize.test.scenarios.requests import OBJECTS, Requests
from capsize.waiter import Waiter

HOLD_S = 0.4
DELAY_MS = 80.0
ARMING_S = 0.05
FAILS_WITHIN_S = 5.0
MAX_ELECTIONS = 9
STATE = ("role", "term", "vote", "leader", "base_index", "applied_index", "commit_index", "last_index")
"""The fields of each node's status that a failed expectation records."""


class ExpectationFailed(AssertionError):
    """The condition of `Session.expect` was false. The history has that, so the test is invalid."""


class Session(ClusterControl):
    """A running cluster with its clients and faults: what a scenario gets."""

    def __init__(self, test: RunningTest) -> None:
        super().__init__(test)
        self.requests = Requests(self)
        self.leadership = Leadership(self)
        self.compaction = Compaction(self, self.fill_log)
        self.rng: Random = stream(test.config.seed, "session")
        self.subject: Node | None = None
        """The node that the scenario is about, if its step names one."""
        self.has_used_subject = False
        self.is_repeated = False
        """Whether the test has played this scenario before."""
        self.tries = 1
        """Which try of the scenario this is."""
        self.share: tuple[int, int] = (0, 1)
        """If several tests split the crash points of a scenario: the index of this one, and their number."""
        self.notes: dict[str, Any] = {}
        """For what one scenario has learned about the system, and a later one can use."""
        self._lagging = Lagging(self, self.compaction, self.fill_log)
        self._members = Members(self)
        self._kind: type[Scenario] | None = None
        self._known_points: list[str] = []
        self._hit_points: list[str] = []
        self._clients = 0
        self._cast_subject: Node | None = None

    def connect(self) -> None:
        super().connect()
        self.requests.connect()

    def recall(self, setup: Setup) -> None:
        """Take the test's share of crash points, and what earlier tests have learned."""
        traits, self.share = setup.traits, setup.share
        self.elections_s, self.notes = list(traits.elections_s), dict(traits.notes)
        self.has_hidden_snapshots, self._lagging.effort = traits.has_hidden_snapshots, traits.snapshot_effort

    def traits(self) -> Traits:
        """Return what later tests can use. A user's scenario may leave anything in `notes`, so it passes none on."""
        return replace(
            self.test.plan.setup.traits,
            elections_s=tuple(self.elections_s[-MAX_ELECTIONS:]),
            snapshot_effort=self._lagging.effort if self._lagging.has_sufficed else 0,
            has_hidden_snapshots=self.has_hidden_snapshots,
            notes=self.notes if self.test.plan.setup.is_chosen else {},
        )

    @contextlib.contextmanager
    def playing(
        self,
        scenario: Recording | None,
        number: int,
        waiter: Waiter,
        record: Record | None = None,
        kind: type[Scenario] | None = None,
    ) -> Generator[None]:
        """Attribute all faults and steps of the block to a scenario of this `kind`, and heal these faults at the end.

        Then raise what the scenario itself may never notice, such as an exception in a call of `beside`.
        """
        self._calls_beside = CallsBeside()
        self._scenario, self._within, self.waiter, self._kind = scenario, number, waiter, kind
        self._lacking, self._known_points, self._hit_points = [], [], []
        self.is_brief = kind is not None and not kind.is_varied
        if kind is None:  # no condition applies to what capsize does before and after the scenarios
            self.nemesis = ManualNemesis(self.test, number, waiter, record)
        else:
            self.nemesis = ConditionedNemesis(self, number, waiter, record, self._why_forbidden)
        self.sender = replace(self.sender, waiter=waiter)
        if scenario is not None:
            scenario.seen = {}
        try:
            yield
            if kind is not None and kind.function is not None:  # capsize's own leave requests open on purpose
                self.await_calls_beside()
        except NotLanded:
            self.blocks.check(is_over=False)  # a missing fault may be the reason
            self._calls_beside.raise_unseen()
            raise
        finally:
            self.nemesis.close()
            self.requests.end_scenario()
            self._lagging.forget()
        self.raise_unnoticed()
        if scenario is not None:
            scenario.seen = {**scenario.seen, **self._evidence()}

    def _why_forbidden(self, fault: str) -> str:
        """Return why the scenario must not inject a fault; "" if it may.

        A user's function decides for itself what is fair. One of capsize's may use what its row declares, because the
        run has chosen it by that row, or the user has named it.
        """
        assert self._kind is not None
        if name_in(fault, self.test.config.skipped_faults):
            return f"--skip-faults names {fault}"
        return "" if self._kind.function is not None or fault in self._kind.faults else self.why_not(fault)

    # -- nodes -------------------------------------------------------------------------------------------------------
    @cached_property
    def system(self) -> System:
        """The adapter. The history records each call of a hook that changes the cluster."""
        return with_recorded_hooks(self, self._members)

    @property
    def serving_nodes(self) -> list[Node]:
        """The nodes that take clients."""
        return list(self.test.cluster.client_nodes)

    def others(self, *nodes: Nodes) -> list[Node]:
        """Return all voters except `nodes`. Those that did not stand for an election come last."""
        return sorted(super().others(*nodes), key=lambda node: node in self.leadership.never_stand)

    def follower(self) -> Node:
        """Return a follower that votes and has caught up; this is the step's target, if it has one.

        If the cluster has only one voter, return the leader.
        """
        __tracebackhide__ = True
        self.has_used_subject = True
        if len(cast := self._cast()) > 1:  # its neighbour leads, so the node at the other end has a role, too
            with contextlib.suppress(NotLanded, Refused):
                self.lead(cast[1])
        if not (followers := self.others(self.leader())):
            return self.leader()
        followers = [node for node in followers if node not in self.leadership.never_stand] or followers
        if self.subject is self.leader():
            self.lead(followers[0])
        serving = [node for node in followers if node in self.test.cluster.client_nodes]
        node = self.subject or self.rng.choice(serving or followers)
        self.caught_up(node)
        return node

    def _cast(self) -> list[Node]:
        """Let the condition `who` choose the subject, unless the step has. Return the voters in its order, or none."""
        if not isinstance(self.nemesis, ConditionedNemesis) or self.subject not in (None, self._cast_subject):
            return []
        cast = who.in_order(self, self.leadership.never_stand)
        self.subject = self._cast_subject = next(iter(cast), None)
        if cast and (name := self.test.conditions.of_kind("who")):
            self.test.conditions.applied(name)
        return [] if self.nemesis.active else cast

    def followers(self) -> tuple[Node, ...]:
        """Return all nodes but the current leader."""
        __tracebackhide__ = True
        leader = self.leader()
        return tuple(node for node in self.nodes if node is not leader)

    def subject_leader(self) -> Node:
        """Return the leader, after all voters have caught up. If the step has a target, make that the leader first."""
        __tracebackhide__ = True
        self.has_used_subject = True
        self._cast()
        if self.subject is not None:
            self.lead(self.subject)
        self.caught_up()
        return self.leader()

    def watch(self, node: Nodes, *, status: bool = True) -> NodeWatch:
        """Return what tells, from now on, whether a node appends, takes a snapshot, or changes its files.

        Without `status` it sees only the files, and does not wait for a node that may hang.
        """
        return NodeWatch(self, self.node(node), asks=status)

    # -- leaders -----------------------------------------------------------------------------------------------------
    def lead(self, node: Nodes, *, election: bool = False) -> None:
        """Make a voter the leader: by a transfer if that works, and with `election` always by an election."""
        __tracebackhide__ = True
        self.leadership.lead(self.node(node), election=election)

    def sides(self, node: Nodes) -> Sides:
        """Split the other voters: `behind` and this node are a bare majority, and `away` is the leader and the rest."""
        return self.leadership.sides(self.node(node))

    def elected(self, node: Nodes, *, without: Nodes) -> Node:
        """Wait for an election that only `node` can win, and return its winner. The nodes `without` are not asked."""
        __tracebackhide__ = True
        return self.leadership.elected(self.node(node), self.nodes_of(without))

    def election_s(self) -> float:
        """Return how long this cluster takes to replace a leader. If no scenario has seen that, cut one off now."""
        if not self.elections_s and len(self.voters()) >= MIN_VOTERS and self.can("partition"):
            with self.cut(old := self.leader()):
                self.leader(without=old)
            self.caught_up()
        return self.usual_election_s()

    # -- snapshots ---------------------------------------------------------------------------------------------------
    def snapshot(self, node: Nodes, *, verify: bool = True) -> list[str]:
        """Make nodes take a snapshot; return the file operations that capsize's own disk saw of the last one.

        Without `verify`, only call the hook `snapshot`, if the adapter has it.
        """
        __tracebackhide__ = True
        operations: list[str] = []
        if not verify:
            self.compaction.request(self.nodes_of(node))
        elif not self.nodes_of(node):
            raise UsageError("snapshot got no node")
        for each in self.nodes_of(node) if verify else ():
            operations = self.compaction.snapshot(each) or []
        return operations

    def provoke_snapshot(self, node: Nodes, until: Callable[[], object]) -> None:
        """Push a node towards a snapshot until a condition holds, or for a few seconds. It may die meanwhile."""
        self.compaction.provoke(self.node(node), until)

    def leave_behind(self, node: Nodes, *, once: bool = False) -> None:
        """While a node is away, fill and compact the log of the others, so that it will need a snapshot.

        With `once`, the leader takes exactly one snapshot.
        """
        __tracebackhide__ = True
        self._lagging.leave_behind(self.node(node), once=once)

    def received_snapshot(self, watch: NodeWatch) -> bool:
        """Return whether the watched node has got a snapshot since `leave_behind`; False if nothing can show that.

        Raises NotLanded if it has appended the entries that it had missed.
        """
        __tracebackhide__ = True
        if not (is_received := self._lagging.has_received(watch)):
            self.lacks("disk" if not self.has_disk else "base_index")
        return is_received

    # -- faults ------------------------------------------------------------------------------------------------------
    @block
    def hold(
        self, node: Nodes, at: str | Sequence[str], seconds: float = HOLD_S, *, times: int = 1, required: bool = True
    ) -> Generator[Callable[[], object]]:
        """Delay each node's next file operation that matches `at`, such as "before rename *.tmp", for `seconds`.

        Only the server thread that makes the call waits; with `times`, so do later such calls. Yields a function that
        returns whether all nodes have reached the operation. If the hold is `required`, raises NotLanded unless they
        have by the end of the block.
        """
        __tracebackhide__ = True
        targets, patterns = self.nodes_of(node), [at] if isinstance(at, str) else list(at)
        if not self.can("slow-disk:fsync"):
            if required:
                raise Refused(f"hold needs capsize's own disk: {self.why_not('slow-disk:fsync')}")
            targets = []
        with ExitStack() as holds:
            for target in targets:
                holds.enter_context(self._hold(target, patterns, seconds, times))
            yield lambda: all(target.disk.held(wait_s=0.0) for target in targets)
            with contextlib.suppress(*([] if required else [NotLanded])):
                holds.close()

    @contextlib.contextmanager
    def _hold(self, node: Node, patterns: list[str], seconds: float, times: int) -> Generator[None]:
        __tracebackhide__ = True
        with self.step("hold", node, at=patterns, seconds=seconds) as step:
            node.disk.hold(patterns, seconds, times)
            try:
                yield
            finally:
                held = node.disk.held(wait_s=0.0)
                node.disk.release()
            self.require(held, f"{node.name} did not reach {' or '.join(patterns)}")
            step.seen = {"point": held[0].point}

    @block
    def delay(self, nodes: Nodes, ms: float = DELAY_MS) -> Generator[None]:
        """Delay all messages to these nodes during the block."""
        __tracebackhide__ = True
        with self.nemesis(Shaping(self.names_of(nodes), "in", delay_ms=ms)):
            yield

    @block
    def arm(self, node: Nodes, point: str, *, fail: bool = False) -> Generator[ArmedFault]:
        """Kill a node at a crash point, such as "after rename *.tmp"; with `fail`, let that operation fail instead.

        The block begins at once. At its end the node is restarted, if the point has come. If it has not, and the block
        has not asked for that with `wait`, raises NotLanded.
        """
        __tracebackhide__ = True
        target = self.node(node)
        if fail:
            operation = point.removeprefix("before ")
            injected = self.nemesis.begin(FailOperation((target.name,), operation, FAILS_WITHIN_S))
        else:
            if self._kind is not None and (reason := self._why_forbidden("crash-point")):
                raise Refused(reason)
            is_exact = crash_points.is_recorded_name(point, self.seen_operations)
            injected = self.nemesis.begin("kill", on=target, at=(RecordedPoint if is_exact else Failpoint)(place=point))
            self.sleep(ARMING_S)
        armed = ArmedFault(self.nemesis, self.waiter, injected, point, self._hit_points)
        self._lagging.interrupt(target)
        try:
            yield armed
        finally:
            was_awaited, has_landed = armed.was_awaited, armed.wait(0.0)
            if has_landed:
                self.nemesis.heal(injected)
        self.require(has_landed or was_awaited, f"{target.name} did not come {point}")

    def each_point(self, operations: Sequence[str], *, before: bool = False) -> Iterator[str]:
        """Yield the best crash points among these file operations; with `before`, those at which one can fail.

        It yields only those of this test's `share`, which may be none. The checklist shows at how many of them a fault
        of `arm` has landed.
        """
        points = [f"before {each}" for each in operations] if before else crash_points.points_between(operations)
        points += [f"after {each}" for each in operations if before and each.startswith("rename ")]
        self._known_points, end_s = points, self.waiter.now_s() + crash_points.POINTS_S
        most = crash_points.MAX_POINTS_IN_SCHEDULE if self.test.config.schedule else crash_points.MAX_POINTS
        index, count = self.share
        for point in points[:most][index::count]:
            self.require(not self.waiter.is_cancelled, "the run ended first")
            if self.waiter.now_s() > end_s or self.left_behind:
                return
            yield point

    def remove_member(self, nodes: Nodes, *, wipe: bool = False) -> None:
        """Remove members until `add_member`, or the end of the scenario. With `wipe`, also delete their data."""
        __tracebackhide__ = True
        for node in self.nodes_of(nodes):
            with ExitStack() as outage:
                nemesis = self.nemesis
                hangs = isinstance(nemesis, ConditionedNemesis) and outage.enter_context(nemesis.while_removing(node))
                self._members.remove(node, wipe=wipe)
                if hangs:  # the others must go on while it still hangs
                    self.fill_log(1)

    def add_member(self, nodes: Nodes, *, learner: bool = False) -> None:
        """Let removed nodes or learners vote again. With `learner`, they join with an empty disk and get no vote."""
        __tracebackhide__ = True
        for node in self.nodes_of(nodes):
            self._members.add(node, learner=learner)
        self._listed_learners = ()

    def begin_removal(self, node: Nodes, *, via: Nodes) -> Future[Outcome]:
        """Ask `via` once to remove a member, and return at once. The change is open until `add_member`."""
        __tracebackhide__ = True
        return self._members.begin_removal(self.node(node), self.node(via))

    def begin_addition(self, node: Nodes, *, via: Nodes) -> Future[Outcome]:
        """Ask `via` once to give a removed node that runs its vote, and return at once. `add_member` completes that."""
        __tracebackhide__ = True
        return self._members.begin_addition(self.node(node), self.node(via))

    # -- requests ----------------------------------------------------------------------------------------------------
    def objects(self, count: int = OBJECTS, *, large: bool = False) -> Objects:
        """Return new, empty objects or keys. A class with one state has only one object.

        With `large`, the workload `large` gives them only its largest values.
        """
        __tracebackhide__ = True
        return self.requests.new_objects(count, large=large)

    def start_clients(self, node: Nodes, count: int) -> None:
        """Start the client programs for this many open requests to a node, so that `submit` does not wait for them."""
        if (node := self.node(node)) in self.serving_nodes:
            lacking = count - self.sender.clients.count_idle(node.name)
            start_programs(self.test.cluster, [(node.name, self.test.plan.scenario_timeout_s)] * lacking)

    def fill_log(self, entries: int) -> int:
        """Send about `entries` commands to objects of their own, which the next `examine` reads; return how many."""
        return self.requests.fill_log(entries)

    @property
    def passing(self) -> tuple[str, ...]:
        """The kinds of requests that the random load still sends during scenarios."""
        return self.requests.passing

    def race(self) -> None:
        """For a class, let those commands collide whose order matters, and send commands just when a timer is due."""
        races.race_with_scripts(self, self.rng)

    def outlast_timers(self) -> None:
        """For a class with short timers, keep some objects busy with commands until their timers have run out."""
        races.keep_objects_busy(self)

    @block
    def load(self, *, rate: float | None = None) -> Generator[Load]:
        """Run the random load in the background during the block, with `concurrency` clients for each node."""
        __tracebackhide__ = True
        with self.requests.load(rate) as load:
            yield load

    def client(self, node: Nodes | None = None) -> RecordedClient:
        """Return a new client, pinned to `node`. Without `node`, clients take the nodes in turn."""
        serving = self.test.cluster.client_nodes
        pinned = serving[self._clients % len(serving)] if node is None else self.node(node)
        self._clients += 1
        worker = self.test.clients.new_client(pinned.name)
        return RecordedClient(worker, self.sender, is_plain=self._within is not None)

    # -- the end of a scenario ---------------------------------------------------------------------------------------
    def expect(
        self,
        condition: object,
        message: str,
        *,
        in_time: bool = False,
        on: Nodes = (),
        anomaly: str = EXPECTATION_FAILED,
    ) -> None:
        """Make the test invalid, and end the scenario, unless `condition` is true. `message` says what is wrong.

        `in_time` says that it is false if a wait was in vain. A busy machine can cause that, as it can cause a stall.
        `on` names the nodes that are wrong. The built-in scenarios give `anomaly` the name of a broken rule of Raft.
        """
        __tracebackhide__ = True
        if callable(condition):
            raise UsageError("expect got a function, which is always true; call it, or pass it to until first")
        if anomaly not in NAMES:
            raise UsageError(f"expect got the anomaly {anomaly!r}; expected one of {', '.join(NAMES)}")
        nodes = list(self.names_of(on))
        if not condition:
            self.require(not self.waiter.is_cancelled, "the run ended first")  # that may be why it is false
            file, line = calling_line()
            value = {"file": file, "line": line, "message": str(message), "within": self._within}
            value |= {IN_TIME: in_time, "anomaly": anomaly, "nodes": nodes}
            self.test.recorder.nemesis(EXPECTATION, value | self._states())
            raise ExpectationFailed(f"{file}:{line}: {message}")

    def _states(self) -> dict[str, Any]:
        """Return the nodes' statuses and members, before the end of the scenario heals the faults."""
        statuses = {
            name: {} if status is None else {key: field for key, field in asdict(status).items() if key in STATE}
            for name, status in self._poll(self.nodes).items()
        }
        is_main_group = self.group in (None, self.test.cluster.main_group)
        return {"statuses": statuses, "members": ask_members(self.test.cluster) if is_main_group else {}}

    def reached(self, node: Nodes | None, event: str, **evidence: Any) -> None:
        """Record what has happened to a node, such as "installed a snapshot". A failure's first screen repeats it."""
        __tracebackhide__ = True
        self.blocks.check(is_over=False)
        names = () if node is None else self.names_of(node)
        if (scenario := self._scenario) is not None:
            scenario.targets = list(dict.fromkeys([*scenario.targets, *names]))
            scenario.seen = {"node": next(iter(names), None), "event": event, **evidence, **self._evidence()}
            scenario.write("inject", detail=scenario.seen)

    def up_to(self, least: int, most: int) -> int:
        """Return `most`, the hard end of a range. If the test repeats the scenario, any number of the range."""
        return self.rng.randint(least, most) if self.is_repeated else most

    def eased(self, delay_ms: float) -> float:
        """Return the delay of a fault; in a second try half of it, and the scenario then cannot pass."""
        if self.tries > 1:
            self.lacks(FULL_FAULT)
        return delay_ms / self.tries

    def _evidence(self) -> dict[str, Any]:
        points = {"points": list(self._hit_points), "known": self._known_points} if self._known_points else {}
        return {**points, LACKS: list(self._lacking)} if self._lacking else points

    def examine(self, node: Nodes, objects: Objects) -> None:
        """Make `node` the leader, and let it answer queries and commands about the objects.

        It is also asked about the objects of `fill_log`. The old leader is asked first, to learn which queries succeed.
        """
        __tracebackhide__ = True
        node, fillers = self.node(node), self.requests.take_fillers()
        if (old := self.leader()) is not node:
            self.requests.answers.learn(self, old, objects.drained().queries())
        for _ in range(2):
            self.lead(node)
            answered = objects.query(node)
            for each in fillers:
                each.query(node)
            if not self.requests.answers.insist(self, node, objects.queries()):
                self.require(self.leader() is not node, f"{node.name} refused a query that had succeeded before")
            elif self.leader() is node:
                drained = objects.drain(node)
                if not self._insist_on_commands(node, objects):
                    self.require(self.leader() is not node, f"{node.name} refused the commands for an object")
                    continue
                answered += objects.drained().query(node) if objects.queries() else drained
                self.require(answered, f"{node.name} answered no query as the leader")
                return
        raise NotLanded(f"{node.name} lost its leadership while it was asked")

    def _insist_on_commands(self, leader: Node, objects: Objects) -> bool:
        def send(key: int) -> bool:
            index = objects.keys.index(key)
            return objects[index : index + 1].change(leader) > 0

        return not objects.has_own_keys or self.requests.answers.insist_on_commands(self, leader, objects.keys, send)
