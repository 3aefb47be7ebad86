"""Whole runs on a server with many Raft groups, and what a run knows about groups that change."""

import itertools
import json
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from by_hand import ByHand, load_lasts_until
from fake_cluster import FakeClient, FakeSystem, World, cluster_of
from retry import expect_verdict
from virtual_time import VirtualWaiter

from capsize.checker.liveness import limits
from capsize.cluster.system import GroupStatus, NodeStatus
from capsize.config import RunConfig
from capsize.errors import AdapterError, DefiniteError
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.timeline import Timeline
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.faults.process import Kill
from capsize.test.clients import final_reads
from capsize.test.clients.silent_groups import SilentGroups
from capsize.test.evidence import replicas
from capsize.test.liveness.group_probes import GroupProbes
from capsize.test.liveness.last_requests import LastRequests
from capsize.test.liveness.liveness_mode import LivenessMode
from capsize.test.liveness.write_probes import Probes
from capsize.test.monitors import key_groups
from capsize.test.monitors.status_poller import StatusPoller
from capsize.test.plan.planner import CreatedCluster
from capsize.test.runner import run

SHARDS = str(Path(__file__).parents[2] / "fakes" / "shards" / "shards.toml")


def run_shards(tmp_path, step, time_limit_s, **options):
    (tmp_path / "schedule.json").write_text(json.dumps({"steps": [{"at_s": 0.5, "group": "g1", **step}]}))
    config = RunConfig(
        seed=1, system=SHARDS, backend="local", nodes=5, schedule=str(tmp_path / "schedule.json"), options=options,
        time_limit_s=time_limit_s, rate=200.0, timeout_s=0.5, concurrency=6,
    )  # fmt: skip
    return run(config, tmp_path / "store")


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("bug", "fault", "duration_s", "anomaly"),
    [
        ("stall", "kill", 4, "majority-stalled"),
        pytest.param("stale-read", "partition", 4, "stale-read", marks=pytest.mark.long),
        ("lost-write", "pause-process", 0.1, "lost-write"),
    ],
)
def test_a_bug_in_one_group_is_found_and_names_that_group(tmp_path, bug, fault, duration_s, anomaly):
    step = {"duration_s": duration_s, "fault": {"fault": fault, "target": "leader"}}
    finished = run_shards(tmp_path, step, max(2.5, duration_s + 0.5), bug=bug)
    expect_verdict(finished.verdict.valid, False, finished.verdict.axes)
    assert anomaly in {each.name for each in finished.verdict.anomalies}
    assert {each.details.get("group") for each in finished.verdict.anomalies} == {"g1"}
    assert "g1, one of 5, on n2, n3 and n4" in (finished.folder / "issue.md").read_text()
    assert "those of the Raft group g1" in finished.report.read_text()


@pytest.mark.slow
@pytest.mark.realtime
def test_a_group_without_two_of_its_three_voters_owes_nothing_and_the_others_go_on(tmp_path):
    step = {"duration_s": 7, "fault": {"fault": "kill", "target": ["n2", "n4"]}}  # longer than the limit of a stall
    finished = run_shards(tmp_path, step, 7.5)
    expect_verdict(finished.verdict.valid, True, finished.verdict.axes)
    history = load_history(finished.folder / "history.jsonl")
    (kill,) = Timeline.of(history).faults.values()
    served = [op for op in history if op.outcome == "ok" and kill.time_ns("probe") < op.call_ns]
    assert {op.key % 4 for op in served if op.return_ns < kill.time_ns("heal") - 10**9} == {0, 2, 3}


class Sharded(FakeSystem):
    """A hundred groups on all nodes; a test changes `voters` and `moved`."""

    def __init__(self):
        super().__init__()
        self.voters = {f"g{number}": ["n1", "n2", "n3"] for number in range(100)}
        self.moved, self.polls = {}, 0

    def status(self, node):
        self.polls += 1
        role = "leader" if node.name == "n1" else "follower"
        groups = {
            name: GroupStatus(node.name, role, 1, voters=tuple(of))
            for name, of in self.voters.items()
            if node.name in of
        }
        return NodeStatus(node.name, groups=groups)

    def group_of(self, node, key):
        digits = "".join(filter(str.isdigit, str(key)[-2:]))
        return self.moved.get(key, f"g{int(digits or 0)}")


@pytest.fixture
def cluster():
    cluster = cluster_of(World(3), Sharded())
    cluster.polls(60)
    return cluster


@pytest.fixture
def recorder(tmp_path):
    recorder = Recorder(tmp_path / "history.jsonl", MonotonicClock())
    yield recorder
    recorder.close()


