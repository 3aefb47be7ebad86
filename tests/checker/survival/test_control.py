"""All nodes changed alike: what the clone and the repeated step say about the cause."""

import pytest
from recorded_stages import SETTLE_S, SILENT, UNUSED, ask, at, comparison_of, lasting, step

from capsize.checker.survival.control import MAX_WATCH_S, PERIODIC_S, Cause, Causes
from capsize.checker.survival.rules import QueryRule, Why
from capsize.checker.survival.stages import Refusal, SurvivalStep

CLONE, WATCH_S, GONE = 7, PERIODIC_S, Refusal("404")


def control(values, watch_s=WATCH_S, key=CLONE, others=None, of=0):
    """`values` has the clone's answer at each second."""
    rounds = (at(seconds, {key: value, **(others or {}).get(seconds, {})}) for seconds, value in values.items())
    return step("control", *rounds, twins=[{"of": of, "key": key, "watch_s": watch_s}])


def stays(value, seconds=WATCH_S, **more):
    return control({0: value, seconds: value}, **more)


def again(value, name="restart", seconds=SETTLE_S):
    return lasting(name, seconds, {CLONE: value}, repeat=True)


class Everything:
    def __contains__(self, name):
        return True


def causes(*steps, is_second=True, **settings):
    """On the second cluster of a test, a clone that stays proves the change."""
    changed_before = dict.fromkeys(SurvivalStep, Everything()) if is_second else {}
    comparison = comparison_of(*steps, changed_before=changed_before, **settings)
    stages = [each for each in comparison.seen.stages if not each.is_experiment]
    changes = [change for stage in stages for change in comparison.assess(stage).changes]
    found = Causes(comparison, changes)
    return [found.of(change) for change in changes if change.query.key == 0]


def cause(old, new, *later, after="restart", **settings):
    (only,) = set(causes(step("load", at(0, {0: old})), lasting(after, 2 * SETTLE_S, {0: new}), *later, **settings))
    return only


