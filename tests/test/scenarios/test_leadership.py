"""The step `lead` on real nodes, without a hook."""

import shutil
from pathlib import Path

import pytest
from retry import expect_verdict

from capsize.config import RunConfig
from capsize.history import load_history
from capsize.history.cluster.timeline import Timeline
from capsize.test.scenarios.builtin.leaders import new_leader
from capsize.testing import ClusterUnderTest, NotLanded

pytestmark = [pytest.mark.slow, pytest.mark.realtime]
LONG = pytest.mark.long
PEBBLE = Path(__file__).resolve().parents[3] / "examples" / "pebble"
SHARDS = Path(__file__).resolve().parents[2] / "fakes" / "shards" / "shards.toml"


@pytest.fixture
def start(tmp_path):
    started = []

    def start(system="raft", nodes=3, backend="local"):
        config = RunConfig(seed=1, system=system, nodes=nodes, backend=backend, faults=("partition",))
        cluster = ClusterUnderTest(config, tmp_path, repeat="")
        cluster.open()
        started.append(cluster)
        return cluster

    yield start
    for cluster in started:
        cluster.close()


@pytest.mark.parametrize(
    ("system", "nodes", "backend"),
    [
        ("raft", 5, "local"),
        pytest.param("etcd", 3, "docker", marks=[pytest.mark.docker, pytest.mark.download]),
        pytest.param("raft", 4, "local", marks=LONG),
        pytest.param("raft", 7, "local", marks=LONG),
        pytest.param("nats", 3, "local", marks=[LONG, pytest.mark.download]),
        pytest.param("zookeeper", 3, "local", marks=[LONG, pytest.mark.download, pytest.mark.program("java")]),
    ],
)
def test_the_chosen_node_wins_a_real_election(start, system, nodes, backend):
    cluster = start(system, nodes, backend)
    cluster.client(cluster.leader()).write("x", 1, within_s=30)
    chosen = cluster.others(cluster.leader())[-2:]
    for node in chosen:
        cluster.lead(node, election=True)
    verdict = cluster.finish()
    expect_verdict(verdict.valid, True, verdict.axes)
    faults = Timeline.of(load_history(cluster.folder / "history.jsonl")).faults.values()
    steps = [(fault.targets, fault.landed, fault.detail("probe")["by"]) for fault in faults if fault.name == "lead"]
    assert steps == [((node.name,), True, "election") for node in chosen]
    assert all(fault.landed and fault.healed for fault in faults if fault.name == "partition")


@LONG
def test_new_leader_soon_gives_up_an_election_that_its_delay_prevents(start, tmp_path):
    pebble = shutil.copytree(PEBBLE, tmp_path / "pebble")
    source = (pebble / "pebble.py").read_text()
    assert "ask, 0.2)" in source
    (pebble / "pebble.py").write_text(source.replace("ask, 0.2)", "ask, 0.05)"))  # the timeout of a vote
    cluster = start(str(pebble / "pebble.toml"))
    limits = cluster.test.probes.limits
    with pytest.raises(NotLanded, match=f"within {limits.usual_s:g} s"):
        new_leader(cluster)
    assert limits.usual_s < limits.cluster_s


@LONG
def test_a_learner_is_no_candidate_and_does_not_count_towards_a_majority(start):
    cluster = start(nodes=4)
    learner, chosen = cluster.others(cluster.leader())[:2]
    cluster.system.remove_member(cluster.leader(), learner)
    cluster.system._admin(cluster.leader(), "add_learner", learner.name)
    assert cluster.until(lambda: learner.name in cluster.system.learners(cluster.leader()), 30)
    cluster.lead(chosen, election=True)
    assert learner not in cluster.voters()
    with pytest.raises(NotLanded, match="has no vote"):
        cluster.lead(learner)


@LONG
def test_the_chosen_node_leads_one_of_many_groups(start):
    cluster = start(str(SHARDS), 5)
    with cluster.load():
        assert cluster.until(lambda: len(cluster.session.groups.current()) > 2, 30)
    cluster.group = cluster.session.groups.current()[1].group
    chosen = cluster.follower()
    cluster.lead(chosen, election=True)
    assert cluster.statuses()[chosen.name].role == "leader"
