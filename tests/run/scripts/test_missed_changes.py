from capsize.run.scripts.missed_changes import MAX_OBJECTS, MissedChanges
from capsize.workloads.framework.spec_objects import ServerObject


def visits(leaders, serving):
    missed = MissedChanges()
    missed.add("n2", [ServerObject(1)])
    return [missed.take_due(leader, serving(leader)) is not None for leader in leaders]


def test_a_node_that_forwards_is_asked_as_a_follower_as_the_leader_and_once_more():
    leaders = ["n1", "n3", "n2", "n2", "n1", "n2"]
    assert visits(leaders, lambda _: ["n1", "n2", "n3"]) == [True, False, True, False, True, False]


def test_where_only_leaders_serve_the_node_and_its_successor_are_asked():
    assert visits(["n1", "n2", "n3", "n1"], lambda leader: [leader]) == [False, True, True, False]


def test_the_nodes_are_compared_on_a_few_objects_of_the_longest_absence():
    missed = MissedChanges()
    missed.add("n1", map(ServerObject, range(100)))
    missed.add("n2", [ServerObject(200)])
    assert missed.keys() == list(range(MAX_OBJECTS))
