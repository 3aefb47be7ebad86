"""What the system answers at the end, when capsize adds removed members again."""

import contextlib
from collections.abc import Callable
from random import Random
from types import SimpleNamespace
from typing import Any, cast

import pytest
from virtual_time import VirtualWaiter

from capsize.cluster.backends.backend import Backend
from capsize.cluster.client import Client
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Command, Node
from capsize.cluster.protocols.http_client import HttpStatusError
from capsize.cluster.system import NodeStatus, System
from capsize.errors import CapsizeError, DefiniteError
from capsize.history.recorder import Recorder
from capsize.nemesis import cluster_admin
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.fault import Plan, Situation, Skip
from capsize.nemesis.faults.damage import DamageNotes, FlipBit
from capsize.nemesis.faults.membership import MembershipNotes, RemoveMember, WipeAndRejoin, readmit
from capsize.test.evidence.members import record_refused_members

UNHEALTHY = HttpStatusError(503, "etcdserver: unhealthy cluster")


class Process:
    """A node without a server."""

    wipes = 0

    def __init__(self, name: str) -> None:
        self.name, self.alive, self.starts = name, True, 0

    def process(self) -> SimpleNamespace:
        return SimpleNamespace(alive=self.alive)

    def start(self, command: Command) -> int:
        self.starts += not self.alive
        self.alive = True
        return 1

    def kill(self, wait_s: float) -> None:
        self.alive = False

    def wipe(self) -> None:
        assert not self.alive


class OneLearner(System):
    """Five members that allow one learner at a time, as etcd does. `error` gives a node's answer instead."""

    name = "one-learner"

    def __init__(self) -> None:
        super().__init__()
        self.processes = {f"n{number}": Process(f"n{number}") for number in range(1, 6)}
        self.voters, self.learners = set(self.processes), set[str]()
        self.leader: str | None = "n1"
        self.now_s = 0.0
        self.error: Callable[[str, str], Exception | None] = lambda through, name: None
        nodes = cast(list[Node], list(self.processes.values()))
        self.cluster = Cluster(self, cast(Backend, None), nodes)
        self.cluster.statuses = self._statuses  # type: ignore[method-assign]
        self.active = ActiveFaults(nodes, self.cluster.restart, cluster_admin.ClusterAdmin(self.cluster, timeout_s=1.0))

    def install(self, node: Node) -> None: ...

    def command(self, node: Node) -> Command:
        return Command(("true",))

    def client(self, node: Node, process: int) -> Client:
        raise NotImplementedError

    def status(self, node: Node) -> NodeStatus:
        return NodeStatus(node.name, "leader" if node.name == self.leader else "follower", 1)

    def _statuses(
        self, timeout_s: float = 1.0, without: object = (), group: None = None
    ) -> dict[str, NodeStatus | None]:
        return {node.name: self.status(node) if node.process().alive else None for node in self.cluster.nodes}

    def members(self, node: Node) -> tuple[str, ...]:
        return tuple(self.voters)

    def remove_member(self, through: Node, node: Node) -> None:
        self.voters.discard(node.name)

    def add_member(self, through: Node, node: Node) -> None:
        if error := self.error(through.name, node.name):
            raise error
        if self.learners - {node.name}:
            raise HttpStatusError(400, "etcdserver: too many learner members in cluster")
        self.learners.add(node.name)
        if node.process().alive:
            self.learners.remove(node.name)
            self.voters.add(node.name)

    def removed(self, name: str, *, learner: bool = False) -> None:
        """Let a fault have removed `name`; it has exited, or has already come back as a learner."""
        notes = self.active.notes(MembershipNotes)
        notes.removed.add(name)
        self.voters.remove(name)
        self.processes[name].alive = learner
        if learner:
            notes.rejoining.add(name)
            self.learners.add(name)

    def end(self) -> tuple[dict[str, str], dict[str, Any]]:
        """End the run; return the errors of the nemesis, and the `member-refused` lines by node."""
        errors = dict(self.active.heal_all())
        lines: dict[str, Any] = {}
        recorder = SimpleNamespace(nemesis=lambda word, value: lines.update({value["node"]: value}))
        record_refused_members(self.active, cast(Recorder, recorder))
        return errors, lines


