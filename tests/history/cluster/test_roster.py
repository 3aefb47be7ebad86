"""Which nodes vote, and which ones capsize has excused."""

import pytest

from capsize.history.cluster.roster import Roster
from capsize.history.cluster.timeline import Timeline

FIVE = ("n1", "n2", "n3", "n4", "n5")


def line(time_ns, word, **value):
    return {"time_ns": time_ns, "f": word, "value": value}


def fault(word, node, start_ns, end_ns, *, healed=True):
    head = {"id": f"{word} {start_ns}", "fault": {"fault": word}, "targets": [node]}
    return [
        line(start_ns, word, phase="intend", **head),
        line(end_ns, word, phase="heal-probe", landed=healed, **head),
    ]


def named(time_ns, nodes, voters):
    return [line(time_ns, "voters", node=node, voters=voters) for node in nodes]


def roster(*lines):
    return Roster(Timeline(lines), FIVE)


def test_without_a_word_on_voters_every_node_votes():
    assert roster().voters() == set(FIVE)
    assert roster().is_majority(["n3", "n4", "n5"], 0)
    assert not roster().is_majority(["n4", "n5"], 0)


def test_learners_do_not_count():
    three = roster(*named(0, FIVE, ["n1", "n2", "n3"]))
    assert not three.is_majority(["n1", "n4", "n5"], 5)
    assert three.is_majority(["n1", "n2"], 5)


def test_while_a_vote_moves_a_majority_must_hold_for_what_each_of_its_nodes_knows():
    moved = ["n1", "n2", "n4"]
    moving = roster(*named(0, FIVE, ["n1", "n2", "n3"]), *named(10, ["n1"], moved), *named(20, ["n4"], moved))
    assert [moving.is_majority(["n1", "n4"], time_ns) for time_ns in (5, 15, 25)] == [False, False, True]
    assert (moving.voters(5), moving.voters(15)) == ({"n1", "n2", "n3"}, set(moved))
    assert moving.changes_ns == [0, 10, 20]


def test_if_votes_move_unseen_any_three_nodes_may_be_the_voters():
    unseen = roster(line(0, "voters", moves_votes=True))
    assert unseen.is_majority(FIVE[:4], 5)
    assert not unseen.is_majority(FIVE[:3], 5)


def test_a_run_without_voters_lines_needs_a_majority_of_its_first_and_its_last_voters():
    first, last = {"voters": ["n1", "n2", "n3"]}, {"voters": ["n1", "n2", "n4"]}
    stored = roster(line(99, "final-members", ordered=first, answers={"n1": last}))
    assert stored.is_majority(["n1", "n2"], 5)
    assert not stored.is_majority(["n1", "n3", "n5"], 5)


def test_a_damaged_node_is_excused_from_the_fault_on_and_holds_no_vote():
    damaged = roster(*fault("bit-flip", "n3", 10, 20), *fault("kill", "n2", 30, 40))
    assert damaged.excused(5) == {}
    assert {node: excuse.is_certain for node, excuse in damaged.excused().items()} == {"n3": True}
    assert [damaged.is_majority(FIVE[:3], time_ns) for time_ns in (5, 50)] == [True, False]


@pytest.mark.parametrize("lines", [fault("mine:Mine", "n3", 10, 20), fault("kill", "n3", 10, 20, healed=False)])
def test_an_undeclared_or_unhealed_fault_is_an_uncertain_excuse(lines):
    assert not roster(*lines).excused()["n3"].is_certain


def test_a_refused_member_is_excused_since_its_removal():
    refused = roster(*fault("remove-member", "n3", 10, 20, healed=False), line(90, "member-refused", node="n3"))
    assert refused.excused(15)["n3"].is_certain


def test_a_node_forgets_only_while_a_fault_wipes_it():
    wiped = roster(*fault("wipe-rejoin", "n1", 10, 20), *fault("mine:Mine", "n2", 10, 20))
    assert wiped.may_have_forgotten("n1", 15, 30)
    assert not wiped.may_have_forgotten("n1", 21, 30)
    assert (wiped.ever("forgets"), wiped.ever("forgets", declared=True)) == ({"n1", "n2"}, {"n1"})
