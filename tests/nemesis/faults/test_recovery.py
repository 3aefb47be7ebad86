"""Forced recoveries and restores, on nodes without servers: the operator's steps, and the rollback that is recorded."""

import itertools
import threading
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any, cast

import pytest

from capsize.cluster.backends.backend import Backend
from capsize.cluster.client import Client
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Command, Node
from capsize.cluster.system import NodeStatus, System
from capsize.errors import AdapterError, DefiniteError
from capsize.history.clock import MonotonicClock
from capsize.history.operation import Invocation, Reply
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import recovery
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.faults.recovery import RecoverQuorum, Restore
from capsize.nemesis.schedule import Schedule, Step
from capsize.test.clients.pool import HeldBackClient

ALL = ("n1", "n2", "n3")
FORCED = RecoverQuorum("n2", outlives_s=0.0)
RESTORED = Restore(age_s=0.0)


class Host:
    """A node without a server."""

    data_dir = "data"
    wipes = 0

    def __init__(self, name: str, done: list[str]) -> None:
        self.name, self.alive, self.has_data, self._done = name, True, True, done

    def process(self) -> SimpleNamespace:
        return SimpleNamespace(alive=self.alive, pid=1, state="S", open_ports=())

    def start(self, command: Command) -> int:
        if not self.alive:
            self._done.append(f"start {self.name}")
        self.alive = self.has_data = True
        return 1

    def kill(self, wait_s: float) -> None:
        self._done.append(f"kill {self.name}")
        self.alive = False

    def wipe(self) -> None:
        assert not self.alive
        if self.has_data:
            self._done.append(f"wipe {self.name}")
        self.has_data = False

    def run(self, argv: list[str]) -> SimpleNamespace:
        return SimpleNamespace(out="log" if self.has_data else "")


class Writer(Client):
    def __init__(self, system: Recoverable) -> None:
        self.system = system

    def invoke(self, op: Invocation) -> Reply:
        self.system.index += 1
        return Reply(None)


class Recoverable(System):
    """Three members, of which the first running voter leads if a majority runs. `done` lists all steps."""

    name = "recoverable"

    def __init__(self) -> None:
        super().__init__()
        self.done: list[str] = []
        self.hosts = {name: Host(name, self.done) for name in ALL}
        self.voters, self.stale = set(ALL), set[str]()
        self.index, self.lags, self.reports_indexes = 0, False, True
        self.keeps_learner = self.is_broken = False
        self.cluster = Cluster(self, cast(Backend, None), cast(list[Node], list(self.hosts.values())))
        self.lines: list[tuple[str, Mapping[str, Any]]] = []

    def install(self, node: Node) -> None: ...

    def command(self, node: Node) -> Command:
        return Command(("true",))

    def client(self, node: Node, process: int) -> Client:
        return Writer(self)

    def status(self, node: Node) -> NodeStatus:
        if not node.process().alive:
            raise DefiniteError("down")
        running = sorted(name for name in self.voters if self.hosts[name].alive)
        leads = 2 * len(running) > len(self.voters) and running[0] == node.name
        index = 0 if self.lags and not leads else self.index
        role = "leader" if leads else "follower"
        return NodeStatus(node.name, role, applied_index=index if self.reports_indexes else None)

    def members(self, node: Node) -> tuple[str, ...]:
        return tuple(self.voters)

    def learners(self, node: Node) -> tuple[str, ...]:
        return tuple(self.stale)

    def add_member(self, through: Node, node: Node) -> None:
        self.done.append(f"add {node.name}")
        if node.process().alive:
            self.voters.add(node.name)

    def remove_member(self, through: Node, node: Node) -> None:
        self.done.append(f"remove {node.name}")
        self.stale.remove(node.name)

    def force_alone(self, node: Node) -> None:
        if self.is_broken:
            raise AdapterError("no such flag")
        self.done.append(f"force {node.name}")
        self.voters, self.stale = {node.name}, {"n3"} if self.keeps_learner else set()

    def backup(self, node: Node) -> bytes:
        self.done.append(f"backup {node.name}")
        return b"state"

    def restore(self, node: Node, backup: bytes) -> None:
        if self.is_broken:
            raise AdapterError("no such tool")
        assert (backup, node.process().alive) == (b"state", self.restores_online)
        if self.restores_online:
            with pytest.raises(DefiniteError):
                HeldBackClient(Writer(self), self.cluster).invoke(Invocation("read", 1))
        self.done.append(f"restore {node.name}")

    def play(self, *faults: Fault) -> dict[str, Mapping[str, Any]]:
        """Begin these faults at once; return the last line of each phase, and the rollback."""
        over = threading.Semaphore(0)

        def record(word: str, value: Mapping[str, Any]) -> None:
            self.lines.append((word, value))
            if word == "rollback":
                self.done.append(word)
            if value.get("phase") == "heal-probe":
                over.release()

        admin = ClusterAdmin(self.cluster)
        steps = tuple(Step(0.0, 0.02, fault.word, 0, fault) for fault in faults)
        active = ActiveFaults(self.cluster.nodes, self.cluster.restart, admin)
        nemesis = Nemesis(Schedule(steps, 1), active, record=record, leader=admin.leader, clock=MonotonicClock())
        nemesis.start()
        assert all(over.acquire(timeout=20.0) for _ in faults), self.lines
        nemesis.stop()
        return {value.get("phase", word): value for word, value in self.lines}

    def stages(self) -> list[str]:
        """Return the steps; those of one kind that follow each other, which may run in parallel, as one."""
        groups = itertools.groupby(map(str.split, self.done), key=lambda words: words[0])
        return [" ".join([kind, *sorted({node for words in them for node in words[1:]})]) for kind, them in groups]


