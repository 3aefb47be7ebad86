"""What a small test costs: its requests are counted on a cluster in this process, and its waits on virtual time."""

from unittest.mock import MagicMock, Mock

import pytest
from fake_cluster import World, cluster_of
from virtual_time import VirtualWaiter

from capsize.checker.liveness.limits import Limits
from capsize.cluster.system import NodeStatus
from capsize.config import RunConfig
from capsize.history import load_history
from capsize.history.cluster.timeline import Timeline
from capsize.test.plan.planner import CreatedCluster
from capsize.test.plan.setup import Setup
from capsize.test.runner import run
from capsize.test.scenarios.control import ClusterControl, NoLeader

CLASS = """
from capsize.spec import Spec, command, query, unique


class Cell(Spec):
    def __init__(self):
        self.value = None

    @command(value=unique("value {}"))
    def write(self, value):
        self.value = value

    @query
    def read(self):
        return self.value

    @query
    def get(self):
        return self.value
"""


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(("is_class", "most"), [(False, 40), (True, 55)])
def test_asking_a_lagging_follower_takes_few_requests(tmp_path, is_class, most):
    (tmp_path / "cell.py").write_text(CLASS)
    workload = f"{tmp_path / 'cell.py'}:Cell" if is_class else "register"
    config = RunConfig(
        seed=7, system="fake_cluster:FakeSystem", nodes=3, workload=workload, faults=("lagging-follower",)
    )
    finished = run(
        config,
        tmp_path / "store",
        Setup(last_checks=frozenset()),
        open_backend=lambda plan, label: CreatedCluster(cluster_of(World(3), plan.system), "fake"),
    )
    history = load_history(finished.folder / "history.jsonl")
    scenario = next(each for each in Timeline.of(history).faults.values() if each.name == "lagging-follower")
    calls_ns = history.columns.call_ns
    assert scenario.landed
    assert not Timeline.of(history).lines("unserved"), "the ending waited out a limit"
    assert 12 <= ((scenario.start_ns <= calls_ns) & (calls_ns <= scenario.over_ns)).sum() <= most


RESTART = [
    {"f": "kill", "time_ns": 0, "value": {"id": 1, "phase": phase, "targets": ["n1"], "does": ["restarts"]}}
    for phase in ("intend", "heal-probe")
]


@pytest.mark.parametrize(
    ("events", "fault_needs", "is_owed", "waited_s"),
    [
        pytest.param([], {"network"}, False, 9, id="no majority owes a leader"),
        pytest.param([], {"network"}, True, 30, id="a majority does"),
        pytest.param(RESTART, {"network"}, False, 13.5, id="a node restarts behind a cut"),
        pytest.param(RESTART, {"processes"}, False, 68.5, id="it restarts with open links"),
    ],
)
def test_a_wait_for_a_leader_says_how_long_it_took_and_only_a_restart_prolongs_it(
    events, fault_needs, is_owed, waited_s
):
    """No node reports a role, as in servers that answer nothing before they know a leader."""
    waiter, test = VirtualWaiter(), MagicMock()
    node = Mock()
    node.name = "n1"
    test.clock, test.cluster.nodes, test.plan.system.election_s = waiter, (node,), 3.0
    test.probes.limits = Limits(election_s=3.0, start_timeout_s=60.0, first_start_s=0.9)
    test.probes.deadlines.period.return_value = object() if is_owed else None
    test.recorder.live.timeline.return_value.__enter__.return_value = Timeline(events)
    test.active.held.return_value = test.active.impaired.return_value = False
    test.cluster.statuses.return_value = {"n1": NodeStatus("n1")}
    session = ClusterControl(test)
    session.waiter, session.nemesis = waiter, MagicMock(active=[MagicMock(**{"step.needs": fault_needs})])
    with pytest.raises(NoLeader) as raised:
        session.leader()
    assert waiter.now_s() == pytest.approx(waited_s, abs=0.6)
    assert str(raised.value).endswith(f"within {round(waiter.now_s(), 1):g} s")