@pytest.fixture
def groups(cluster, recorder, monkeypatch):
    """Return the probes of a run in which n3 has served key 7."""
    monkeypatch.setattr(key_groups.KeyGroups, "start", lambda self: None)
    monkeypatch.setattr(key_groups, "AGAIN_S", 0)
    monkeypatch.setattr(key_groups, "ROUND_S", 600)
    new = partial(Probes, cluster, recorder, MonotonicClock(), limits.Limits(), reads=["read"], timeout_s=1)
    groups = GroupProbes(new(), recorder, lambda group: new(group=group))
    for _ in range(2):
        recorder.complete(0, Invocation("read", 7), "n3", "ok")
        groups.keys.poll()
    assert [(each.group, each.choice.key) for each in groups.current()] == [
        ("g7", "capsize-ready-7"),
        (None, "capsize-ready"),
    ]
    return groups


@pytest.mark.parametrize("key", [7, "capsize-ready-7"])
def test_a_group_is_not_probed_with_a_key_that_has_moved(groups, cluster, recorder, key):
    cluster.system.moved[key] = "g8"
    groups.look_up_again(groups.current()[0])
    groups.keys.poll()
    assert groups.current() == [groups.whole]
    assert recorder.nemesis_lines[-1]["value"] == {"key": key, "name": "g8"}


def test_a_node_that_has_left_a_group_need_not_serve_it_again(groups, cluster):
    cluster.system.voters["g7"].remove("n3")
    assert list(groups.current()[0].statuses()) == ["n1", "n2"]
    assert groups.current() == [groups.whole]


def test_faults_wait_for_a_group_only_while_clients_try_to_write_to_it(groups, cluster, recorder):
    StatusPoller(cluster, None, recorder, origin_ns=0).hear(cluster.polls(60))
    group, whole = groups.current()
    whole.clock = SimpleNamespace(now_ns=lambda: 100 * 10**9)
    whole.writes.add("n1", "ok", 100 * 10**9, None, not_leader=False)
    mode = LivenessMode(groups, ActiveFaults(cluster.nodes, print, ClusterAdmin(cluster)), None, print)
    owed = []
    for outcome, at_s in (("info", 50), ("info", 100), ("ok", 100)):
        group.writes.add("n1", outcome, at_s * 10**9, Invocation("write", 7, 1), not_leader=False)
        owed.append(mode.owed())
    assert owed == [False, True, False]


def test_faults_wait_for_a_node_until_it_has_served_and_when_it_fails_but_not_while_it_gets_no_write(recorder):
    cluster, now_s = cluster_of(World(3), FakeSystem()), 10
    clock = SimpleNamespace(now_ns=lambda: now_s * 10**9)
    whole = Probes(cluster, recorder, clock, limits.Limits(), reads=["read"], timeout_s=1)
    active = ActiveFaults(cluster.nodes, print, ClusterAdmin(cluster))
    mode = LivenessMode(GroupProbes(whole, recorder, None), active, None, print)

    def is_owed_after(**outcomes):
        nonlocal now_s
        now_s += 2
        for node, outcome in outcomes.items():
            whole.count(Invocation("write", 7, 1), node, outcome, "", not_leader=False)
        return mode.owed()

    for node in ("n1", "n2", "n1"):
        whole.count(Invocation("write", 7, 1), node, "ok", "", not_leader=False)
    assert is_owed_after(n1="ok")
    assert not is_owed_after(n2="ok")
    assert not is_owed_after(n1="ok")
    assert is_owed_after()
    assert is_owed_after(n1="ok", n2="info")


class Picky(Sharded):
    """Only the voters of a key's group serve it."""

    def __init__(self):
        super().__init__()
        self.voters = {"g0": ["n1", "n2"], "g1": ["n1", "n3"]}

    def group_of(self, node, key):
        return "g1" if str(key)[-1] in "13579" else "g0"


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize("is_broken", [False, True])
def test_in_the_end_each_group_must_serve_but_not_through_every_node(tmp_path, monkeypatch, is_broken):
    system, invoke, send, ended = Picky(), FakeClient.invoke, LastRequests.send, []

    def refusing(client, op):
        group = system.group_of(None, op.key)
        if client.name not in system.voters[group] or (is_broken and ended and group == "g1"):
            raise DefiniteError("not here")
        return invoke(client, op)

    monkeypatch.setattr(FakeClient, "invoke", refusing)
    monkeypatch.setattr(LastRequests, "send", lambda *given, **how: ended.append(True) or send(*given, **how))
    monkeypatch.setattr(limits, "MIN_LIMIT_S", 1.2)
    monkeypatch.setattr(final_reads, "REFUSED_ENOUGH", 2)
    config = RunConfig(
        seed=1, system="fake_cluster:FakeSystem", nodes=3, faults=(), time_limit_s=1.5, recovery_timeout_s=2
    )
    monkeypatch.setattr(FakeSystem, "election_s", 0.1, raising=False)
    verdict = run(
        config, tmp_path, open_backend=lambda *_: CreatedCluster(cluster_of(World(3), system), "fake")
    ).verdict
    expect_verdict(verdict.valid, not is_broken, verdict.axes)
    assert [(each.name, each.details["group"]) for each in verdict.anomalies] == [("did-not-recover", "g1")] * is_broken