@pytest.fixture
def system(monkeypatch: pytest.MonkeyPatch) -> OneLearner:
    def on_pause(seconds: float) -> None:
        system.now_s += 5 * seconds

    waiter = VirtualWaiter(on_pause)
    monkeypatch.setattr(waiter, "now_s", lambda: system.now_s)
    monkeypatch.setattr(cluster_admin, "Waiter", lambda: waiter)
    system = OneLearner()
    return system


def unreachable() -> Exception:
    error = DefiniteError("cannot connect to n1")
    error.__cause__ = ConnectionRefusedError()
    return error


def test_a_leader_that_keeps_refusing_a_member_is_recorded_with_its_own_answer(system: OneLearner) -> None:
    system.removed("n3")
    system.error = lambda through, name: UNHEALTHY if through == "n1" else unreachable()
    errors, lines = system.end()
    assert errors == {}
    assert (lines["n3"]["leader"], lines["n3"]["down"]) == ("n1", [])
    assert "unhealthy cluster" in lines["n3"]["error"]
    assert "unhealthy cluster" in system.active.admin.refused_additions["n3"]


@pytest.mark.parametrize(
    "error", [TimeoutError(), HttpStatusError(503, "etcdserver: request timed out"), unreachable()]
)
def test_a_request_without_an_answer_is_no_refusal(system: OneLearner, error: Exception) -> None:
    system.removed("n3")
    system.error = lambda through, name: error
    errors, lines = system.end()
    assert (list(errors), lines) == (["n3"], {})


def test_only_the_leaders_answer_counts(system: OneLearner) -> None:
    system.removed("n3", learner=True)
    learners_answer = HttpStatusError(503, "etcdserver: rpc not supported for learner")
    system.error = lambda through, name: learners_answer if through == "n3" else TimeoutError()
    errors, lines = system.end()
    assert (list(errors), lines) == (["n3"], {})


def test_a_refusal_in_the_last_seconds_proves_nothing(system: OneLearner) -> None:
    system.removed("n3")
    until_s = system.active.admin.timeout_s - 3
    system.error = lambda through, name: TimeoutError() if system.now_s < until_s else UNHEALTHY
    errors, lines = system.end()
    assert (list(errors), lines) == (["n3"], {})


def test_a_short_recovery_timeout_still_lets_the_system_refuse_for_some_seconds(system: OneLearner) -> None:
    system.removed("n3")
    system.error = lambda through, name: UNHEALTHY if system.now_s < 6 else None
    assert system.end() == ({}, {})
    assert "n3" in system.voters


def test_without_a_leader_no_member_can_come_back(system: OneLearner) -> None:
    system.removed("n3", learner=True)
    system.leader, system.error = None, lambda through, name: HttpStatusError(503, "etcdserver: no leader")
    assert system.end() == ({}, {})


@pytest.mark.parametrize(("learner", "out"), [("n2", "n4"), ("n4", "n2")])
@pytest.mark.parametrize("answer_was_lost", [False, True])
def test_a_system_may_allow_one_learner_at_a_time(
    system: OneLearner, learner: str, out: str, answer_was_lost: bool
) -> None:
    system.removed(out)
    system.removed(learner, learner=not answer_was_lost)
    system.learners.add(learner)
    assert system.end() == ({}, {})
    assert len(system.voters) == 5


@pytest.mark.parametrize(("error", "refused"), [(UNHEALTHY, ["n4"]), (TimeoutError(), [])])
def test_a_member_that_waits_for_a_stuck_learner_was_rightly_refused(
    system: OneLearner, error: Exception, refused: list[str]
) -> None:
    system.removed("n2")
    system.removed("n4", learner=True)
    system.error = lambda through, name: error if name == "n4" else None
    errors, lines = system.end()
    assert list(lines) == refused
    assert "n4" in errors["n2"]