@pytest.mark.parametrize(
    ("old", "new", "later", "expected"),
    [
        (5, 0, [], Cause.UNTRIED),
        (5, 0, [stays(5, of=1)], Cause.UNTRIED),
        (5, 0, [stays(5)], Cause.STEP),
        (5, 0, [stays(5, of=1), stays(5)], Cause.STEP),
        (5, 0, [stays(6)], Cause.STEP),
        (5, 0, [stays(5, WATCH_S - 1)], Cause.WATCHING),
        (5, 0, [stays(0)], Cause.UNCLEAR),
        (5, 0, [stays(SILENT)], Cause.WATCHING),
        ({"x": 5}, {"x": 0}, [stays({})], Cause.UNCLEAR),
        # the clone goes the same way
        (5, 0, [control({0: 5, SETTLE_S: 0})], Why.BY_ITSELF),
        (5, 0, [control({0: 5, SETTLE_S - 1: 0})], Cause.WATCHING),
        ([1, 2, 3], [1], [control({0: [4, 5, 6], 6: [4]})], Why.BY_ITSELF),
        ([1], [1, 2], [control({0: [4], 6: [4, 5]})], Why.BY_ITSELF),
        ([1], [1, 2], [stays([4])], Cause.STEP),
        ([], [2], [stays([])], Cause.STEP),
        ([1], [1, 2], [stays([4, 5])], Cause.UNCLEAR),
        ([1, 2], [1], [stays([4])], Cause.UNCLEAR),
        ([1, 2], [1], [control({0: [4, 5], 6: SILENT, WATCH_S: [4, 5]}, others={6: {0: [1]}})], Cause.STEP),
        # its clock starts when it shows the earlier answer
        (5, 0, [control({0: 0, 1: 5, WATCH_S: 5})], Cause.WATCHING),
        ([1, 2], [], [control({0: [], 1: [4, 5], WATCH_S + 1: [4, 5]})], Cause.NEEDS_REPEAT),
        # it moves in another way
        ([1, 2], [], [control({0: [4, 5], 2: [4], WATCH_S: [4]})], Cause.NEEDS_REPEAT),
        ([1, 2], [], [control({0: [4, 5], 2: [4], WATCH_S: [4]}), again([])], Cause.NEEDS_NEW_CLONE),
        ([1, 2], [], [control({0: [4, 5], 2: [4], WATCH_S: [4]}), again([9])], Cause.UNCLEAR),
        ([1, 2], [], [control({0: [4, 5], 2: [4], WATCH_S: [4]}), again([], seconds=4)], Cause.NEEDS_REPEAT),
        ([1, 2], [], [control({0: [4, 5], 2: [4], WATCH_S: [4]}), again([], "snapshot")], Cause.NEEDS_REPEAT),
        ([1, 2], [], [control({0: [4, 5], 40: [4, 5], WATCH_S: [4]})], Cause.UNCLEAR),
        ({"a": 1}, {}, [control({0: {"b": 1, "c": 1}, 2: {"b": 1}, WATCH_S: {"b": 1}})], Cause.NEEDS_REPEAT),
        (5, 0, [stays(5, others={0: {1: 5}, WATCH_S: {1: 0}})], Cause.NEEDS_REPEAT),
        (5, 0, [stays(5, MAX_WATCH_S, watch_s=MAX_WATCH_S)], Cause.STEP),
        (5, 0, [stays(5, MAX_WATCH_S, watch_s=MAX_WATCH_S + 1)], Cause.NEEDS_REPEAT),
        # it has other ids
        ({"j1": "a"}, {"j1": ""}, [stays({"j9": "a"})], Cause.STEP),
        ({"j1": "a"}, {"j1": ""}, [control({0: {"j9": "a"}, 6: {"j9": ""}})], Why.BY_ITSELF),
        ({"x": 1, "y": 1}, {"x": 0, "y": 1}, [stays({"y": 1})], Cause.UNCLEAR),
        ({"x": 1}, {"x": 0}, [control({0: {"x": 1, "z": 1}, WATCH_S: {"x": 1, "z": 0}})], Cause.STEP),
        # a guess stays a guess, unless time explains it
        ([], None, [stays([])], Cause.UNCLEAR),
        ([], None, [stays([], MAX_WATCH_S, watch_s=MAX_WATCH_S + 1)], Cause.UNCLEAR),
        ([], None, [control({0: [], 6: None})], Why.BY_ITSELF),
    ],
)
def test_the_clone_tells_a_timer_from_the_step(old, new, later, expected):
    assert cause(old, new, *later) is expected


YOUNG = stays(5, 20, watch_s=20)


@pytest.mark.parametrize(
    ("later", "expected"),
    [
        ([], Cause.NEEDS_REPEAT),
        ([again(0)], Cause.NEEDS_NEW_CLONE),
        ([again(0), YOUNG], Cause.NEEDS_NEW_CLONE),
        ([again(0), YOUNG, YOUNG], Cause.STEP),
        ([again(0), YOUNG, control({0: 5, 10: 0}, watch_s=20)], Why.BY_ITSELF),
        ([again(5)], Cause.NEEDS_SECOND_CONTROL),
        ([again(5), stays(5, PERIODIC_S - 1)], Cause.WATCHING),
        ([again(5), stays(5)], Cause.ONCE),
        ([again(5), control({0: 5, 30: 0})], Why.BY_ITSELF),
    ],
)
def test_a_clone_that_stays_does_not_rule_out_a_periodic_task(later, expected):
    assert cause(5, 0, YOUNG, *later, is_second=False) is expected


