"""Rare and untried points are armed first, in each state of a node."""

import json
from collections import Counter

from capsize.history.cluster.crash_points import KnownPoints
from capsize.nemesis.crash_points.choice import RECOVERY_RUNS, TRIED_S, Choice

RENAME = "after rename state.tmp"


def known(*crashes):
    points = KnownPoints(Counter({"write log": 100, "write state.tmp": 3, "rename state.tmp": 3, "create log": 1}))
    for point, state in crashes:
        points.add_crash(point, state, power=False)
    return points


def armed(points, waited_s, state="follower", this_run=None, power=False):
    choice = Choice(points, this_run or points, power=power, rank_s=1.0)
    return {point for point, is_armed in choice.armed(state, waited_s).items() if is_armed}


def test_a_rename_comes_first_then_rare_points_then_frequent_ones():
    assert armed(known(), 0) == {RENAME}
    assert armed(known(), 1) == {RENAME, "after create log"}
    assert "after write log" in armed(known(), 2)


def test_the_writes_of_a_file_wait_for_its_rename_but_not_for_ever():
    assert "after write state.tmp" not in armed(known(), 3)
    assert "after write state.tmp" in armed(known(), TRIED_S)
    assert "after write state.tmp" in armed(known((RENAME, "follower")), 1)


def test_a_tried_point_comes_again_in_another_state_or_with_a_power_loss_and_otherwise_last():
    points = known((RENAME, "follower"))
    assert RENAME in armed(points, 1, "leader") & armed(points, 0, power=True)
    assert armed(points, TRIED_S - 1) == set(points.untried)
    assert RENAME in armed(points, TRIED_S)


def test_several_runs_crash_a_recovering_node_at_the_same_rename_once_each():
    crash = RENAME, "deposed"
    assert RENAME in armed(known(crash), 0, "deposed", this_run=known())
    assert RENAME not in armed(known(crash), 0, "deposed")
    assert RENAME not in armed(known(*[crash] * RECOVERY_RUNS), 0, "deposed", this_run=known())


def test_the_points_of_runs_add_up_and_survive_json():
    both = known((RENAME, "leader")) + known(("before delete old", "leader"))
    assert str(both) == "crashed at 2 of 10 known points"
    assert KnownPoints.from_json(json.loads(json.dumps(both.to_json()))) == both
    assert not KnownPoints.from_json({"seen": [1], "kills": {"x": 3}}).points


def test_a_frequent_rename_comes_first_too():
    points = known()
    points.seen["rename state.tmp"] = 100
    assert armed(points, 0) == {RENAME}