@pytest.fixture
def system(monkeypatch: pytest.MonkeyPatch) -> Recoverable:
    monkeypatch.setattr(recovery, "CAUGHT_UP_WITHIN_S", 0.0)
    monkeypatch.setattr(recovery, "probe_running", lambda names, active, wait_s: recovery.Probe(True, {}))
    return Recoverable()


def test_a_survivor_goes_on_alone_and_empty_nodes_join_one_after_the_other(system: Recoverable) -> None:
    lines = system.play(FORCED)
    assert system.stages() == [
        *("kill n1 n2 n3", "force n2", "wipe n1 n3", "rollback", "start n2"),
        *("add n1", "start n1", "add n1 n3", "start n3", "add n3"),
    ]
    assert system.done[2] == "kill n2"
    assert (lines["probe"]["landed"], lines["heal-probe"]["landed"], "error" in lines) == (True, True, False)
    rollback = lines["rollback"]
    assert (rollback["kind"], rollback["source"]) == ("recover-quorum", "n2")
    assert 0 < rollback["earliest_ns"] < rollback["latest_ns"] == rollback["stopped_ns"] < rollback["resumed_ns"]


def test_a_survivor_that_is_to_miss_writes_is_killed_first(system: Recoverable) -> None:
    system.play(RecoverQuorum("n2", behind_s=0.01))
    assert system.done[0] == "kill n2"


@pytest.mark.parametrize("survivor", ALL)
def test_a_replay_has_the_same_survivor(system: Recoverable, survivor: str) -> None:
    recorded = (survivor, *(name for name in ALL if name != survivor))
    assert system.play(RecoverQuorum(recorded, outlives_s=0.0))["rollback"]["source"] == survivor


def test_a_lost_member_that_the_survivor_still_lists_is_removed_before_any_joins(system: Recoverable) -> None:
    system.keeps_learner = True
    assert system.play(FORCED)["heal"]["detail"]["still_listed"] == ["n3"]
    assert system.stages()[4:7] == ["start n2", "remove n3", "add n1"]