def test_a_removed_server_that_exits_only_after_it_was_added_again_starts_anew(system: OneLearner) -> None:
    system.removed("n3")
    old = system.processes["n3"]
    old.alive = True

    def error(through: str, name: str) -> Exception | None:
        if old.starts or "n3" in system.active.notes(MembershipNotes).rejoining:
            return None
        old.alive = old.alive and system.now_s < 2
        return UNHEALTHY if system.now_s <= system.active.admin.timeout_s else None

    system.error = error
    assert system.end() == ({}, {})
    assert "n3" in system.voters


def test_a_wiped_node_is_not_started_before_the_system_has_taken_it_back(system: OneLearner) -> None:
    WipeAndRejoin().inject(1, Plan(("n3",)), system.active)
    system.error = lambda through, name: TimeoutError()
    errors, _ = system.end()
    system.cluster.restart(system.cluster.node("n3"))  # as the recovery does with every process that has ended
    assert list(errors) == ["n3"]
    assert system.processes["n3"].starts == 0
    system.error = lambda through, name: None
    assert system.end() == ({}, {})
    assert system.processes["n3"].starts == 1


def plan_of(fault, system):
    return fault.plan(Situation(tuple(system.processes), "n1", 1), Random(0), system.active)


def test_a_heal_wipes_no_second_member_after_the_first_was_not_added(system: OneLearner) -> None:
    shrink, plan = RemoveMember("minority"), Plan(("n2", "n3"))
    shrink.inject(1, plan, system.active)
    system.processes["n2"].alive = system.processes["n3"].alive = False
    system.error = lambda through, name: UNHEALTHY
    assert list(shrink.heal(1, plan, system.active)) == ["n2"]
    assert system.cluster.emptied == {"n2"}
    system.error = lambda through, name: None
    assert not shrink.heal(1, plan, system.active)
    assert len(system.voters) == 5


def test_no_member_is_removed_or_wiped_while_an_empty_one_is_joining(system: OneLearner) -> None:
    system.removed("n2")
    system.removed("n4", learner=True)
    system.error = lambda through, name: UNHEALTHY if name == "n4" else None
    assert isinstance(plan_of(WipeAndRejoin("n3"), system), Skip)
    system.end()
    assert not system.cluster.emptied
    system.voters.add("n4")
    assert plan_of(WipeAndRejoin("n3"), system) == Plan(("n3",))


def test_damaged_nodes_stay_a_minority_when_voters_leave(system: OneLearner) -> None:
    system.active.notes(DamageNotes).minority.update(("n2", "n3"))
    assert isinstance(plan_of(RemoveMember("n4"), system), Skip)
    assert plan_of(RemoveMember("n2"), system).targets == plan_of(FlipBit("n2"), system).targets == ("n2",)
    system.active.hold("out", 1, ["n4"], lambda node: None)  # its removal is under way
    assert isinstance(plan_of(FlipBit("n2"), system), Skip)


def test_a_member_that_is_killed_while_it_is_added_again_stays_down(system: OneLearner) -> None:
    def kill_meanwhile(through: str, name: str) -> None:
        if not system.active.held("down", name):
            system.active.hold("down", 9, [name])

    system.removed("n2")
    system.error = kill_meanwhile
    with contextlib.suppress(CapsizeError):  # it cannot become a voter while it is down
        readmit(system.active, system.active.node("n2"))
    assert (system.processes["n2"].starts, system.processes["n2"].alive) == (1, False)


def test_a_refusal_does_not_count_if_the_run_ends_before_its_limit(system: OneLearner) -> None:
    def refuse(through: str, name: str) -> Exception:
        if system.now_s > 0.9 * system.active.admin.timeout_s:
            system.active.admin._waiter.cancel()
        return UNHEALTHY

    system.removed("n3")
    system.error = refuse
    errors, lines = system.end()
    assert (list(errors), lines) == (["n3"], {})