def test_a_change_must_show_twice_unless_the_field_is_declared():
    assert cause(5, 0, YOUNG, after="upgrade", is_second=False) is Cause.NEEDS_SECOND_CONTROL
    assert cause(5, 0, YOUNG, stays(5), after="upgrade", is_second=False) is Cause.ONCE
    assert cause(5, 0, YOUNG, after="upgrade") is Cause.STEP
    assert cause(5, 0, stays(5), is_second=False) is Cause.NEEDS_REPEAT
    assert cause(5, 0, stays(3, 20, watch_s=20, key=0), is_second=False) is Cause.NEEDS_REPEAT
    ordered = {"get": QueryRule(ordered=True)}
    assert cause([1, 2], [2, 1], stays([3, 4], 20, watch_s=20), rules=ordered, is_second=False) is Cause.STEP


def test_a_repeated_step_without_an_answer_about_the_clone_proves_nothing():
    silent = lasting("restart", SETTLE_S, {0: []}, repeat=True)
    assert cause([1, 2], [], control({0: [4, 5], 2: [4], WATCH_S: [4]}), silent) is Cause.UNCLEAR


def test_an_upgrade_cannot_be_repeated():
    assert cause([1, 2], [], control({0: [4, 5], 2: [4], WATCH_S: [4]}), after="upgrade") is Cause.UNCLEAR


def test_a_local_answer_gets_more_time_after_the_repeated_step():
    later, rules = control({0: [4, 5], 2: [4], WATCH_S: [4]}), {"get": QueryRule(local=True)}
    assert cause([1, 2], [], later, again([]), rules=rules) is Cause.NEEDS_REPEAT
    assert cause([1, 2], [], later, again([], seconds=2 * SETTLE_S), rules=rules) is Cause.NEEDS_NEW_CLONE


def test_values_that_swap_their_places_have_no_direction():
    old, new = ([{"id": 1, "x": one}, {"id": 2, "x": other}] for one, other in ((5, 6), (6, 5)))
    assert cause(old, new, stays(old)) is Cause.STEP
    assert cause(old, new, control({0: [], 1: old, WATCH_S + 1: old})) is Cause.NEEDS_REPEAT


def test_only_its_index_tells_a_value_from_the_clock_beside_it():
    def ticking(name, total, start):
        return step(name, *(at(seconds, {0: [total, start + seconds]}) for seconds in (0, 3, 6)))

    clone = control({seconds: [5, 300 + seconds] for seconds in (0, 10, WATCH_S)})
    assert causes(ticking("load", 5, 100), ticking("restart", 0, 200), clone) == [Cause.STEP]


@pytest.mark.parametrize(
    ("clone", "expected"),
    [
        ({0: "data", WATCH_S: "data"}, Cause.STEP),
        ({0: "data", 6: GONE}, Why.BY_ITSELF),
        ({0: GONE, WATCH_S: GONE}, Cause.UNCLEAR),
    ],
)
def test_an_answer_that_becomes_a_refusal_is_a_lost_element(clone, expected):
    others = {ask("more", CLONE): "x", 1: GONE}
    rounds = (at(seconds, {ask(key=CLONE, file=9): value, **others}) for seconds, value in clone.items())
    steps = step("load", at(0, {ask(file=1): "data", **others})), lasting("restart", 5, {ask(file=1): GONE, **others})
    assert causes(*steps, step("control", *rounds, twins=[{"of": 0, "key": CLONE, "watch_s": WATCH_S}])) == [expected]


@pytest.mark.parametrize(
    ("old", "new", "values", "expected"),
    [
        (5, 0, {0: 3, WATCH_S: 3}, Cause.STEP),
        (5, 0, {0: 0, WATCH_S: 0}, Cause.UNCLEAR),
        (5, 0, {0: 3, 6: 0}, Why.BY_ITSELF),
        ([1], [1, 1], {0: [1, 1, 2], WATCH_S: [1, 1, 2]}, Cause.STEP),
        ([1], [1, 1], {0: [1, 1], WATCH_S: [1, 1]}, Cause.UNCLEAR),
        ([1, 2], [1], {0: [], WATCH_S: []}, Cause.UNCLEAR),
    ],
)
def test_an_object_is_its_own_clone_only_if_its_commands_move_the_field(old, new, values, expected):
    assert cause(old, new, control(values, key=0)) is expected