def test_a_node_that_lags_is_no_survivor(system: Recoverable) -> None:
    system.lags = True
    lines = system.play(FORCED)
    assert ("skip" in lines, "rollback" in lines, system.done) == (True, False, [])


@pytest.mark.parametrize(("survivor", "is_known"), [("leader", True), ("follower", False)])
def test_without_indexes_only_a_leader_shows_what_it_kept(system: Recoverable, survivor: str, is_known: bool) -> None:
    system.reports_indexes = False
    assert (system.play(RecoverQuorum(survivor, outlives_s=0.0))["rollback"]["earliest_ns"] > 0) is is_known


def test_if_the_survivor_cannot_be_forced_the_old_cluster_starts_again(system: Recoverable) -> None:
    system.is_broken = True
    lines = system.play(FORCED)
    assert system.stages() == ["kill n1 n2 n3", "start n1 n2 n3"]
    assert "no such flag" in lines["error"]["detail"]["error"]


def test_a_new_cluster_starts_from_the_leaders_backup(system: Recoverable) -> None:
    lines = system.play(RESTORED)
    steps = ["backup n1", "kill n1 n2 n3", "wipe n1 n2 n3", "restore n1 n2 n3", "rollback", "start n1 n2 n3"]
    assert system.stages() == steps
    assert (lines["probe"]["landed"], lines["heal-probe"]["landed"], "error" in lines) == (True, True, False)
    rollback = lines["rollback"]
    assert 0 < rollback["earliest_ns"] < rollback["latest_ns"] < rollback["stopped_ns"] < rollback["resumed_ns"]


def test_clients_stay_away_from_a_running_cluster_until_it_has_the_backup(system: Recoverable) -> None:
    system.restores_online = True
    system.cluster.backend = cast(Backend, SimpleNamespace(failure=None))
    assert "error" not in system.play(RESTORED)
    assert system.stages()[3:] == ["start n1 n2 n3", "restore n1", "rollback"]
    assert HeldBackClient(Writer(system), system.cluster).invoke(Invocation("write", 1, 1)) == Reply(None)


def test_after_a_failed_restore_no_node_starts_empty(system: Recoverable) -> None:
    system.is_broken = True
    lines = system.play(RESTORED)
    assert system.stages()[-1] == "wipe n1 n2 n3"
    assert "no such tool" in lines["error"]["detail"]["error"]


@pytest.mark.slow
@pytest.mark.parametrize("faults", [(Kill("n3"), FORCED), (Restore(age_s=0.1), Kill("n3")), (RESTORED, FORCED)])
def test_no_other_fault_runs_beside_a_recovery(system: Recoverable, faults: tuple[Fault, ...]) -> None:
    system.play(*faults)
    numbers = [value["id"] for _, value in system.lines if "phase" in value]
    assert sorted(number for number, _ in itertools.groupby(numbers)) == [1, 2]
    assert [value["landed"] for _, value in system.lines if value.get("phase") == "probe"] == [True, True]


def test_a_recovery_that_waits_for_the_end_of_an_upgrade_lets_it_go_on(
    system: Recoverable, monkeypatch: pytest.MonkeyPatch
) -> None:
    class LastUpgrade(Kill):
        claims = "members"

    asked = threading.Event()

    def is_mixed(admin: ClusterAdmin) -> bool:
        asked.set()
        return "start n3" not in system.done

    def claim(active: ActiveFaults, fault: int, thing: str, claim=ActiveFaults.claim, **_: bool) -> bool:
        return (fault == 1 or asked.is_set()) and claim(active, fault, thing)  # the recovery is there first

    monkeypatch.setattr(ClusterAdmin, "is_mixed", is_mixed)
    monkeypatch.setattr(ActiveFaults, "claim", claim)
    system.play(FORCED, LastUpgrade("n3"))
    assert [value["id"] for _, value in system.lines if value.get("phase") == "probe" and value["landed"]] == [2, 1]
