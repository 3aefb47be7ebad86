"""The voters of a running cluster's groups."""

import pytest

from capsize.cluster.groups import KnownGroups, in_group
from capsize.cluster.system import GroupStatus, NodeStatus

NODES = ("n1", "n2", "n3")


@pytest.mark.parametrize(
    ("answers", "voters"),
    [
        ([("leader", 1, ()), ("follower", 1, ()), ("learner", 1, ())], NODES[:2]),
        ([("leader", 1, NODES[:2]), ("follower", 1, NODES)], NODES[:2]),
        ([("leader", 1, NODES[:2]), ("follower", 2, NODES), ("follower", None, NODES[1:])], NODES),
        ([("leader", 2, ()), ("follower", 1, NODES)], NODES),
    ],
    ids=["no learners", "the leader's word", "the latest term", "any node that names them"],
)
def test_the_best_informed_node_names_the_voters(answers, voters):
    groups = KnownGroups(NODES)
    assert groups.voter_sets() == {NODES}
    for node, (role, term, named) in zip(NODES, answers, strict=False):
        groups.hear(node, NodeStatus(node, groups={"g": GroupStatus(node, role, term, voters=named)}))
    assert (groups.voters("g"), groups.voter_sets(), groups.voters(None)) == (voters, {voters}, NODES)


def test_a_status_without_groups_stands_for_the_only_group():
    groups, status = KnownGroups(NODES), NodeStatus("n1", "leader")
    groups.hear("n1", status)
    assert (groups.are_named, in_group(status, None), in_group(None, "g")) == (False, status, None)
