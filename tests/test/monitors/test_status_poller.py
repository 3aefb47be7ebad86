"""The poller records changed answers of nodes, and processes that ended by themselves."""

import itertools
from collections.abc import Mapping
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import Mock

import pytest
from fake_cluster import FakeSystem, World, cluster_of

from capsize.cluster.cluster import Cluster, Poll
from capsize.cluster.system import NodeStatus
from capsize.errors import Refused
from capsize.history.recorder import Recorder
from capsize.nemesis.active import ActiveFaults
from capsize.test.evidence.hosts import detect_starvation
from capsize.test.monitors.status_poller import StatusPoller
from capsize.waiter import Waiter


class Lines:
    def __init__(self) -> None:
        self.lines: list[tuple[str, Mapping[str, Any]]] = []

    def nemesis(self, word: str, value: Mapping[str, Any]) -> None:
        self.lines.append((word, value))


def heard(*rounds: NodeStatus) -> list[tuple[str, Mapping[str, Any]]]:
    recorder = Lines()
    poller = StatusPoller(cast(Cluster, None), cast(ActiveFaults, None), cast(Recorder, recorder), origin_ns=1000)
    for number, status in enumerate(rounds):
        poller.hear({status.node: Poll(status, 1000 + 10 * number, 1005 + 10 * number), "n9": None})
    poller.stop()
    return recorder.lines


def test_a_change_is_recorded_with_its_confirmation_and_then_in_the_end() -> None:
    lines = heard(*[NodeStatus("n1", role="leader", term=2, commit_index=index) for index in (5, 6, 7, 8)])
    assert [(word, value.get("seen"), value.get("commit_index")) for word, value in lines] == [
        ("status", 1, 5), ("leader", None, None), ("status", 2, 6), ("status", 4, 8),
    ]  # fmt: skip


def test_a_term_that_lags_is_recorded_as_one() -> None:
    lines = heard(NodeStatus("n1", role="follower", term=0, term_lags=True))
    said = {"node": "n1", "role": "follower", "term": 0, "term_lags": True}
    assert lines == [("status", {**said, "seen": 1, "call_ns": 0, "return_ns": 5})]


def test_an_index_that_shrank_is_recorded_with_what_it_was() -> None:
    lines = heard(*[NodeStatus("n1", role="follower", term=2, commit_index=index) for index in (5, 6, 700, 9)])
    assert lines[-1] == (
        "status",
        {
            "node": "n1",
            "role": "follower",
            "term": 2,
            "commit_index": 9,
            "seen": 1,
            "before": {"commit_index": 700},
            "call_ns": 30,
            "return_ns": 35,
            "last_call_ns": 20,
        },
    )


def test_a_node_that_dies_where_a_failpoint_is_armed_did_not_end_by_itself() -> None:
    world = World(3)
    cluster = cluster_of(world, FakeSystem())
    cluster.system.nodes = cluster.nodes
    cluster.start()
    active = ActiveFaults(cluster.nodes, cluster.restart)
    poller = StatusPoller(cluster, active, cast(Recorder, Lines()), origin_ns=0)
    active.expect(1, "n2")
    world.alive["n2"] = False
    assert poller.detect_crashes() == []
    active.unexpect(1, "n2")
    assert poller.detect_crashes() == ["n2"]


@pytest.mark.parametrize(
    ("cpus", "told"), [((0.9, 0.4), []), ((0.9, 0.04), [("starved", {"node": "n2", "cpus": 0.04})])]
)
def test_a_host_without_time_for_its_processes_is_recorded(cpus: tuple[float, ...], told: list[object]) -> None:
    agents = [SimpleNamespace(limits=SimpleNamespace(burn=lambda for_s, got=got: got)) for got in cpus]
    nodes = [SimpleNamespace(name=f"n{n}", boot=f"host {n}", agent=agent) for n, agent in enumerate(agents, 1)]
    recorder = Lines()
    detect_starvation(cast(Cluster, SimpleNamespace(nodes=nodes)), cast(Recorder, recorder))
    assert recorder.lines == told


def test_each_observation_is_recorded_once_even_if_the_status_is_unchanged() -> None:
    first, second = {"kind": "watch-jumped", "number": 1}, {"kind": "watch-jumped", "number": 2}
    rounds = [(), (), (), (first,), (first,), (first, second), (first, second)]
    lines = heard(*[NodeStatus("n1", role="follower", observations=observations) for observations in rounds])
    assert [value["observations"] for _, value in lines if "observations" in value] == [[first], [second]]