class Ranges(Sharded):
    """The load leaves a group whenever it moves on to new keys."""

    def __init__(self):
        super().__init__()
        self.voters = dict(itertools.islice(self.voters.items(), 20))

    def group_of(self, node, key):
        return f"g{min(19, key // 4)}" if isinstance(key, int) else "g0"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
def test_the_load_stays_in_the_group_of_a_fault(tmp_path):
    faults, system = [], Ranges()

    def has_moved_on(session):
        if not faults and session.cluster.groups.written:
            faults.append((ByHand(session.nemesis, Kill(target="follower")).until("probe"), len(session.recorder.keys)))
        return faults and len(session.recorder.keys) > faults[0][1] + 8

    config = RunConfig(seed=1, system="fake_cluster:FakeSystem", nodes=3, faults=(), time_limit_s=1, rate=400.0)
    with load_lasts_until(has_moved_on):
        finished = run(config, tmp_path, open_backend=lambda *_: CreatedCluster(cluster_of(World(3), system), "fake"))
    history = load_history(finished.folder / "history.jsonl")
    (kill,) = Timeline.of(history).faults.values()
    written = [system.group_of(None, op.key) for op in history if op.f == "write"]
    assert {kill.group} < set(written[-60:])


def test_only_the_replicas_of_the_main_group_are_compared(cluster, recorder, monkeypatch):
    states = {"n1": (5, "a"), "n2": (4, "b"), "n3": (0, "none")}
    monkeypatch.setattr(Sharded, "replica", lambda self, node, at: states[node.name])
    monkeypatch.setattr(replicas, "detect_starvation", lambda *_: None)
    cluster.system.voters["g0"].remove("n3")
    cluster.polls(60)
    replicas.compare_replicas(cluster, recorder, waiter=VirtualWaiter(), within_s=2)
    compared = recorder.nemesis_lines[-1]["value"]
    assert (list(compared["states"]), list(compared["behind"])) == (["n1", "n2"], ["n2"])


def test_a_hundred_steady_groups_cost_one_request_a_node_and_no_lines(cluster, recorder):
    poller = StatusPoller(cluster, None, recorder, origin_ns=0)
    for _ in range(2):
        poller.hear(cluster.polls(60))
    lines, polls = len(recorder.nemesis_lines), cluster.system.polls
    poller.hear(cluster.polls(60))
    assert (len(recorder.nemesis_lines), cluster.system.polls, poller.current) == (lines, polls + 3, ("n1", 1))
    cluster.system.voters["new"] = cluster.system.voters.pop("g5")
    poller.hear(cluster.polls(60))
    changes = {"g5": None, "new": {"voters": ["n1", "n2", "n3"], "needs": []}}
    assert recorder.nemesis_lines[lines]["value"] == {"node": "n1", "groups": changes}
    assert [leader.node for leader in Timeline(recorder.nemesis_lines, "g5").leaders] == ["n1", None]


@pytest.mark.parametrize(
    ("groups", "expected"),
    [
        ({"g": GroupStatus("n1", voters=[1, 2])}, "expected names of nodes: n1, n2, n3"),
        ({"g": GroupStatus("n1", needs="meta")}, "expected a list of groups"),
        ({1: GroupStatus("n1")}, "expected a name and a GroupStatus"),
        (["g"], "expected a dict"),
    ],
)
def test_malformed_groups_are_refused(cluster, groups, expected):
    with pytest.raises(AdapterError, match=expected):
        cluster.groups.hear("n1", NodeStatus("n1", groups=groups))


def test_few_clients_wait_for_a_silent_group_until_it_answers():
    silent = SilentGroups(10)
    silent.note(0, "dead", 10**9, is_ok=False)
    silent.note(0, "refusing", 10**6, is_ok=False)
    assert sum(silent.admit(thread, "dead") for thread in range(10)) == 3
    assert silent.admit(9, "refusing")
    silent.note(0, "dead", 10**9, is_ok=True)
    assert all(silent.admit(thread, "dead") for thread in range(10))
