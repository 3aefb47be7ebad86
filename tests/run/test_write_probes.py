"""The last write and the wait for all members, on a cluster that is played by a table."""

from __future__ import annotations

import threading
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from capsize.checker.liveness import progress
from capsize.checker.liveness.tally import FORWARD, REFUSE, ServiceTally
from capsize.cluster.client import Client
from capsize.cluster.system import NodeStatus
from capsize.cluster.systems.raft import ReferenceRaft
from capsize.errors import DefiniteError
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Invocation, Reply
from capsize.history.recorder import Recorder
from capsize.nemesis.state.connectivity import connectivity
from capsize.run.write_probes import ServiceWatch, declares_election_time

NODES = ("n1", "n2", "n3")
WRITE = Invocation("write", 1, 1)


class Played:
    """A cluster led by n1, in which nodes with an entry in `errors` refuse writes."""

    def __init__(self, folder: Path) -> None:
        self.errors: dict[str, str] = {}
        self.applied = dict.fromkeys(NODES, 50)
        self.down: list[str] = []
        self.nodes = [self.node(name) for name in NODES]
        self.system = ReferenceRaft()
        self.system.election_s = 0.1
        self.system.client = lambda node, process: PlayedClient(lambda: self.errors.get(node.name))  # type: ignore[method-assign]
        self.recorder = Recorder(folder / "history.jsonl", clock := MonotonicClock())
        active: Any = SimpleNamespace(quorum=SimpleNamespace(remaining=lambda: connectivity(NODES, {}, self.down)))
        cluster: Any = self
        self.watch = ServiceWatch(cluster, active, self.recorder, clock, reads=["read"], timeout_s=60, recovery_s=0.5)

    def node(self, name: str) -> Any:
        return SimpleNamespace(name=name)

    def statuses(self) -> dict[str, NodeStatus]:
        roles = dict.fromkeys(NODES, "follower") | {"n1": "leader"}
        return {name: NodeStatus(name, roles[name], 1, applied_index=self.applied[name]) for name in NODES}

    def load(self, rounds: int = 20) -> None:
        for node in NODES * rounds:
            error = self.errors.get(node)
            self.recorder.invoke(0, WRITE, node)
            self.recorder.complete(0, WRITE, node, "fail" if error else "ok", error=error)

    def end(self) -> Timeline:
        self.watch.serve_finally(healed_ns=0, interrupted=threading.Event())
        self.watch.close()
        self.recorder.close()
        return Timeline.of(load_history(self.recorder.path))


class PlayedClient(Client):
    def __init__(self, error: Callable[[], str | None]) -> None:
        self._error = error

    def invoke(self, op: Invocation) -> Reply:
        if error := self._error():
            raise DefiniteError(error)
        return Reply(None)


@pytest.fixture
def played(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Played:
    monkeypatch.setattr(progress, "MIN_LIMIT_S", 0.5)
    return Played(tmp_path)


def test_every_node_gets_a_last_write_and_all_are_found_caught_up(played: Played) -> None:
    played.load()
    timeline = played.end()
    assert {(line.value["node"], line.value["outcome"]) for line in timeline.lines("write-probe")} == {
        (node, "ok") for node in NODES
    }
    assert timeline.lines("catch-up")[0].value["behind"] == {}


def test_a_node_that_took_writes_is_asked_until_the_time_is_over(played: Played) -> None:
    played.load()
    played.errors["n3"] = "too many requests wait here"
    last = [line.value for line in played.end().lines("write-probe") if line.value["node"] == "n3"][-1]
    assert (last["outcome"], last["took_writes"], last["followers"]) == ("fail", True, FORWARD)


def test_a_member_that_stays_behind_is_recorded(played: Played) -> None:
    played.applied["n2"] = 7
    (line,) = played.end().lines("catch-up")
    assert (line.value["goal"], line.value["behind"]["n2"]["at"]) == (50, 7)


def test_a_write_is_owed_from_a_change_of_the_majority_until_its_nodes_serve(
    played: Played, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("capsize.run.write_probes.RECENT_S", 600.0)
    played.load()
    played.down = ["n1"]
    assert played.watch.owed()
    played.errors = {"n1": "connection refused", "n3": "no leader is known"}
    played.load(1)
    assert played.watch.owed()
    played.errors["n3"] = "not the leader"
    played.load(1)
    assert not played.watch.owed()
    played.down = ["n1", "n2"]
    assert not played.watch.owed()


def test_a_former_leader_owes_nothing_where_followers_refuse() -> None:
    tally = ServiceTally()
    for leader, follower in [("n1", "n2")] * 30 + [("n2", "n1")] * 30:
        tally.add(leader, "ok", "", 0)
        tally.add(follower, "fail", "error 10107", 0)
    assert (tally.followers, tally.only_leaders_serve, tally.owes("n1")) == (REFUSE, True, False)
    tally.add("n1", "info", "timed out", 0)
    assert tally.owes("n1")


def test_nodes_that_each_lead_some_keys_are_not_taken_to_forward() -> None:
    tally = ServiceTally()
    for node in NODES * 30:
        tally.add(node, "ok", "", 0)
        tally.add(node, "fail", "MOVED", 0)
        tally.add(node, "fail", "MOVED", 0)
    assert (tally.followers, tally.owes("n1")) == (REFUSE, False)


def test_an_election_time_is_declared_even_if_it_equals_the_default() -> None:
    from capsize.cluster.system import System

    methods = dict.fromkeys(("install", "command", "client"), lambda *_: None)
    assert not declares_election_time(type("Plain", (System,), methods)())
    assert declares_election_time(type("Declaring", (System,), {**methods, "election_s": 3.0})())