def test_a_silent_node_does_not_delay_the_polls_of_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    silence, terms = Waiter(), itertools.count(1)

    def polls(without: list[str]) -> dict[str, Poll | None]:
        if "n1" not in without:
            silence.sleep(120, "the end of the test")
            return {"n1": None}
        return {"n2": Poll(NodeStatus("n2", role="leader", term=next(terms)), 0, 0)}

    monkeypatch.setattr("capsize.test.monitors.status_poller.POLL_S", 0.001)
    cluster = SimpleNamespace(
        nodes=[SimpleNamespace(name="n1"), SimpleNamespace(name="n2")], polls=polls, last_polls={}
    )
    poller = StatusPoller(cast(Cluster, cluster), Mock(), cast(Recorder, Lines()), origin_ns=0)
    poller.start()
    assert Waiter().until(lambda: (poller.current[1] or 0) >= 5, 60, "five polls")
    poller.stop()
    silence.cancel()


def test_the_answer_that_a_wait_has_just_got_saves_a_poll(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("capsize.test.monitors.status_poller.POLL_S", 0.001)
    monkeypatch.setattr("capsize.test.monitors.status_poller.SHARED_NS", 10**30)
    last_polls = {"n1": Poll(NodeStatus("n1", role="leader", term=7), 0, 0)}
    cluster = SimpleNamespace(nodes=[SimpleNamespace(name="n1")], polls=Mock(), last_polls=last_polls)
    poller = StatusPoller(cast(Cluster, cluster), Mock(), cast(Recorder, Lines()), origin_ns=0)
    poller.start()
    assert Waiter().until(lambda: poller.current == ("n1", 7), 60, "a poll")
    poller.stop()
    cluster.polls.assert_not_called()


def test_a_crash_is_recorded_with_the_calls_that_its_disk_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    world, recorder = World(1), Lines()
    cluster = cluster_of(world, FakeSystem())
    cluster.system.nodes = cluster.nodes
    cluster.start()
    monkeypatch.setattr(cluster.nodes[0].disk, "refused_calls", lambda: {"ioctl 0x1": 9.0, "ioctl 0x2": 2.0})
    world.alive["n1"] = False
    active = ActiveFaults(cluster.nodes, cluster.restart)
    StatusPoller(cluster, active, cast(Recorder, recorder), origin_ns=0).detect_crashes()
    assert [(value["refused_calls"], value["refused_ago_s"]) for _, value in recorder.lines] == [
        (["ioctl 0x1", "ioctl 0x2"], 2)
    ]


@pytest.mark.parametrize(
    ("disk", "words", "is_doubtful"),
    [("fuse", "Operation not supported", True), ("disks", "Operation not supported", False), ("fuse", "panic", False)],
)
def test_a_crash_may_come_from_a_call_that_the_disk_never_saw(disk, words, is_doubtful, monkeypatch) -> None:
    world, recorder = World(1), Lines()
    cluster = cluster_of(world, FakeSystem())
    cluster.system.nodes = cluster.nodes
    cluster.start()
    monkeypatch.setattr(cluster.backend, "capabilities", lambda: frozenset({disk}))
    monkeypatch.setattr(cluster, "crash_output", lambda node: words)
    world.alive["n1"] = False
    active = ActiveFaults(cluster.nodes, cluster.restart)
    StatusPoller(cluster, active, cast(Recorder, recorder), origin_ns=0).detect_crashes()
    assert ["refused_calls" in value for _, value in recorder.lines] == [is_doubtful]


def test_a_crash_is_recorded_if_the_node_has_a_plain_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse() -> list[str]:
        raise Refused("n1: disks were switched off")

    world, recorder = World(1), Lines()
    cluster = cluster_of(world, FakeSystem())
    cluster.system.nodes = cluster.nodes
    cluster.start()
    monkeypatch.setattr(cluster.nodes[0].disk, "refused_calls", refuse)
    world.alive["n1"] = False
    active = ActiveFaults(cluster.nodes, cluster.restart)
    StatusPoller(cluster, active, cast(Recorder, recorder), origin_ns=0).detect_crashes()
    assert [value["node"] for _, value in recorder.lines] == ["n1"]


@pytest.mark.parametrize(
    ("indexes", "recorded"),
    [
        pytest.param(lambda number: {"commit_index": number}, [1, 2, 6, 10], id="they move"),
        pytest.param(lambda number: {"commit_index": 9, "applied_index": 5}, [1, 2, 6, 10], id="behind the log"),
        pytest.param(lambda number: {"base_index": 9, "applied_index": 5}, [1, 2, 6, 10], id="behind the snapshot"),
        pytest.param(lambda number: {"commit_index": 9, "applied_index": 9}, [1, 2], id="idle"),
    ],
)
def test_indexes_that_move_or_lag_are_recorded_once_a_second(indexes, recorded):
    recorder = Lines()
    poller = StatusPoller(None, None, recorder, origin_ns=0)
    for number in range(12):
        at_ns = number * 250_000_000
        poller.hear({"n1": Poll(NodeStatus("n1", "follower", 2, **indexes(number)), at_ns, at_ns)})
    assert [value["seen"] for _, value in recorder.lines] == recorded
