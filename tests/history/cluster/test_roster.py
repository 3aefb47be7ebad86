"""Which nodes vote, and which ones capsize has excused."""

import pytest

from capsize.history.cluster.roster import NAMED_LATE_NS, Roster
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


def test_a_crash_is_a_restart_at_its_own_time():
    crashed = roster(line(10, "crash", node="n1"))
    assert [crashed.may_have_restarted("n1", at, at) for at in (9, 10, 11)] == [False, True, False]


@pytest.mark.parametrize(
    ("word", "node", "syncs", "explains"),
    [
        ("full-disk", "n2", True, True),
        ("bit-flip", "n2", True, True),
        ("power-loss", "n1", True, False),
        ("power-loss", "n2", False, True),
        ("kill", "n1", False, False),
        ("torn-tail", "n1", True, True),
        ("torn-tail", "n2", True, False),
    ],
)
def test_a_declared_cause_of_wrong_data_comes_before_an_undeclared_one(word, node, syncs, explains):
    cause = roster(*fault("mine", "n3", 1, 2), *fault(word, node, 10, 20)).wrong_data_cause("n1", syncs=syncs)
    assert cause.name == (word if explains else "mine")


def test_a_fault_without_targets_may_have_hit_any_node():
    lines = [line(1, word, phase="intend", fault={"fault": word}) for word in ("torn-tail", "power-loss")]
    assert roster(*lines).wrong_data_cause("n1", syncs=True).name == "torn-tail"
    assert roster(*lines).torn_by("n1").name == "power-loss"
    restarts = roster(*lines, *fault("kill", "n2", 3, 4), *fault("mine", "n1", 5, 6)).restarts("n1")
    assert [each.name for each in restarts] == ["torn-tail", "power-loss", "mine"]


@pytest.mark.parametrize(
    ("phase", "node", "names", "is_torn"),
    [
        ("probe", "n1", ["log"], True),
        ("probe", "n1", [], False),
        ("probe", "n2", ["log"], False),
        ("skip", "n1", [], False),
    ],
)
def test_a_power_loss_tears_only_a_target_that_lost_something(phase, node, names, is_torn):
    detail = {"lost": {node: {"files": {}, "names": names}}}
    assert bool(roster(line(1, "power-loss", phase=phase, targets=[node], detail=detail)).torn_by("n1")) is is_torn


def test_a_refusal_excuses_nothing_before_the_removal_and_needs_a_node():
    lines = [*fault("remove-member", "n3", 10, 20), line(90, "member-refused", node="n3"), line(91, "member-refused")]
    assert [list(roster(*lines).excused(at)) for at in (9, 10)] == [[], ["n3"]]


def test_voters_count_from_the_moment_of_their_line_if_they_are_nodes_of_the_run():
    three = roster(*named(10, ["n1"], FIVE[:3]), *named(20, ["n1"], ["stranger"]))
    assert [len(three.voters(at)) for at in (9, 10, 20)] == [5, 3, 3]
    assert [three.is_majority(["n1", "n2"], at) for at in (9, 10, 20)] == [False, True, True]
    assert three.is_majority(["n2", "n3"], 10), "the word of another node is better than none"
    assert roster(line(99, "final-members", ordered={"voters": []})).is_majority(FIVE[:3], 5)


def test_half_of_the_voters_are_no_majority():
    four = roster(*named(0, FIVE, FIVE[:4]))
    assert not four.is_majority(FIVE[:2], 5)
    assert not four.may_be_majority(FIVE[:2], 5, 5)


def test_the_members_that_the_simulator_records_count_for_every_node():
    assert not roster(*named(0, FIVE, FIVE[:3]), line(1, "members", members=FIVE)).is_majority(FIVE[:2], 5)


@pytest.mark.parametrize(("size", "working", "is_majority"), [(3, 2, True), (2, 1, False), (2, 2, True), (5, 1, False)])
def test_a_small_cluster_has_no_votes_to_move(size, working, is_majority):
    small = Roster(Timeline([line(0, "voters", moves_votes=True)]), FIVE[:size])
    assert small.is_majority(FIVE[:working], 5) is small.may_be_majority(FIVE[:working], 5, 5) is is_majority


def test_named_voters_outweigh_the_declaration_that_votes_move():
    known = roster(line(0, "voters", moves_votes=True), *named(0, FIVE, FIVE[:3]))
    assert known.is_majority(FIVE[:2], 5)
    assert not known.may_be_majority(FIVE[3:], 5, 5)


def test_voters_may_count_shortly_before_they_are_named_and_until_others_are():
    moved = roster(*named(0, ["n1"], FIVE[:3]), *named(NAMED_LATE_NS + 10, ["n1"], FIVE[2:]))
    assert [moved.may_be_majority(FIVE[3:], 5, at) for at in (9, 10)] == [False, True]
    assert [moved.may_be_majority(FIVE[:2], NAMED_LATE_NS + at, 10**12) for at in (9, 10)] == [True, False]
    assert roster(line(99, "final-members", ordered={"voters": FIVE[:3]})).may_be_majority(FIVE[:2], 5, 5)


def test_a_node_has_joined_with_its_first_term():
    joining = roster(line(1, "status", node="n1", term=1), line(10, "status", node="n2", term=1))
    assert [joining.may_be_majority(["n1"], at, at) for at in (9, 10)] == [True, False]