def test_a_field_that_two_steps_changed_and_no_command_moves_is_not_proved():
    steps = step("load", at(0, {0: 1})), lasting("leader-change", 5, {0: 2}), lasting("restart", 5, {0: 3})
    assert causes(*steps, stays(3, key=0)) == [Cause.UNCLEAR] * 2


@pytest.mark.parametrize(
    ("after", "uncertain", "later", "expected"),
    [
        ("restart", [0], [stays(5)], Cause.STEP),
        ("leader-change", [1], [stays(5)], Cause.STEP),
        ("leader-change", [0], [stays(5)], Cause.NEEDS_REPEAT),
        ("leader-change", [0], [stays(5), again(0, "leader-change"), stays(5)], Cause.STEP),
        ("leader-change", [0], [stays(5), again(5, "leader-change")], Cause.LATE_COMMAND),
    ],
)
def test_a_late_command_must_be_ruled_out_until_the_first_restart(after, uncertain, later, expected):
    assert cause(5, 0, *later, after=after, uncertain=uncertain) is expected


def test_a_field_in_compare_needs_no_clone_unless_a_command_may_be_late():
    rules = {"get": QueryRule(compare=("x",))}
    assert cause({"x": 5}, {"x": 0}, rules=rules) is Cause.STEP
    assert cause({"x": 5}, {"x": 0}, rules=rules, after="leader-change", uncertain=[0]) is Cause.UNTRIED


@pytest.mark.parametrize(
    ("other", "rounds", "expected"),
    [
        (UNUSED, None, Cause.UNTRIED),
        (UNUSED, {0: {0: 2, UNUSED: 2}, 1: {0: 2, UNUSED: 2}}, Cause.WATCHING),
        (UNUSED, {0: {0: 2, UNUSED: 2}, 1.2: {0: 2, UNUSED: 2}}, Why.SERVER),
        (UNUSED, {0: {0: 8, UNUSED: 8}, 2: {0: 8, UNUSED: 8}}, Cause.UNCLEAR),
        (UNUSED, {0: {0: 8, UNUSED: 8}, 2: {0: 9, UNUSED: 9}}, Why.BY_ITSELF),
        (1, {seconds: {0: 2, 1: 2, CLONE: 2} for seconds in (0, 2)}, Why.SERVER),
        (1, {seconds: {0: 2, 1: 2, CLONE: 1} for seconds in (0, WATCH_S)}, Cause.STEP),
        (1, {seconds: {0: 2, 1: 2} for seconds in (0, WATCH_S)}, Cause.UNCLEAR),
    ],
)
def test_a_common_field_describes_the_server_if_an_object_without_state_has_it_too(other, rounds, expected):
    steps = [step("load", at(0, {0: 1, other: 1})), lasting("restart", 5, {0: 2, other: 2})]
    if rounds is not None:
        clones = [{"of": 0, "key": CLONE, "watch_s": WATCH_S}]
        steps.append(step("control", *(at(seconds, each) for seconds, each in rounds.items()), twins=clones))
    assert causes(*steps, unused=UNUSED) == [expected]


@pytest.mark.parametrize(
    ("old", "new", "clone", "after", "expected"),
    [
        ({}, {"x": 1}, stays({"x": 2}), "upgrade", Why.RELEASE),
        ({}, {"x": 1}, stays({}), "upgrade", Cause.STEP),
        ({}, {"x": 1}, stays({"x": 2}), "restart", Cause.UNCLEAR),
        ({}, {"x": 1}, stays({"x": 1}, key=0), "upgrade", Cause.UNCLEAR),
        ({"x": 1}, {}, stays({"x": 1}), "upgrade", Cause.STEP),
        ({"x": []}, {"x": [1]}, stays({"x": [1]}), "upgrade", Cause.UNCLEAR),
    ],
)
def test_the_upgrade_may_add_a_key_that_a_new_object_has_too(old, new, clone, after, expected):
    assert cause(old, new, clone, after=after) is expected


