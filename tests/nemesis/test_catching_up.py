"""A fault that needs all nodes waits for those that are behind, as far as their status shows it."""

from types import SimpleNamespace

import pytest

from capsize.cluster.system import NodeStatus
from capsize.nemesis.catching_up import Progress, catching_up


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


def test_without_indexes_it_is_enough_that_all_nodes_answer():
    assert catching_up(cluster(n1={}, n2={})) is None
    assert catching_up(cluster(n1={})).passing
