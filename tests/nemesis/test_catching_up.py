"""A fault that needs all nodes waits for those that are behind, as far as their status shows it."""

from types import SimpleNamespace

import pytest

from capsize.cluster.system import NodeStatus
from capsize.nemesis.catching_up import Goal, Progress, catching_up


def cluster(**statuses):
    progress = Progress()
    admin = SimpleNamespace(
        group=None, statuses=lambda: {name: NodeStatus(name, **fields) for name, fields in statuses.items()}
    )
    return SimpleNamespace(names=("n1", "n2"), admin=admin, notes=lambda kind: progress)


@pytest.mark.parametrize("index", ["applied_index", "commit_index"])
def test_a_node_is_behind_until_it_has_what_the_first_had_at_the_last_look(index):
    second = {index: 3}
    active = cluster(n1={index: 9}, n2=second)
    catching_up(active)
    assert catching_up(active).reason == "n2 is still catching up"
    second[index] = 9
    assert catching_up(active) is None


@pytest.mark.parametrize(
    ("leader", "follower", "is_reached"),
    [
        ({"applied_index": 9, "commit_index": 12}, {"applied_index": 9}, True),
        ({"applied_index": 9}, {"applied_index": 8, "commit_index": 9}, False),
        ({"applied_index": 9}, {"commit_index": 3}, True),
        ({"commit_index": 9}, {"applied_index": 3, "commit_index": 9}, True),
        ({"commit_index": 9, "applied_index": 0}, {"commit_index": 8, "applied_index": 0}, False),
        ({}, {"applied_index": 3}, True),
    ],
)
def test_a_node_is_compared_by_the_same_kind_of_index_as_the_goal(leader, follower, is_reached):
    goal = Goal.of([NodeStatus("n1", **leader), None])
    assert (goal.is_reached(NodeStatus("n2", **follower)), goal.is_reached(None)) == (is_reached, False)


def test_a_candidate_has_not_caught_up():
    assert [Goal().has_caught_up(NodeStatus("n2", role)) for role in ("follower", "candidate")] == [True, False]


def test_without_indexes_it_is_enough_that_all_nodes_answer():
    assert catching_up(cluster(n1={}, n2={})) is None
    assert catching_up(cluster(n1={})).passing