@pytest.mark.parametrize(("upgraded", "expected"), [(["n1"], Why.RELEASE), ([], Cause.STEP)])
def test_an_old_leader_may_lack_the_key_that_the_upgrade_adds(upgraded, expected):
    steps = (
        step("load", at(0, {0: {"x": 1}})),
        lasting("leader-change", 5, {0: {}}),
        lasting("upgrade", 5, {0: {"x": 1}}),
    )
    assert causes(*steps, stays({"x": 1}), upgraded=upgraded) == [expected, Why.RELEASE]


@pytest.mark.parametrize("new", [{}, {"x": 0}])
def test_a_key_that_the_upgrade_adds_to_one_object_may_not_be_lost_in_another(new):
    steps = step("load", at(0, {0: {"x": 1}, 1: {}})), lasting("upgrade", 5, {0: new, 1: {"x": 1}})
    assert causes(*steps, stays({"x": 1}, of=1), stays({"x": 1}), upgraded=["n1"]) == [Cause.STEP]


@pytest.mark.parametrize(
    ("name", "old", "new"),
    [("upgrade", {"x": 1}, {}), ("upgrade", {"x": 1}, {"x": 2}), ("restart", {}, {"x": 1})],
)
def test_only_a_key_that_the_upgrade_added_may_be_missing_in_a_mixed_cluster(name, old, new):
    steps = step("load", at(0, {0: {"x": 1}, 1: old})), lasting("leader-change", 5, {0: {}, 1: old})
    later = lasting(name, 5, {0: {}, 1: new}), stays({"x": 1}, of=1), stays({"x": 1})
    assert causes(*steps, *later, upgraded=["n1"]) == [Cause.STEP]


def test_a_key_that_the_upgrade_adds_may_not_get_another_value_at_another_step():
    steps = step("load", at(0, {0: {"x": 1}, 1: {}})), lasting("restart", 5, {0: {"x": 0}, 1: {}})
    later = lasting("upgrade", 5, {0: {"x": 0}, 1: {"x": 1}}), stays({"x": 1}, of=1), stays({"x": 1})
    assert causes(*steps, *later, upgraded=["n1"]) == [Cause.STEP]


@pytest.mark.parametrize(
    ("old", "new", "in_clone", "by_itself"),
    [
        (None, "job7", (None, "job9"), True),
        (100, 104, (130, 134), True),
        (None, "failed", (None, "done"), False),
        (104, 100, (130, 134), False),
        (5, 10, (5, 6), False),
        ([0, 0], [104, 105], ([0, 0], [134, 0]), False),
    ],
)
def test_a_timer_may_give_the_clone_another_id_or_time(old, new, in_clone, by_itself):
    watched = control({0: in_clone[0], 1: in_clone[1], WATCH_S: in_clone[1]})
    assert cause(old, new, watched, again(in_clone[1])) is (Why.BY_ITSELF if by_itself else Cause.UNCLEAR)


def test_new_times_do_not_hide_what_the_repeated_step_shows():
    assert cause(100, 104, control({0: 130, 1: 134, WATCH_S: 134}), again(200)) is Cause.NEEDS_NEW_CLONE


@pytest.mark.parametrize(
    ("revisions", "expected"),
    [
        ((50, 51, 52), Why.SERVER),
        (("50", "51", "52"), Why.SERVER),
        ((50, 50, 51), Cause.UNCLEAR),
        ((50, 51, 49), Cause.UNCLEAR),
        ((50, 51, 102), Cause.UNCLEAR),
    ],
)
def test_a_common_number_counts_entries_if_a_change_of_leader_raises_it(revisions, expected):
    values = zip(("load", "leader-change", "restart", "control"), (*revisions, 200), strict=True)
    steps = [lasting(name, SETTLE_S, {0: value, UNUSED: value}) for name, value in values]
    assert causes(*steps, unused=UNUSED)[-1] is expected
