"""The lanes of the timeline: who stands where."""

from itertools import pairwise
from random import Random

from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.report.html.timeline.lanes import lay_out


def read(process, call, end, node):
    return Operation(process, "read", None, None, call, end, "ok", node=node)


def test_a_client_that_changes_nodes_stands_under_the_node_that_it_asked():
    lanes = lay_out(History.of([read(0, 1, 2, "n2"), read(0, 3, 4, "n1"), read(1, 5, 6, "n2")]), ["n1", "n2"])
    assert lanes.shared
    assert (lanes.node_of_lane, lanes.lane_of_row) == (["n1", "n2"], [1, 0, 1])


def test_many_clients_share_few_lanes_without_hiding_each_other_and_the_proof_is_on_top():
    draw = Random(1)
    calls = [draw.randrange(100_000) for _ in range(500)]
    history = History.of(read(number, call, call + draw.randrange(900), "n1") for number, call in enumerate(calls))
    deepest = max(range(500), key=lay_out(history, []).lane_of_row.__getitem__)
    lanes = lay_out(history, [], {deepest})
    assert lanes.lane_of_row[deepest] == 0
    assert len(lanes.node_of_lane) < 12
    for lane in range(len(lanes.node_of_lane)):
        own = [op for op, number in zip(history, lanes.lane_of_row, strict=True) if number == lane]
        assert all(before.return_ns < after.call_ns for before, after in pairwise(own))


def test_a_node_for_each_operation_makes_no_endless_timeline():
    history = History.of(read(number, 10 * number, 10 * number + 5, f"host{number}") for number in range(300))
    assert lay_out(history, []).node_of_lane == [""]
