"""When a difference between answers has settled, and which ones rest on a guess."""

import pytest
from recorded_stages import CATCH_UP_S, GET, OWN, SETTLE_S, SILENT, UNUSED, ask, at, comparison_of, lasting, step

from capsize.checker.survival.comparison import Guess, Result
from capsize.checker.survival.rules import QueryRule
from capsize.checker.survival.stages import Refusal

THIRD_LAGS, NO_INDEX = (9, 9, 8), None
GONE, BUSY = Refusal("404"), Refusal("503")


def answers(**queries):
    """Each query has a letter for the answer of each node, or "-" for no answer."""
    return {ask(f): tuple(SILENT if each == "-" else each for each in letters) for f, letters in queries.items()}


def assess(*rounds, after="restart", before=None, **settings):
    """Assess the rounds after a step. Before it, all nodes answered "a"."""
    before = before or at(0, dict.fromkeys(rounds[-1].answers, "a"))
    comparison = comparison_of(step("load", before), step(after, *rounds), **settings)
    return comparison.assess(comparison.seen.stages[1])


def held(seconds, heard, applied=9, **more):
    return at(0, heard, applied, **more), at(seconds, heard, applied, **more)


@pytest.mark.parametrize(
    ("queries", "applied", "seconds", "result"),
    [
        ({"get": "aab"}, 9, SETTLE_S, Result.DIVERGED),
        ({"get": "aab"}, NO_INDEX, CATCH_UP_S, Result.DIVERGED),
        ({"get": "aab"}, THIRD_LAGS, CATCH_UP_S, Result.DIVERGED),
        ({"get": "baa"}, (9, 8, 9), CATCH_UP_S, Result.DIVERGED),
        ({"own": "aab"}, 9, 2 * SETTLE_S, Result.DIVERGED),
        ({"own": "aab"}, THIRD_LAGS, CATCH_UP_S, Result.BEHIND),
        ({"own": "aab"}, NO_INDEX, CATCH_UP_S, Result.BEHIND),
        ({"own": "bbb"}, 8, CATCH_UP_S, Result.BEHIND),
        ({"own": "aab", "get": "aaa"}, NO_INDEX, CATCH_UP_S, Result.DIVERGED),
        ({"own": "aab", "get": "aaa"}, THIRD_LAGS, CATCH_UP_S, Result.BEHIND),
        ({"get": "bbb"}, NO_INDEX, SETTLE_S, Result.DIFFERENT),
        ({"own": "bb-"}, THIRD_LAGS, 2 * SETTLE_S, Result.DIFFERENT),
        ({"own": "bbb", "get": "aaa"}, NO_INDEX, CATCH_UP_S, Result.DIFFERENT),
        ({"own": "aab", "get": "bbb"}, NO_INDEX, 3 * SETTLE_S, Result.DIFFERENT),
    ],
)
def test_a_difference_counts_when_it_has_lasted_long_enough(queries, applied, seconds, result):
    assert assess(*held(seconds, answers(**queries), applied)).result is result
    assert assess(*held(seconds - 1, answers(**queries), applied)).result is Result.UNSETTLED


def test_only_a_restart_can_leave_all_local_copies_behind_without_an_index():
    assert assess(*held(CATCH_UP_S, answers(own="aab"), NO_INDEX), after="leader-change").result is Result.DIVERGED


@pytest.mark.parametrize(("applied", "result"), [(9, Result.DIVERGED), (NO_INDEX, Result.BEHIND)])
def test_trouble_of_the_machine_exempts_only_a_node_that_may_be_behind(applied, result):
    assert assess(*held(CATCH_UP_S, answers(get="aab"), applied), has_trouble=True).result is result


@pytest.mark.parametrize(
    ("between", "result"),
    [("aab", Result.DIVERGED), ("aa-", Result.DIVERGED), ("aaa", Result.UNSETTLED), ("aac", Result.UNSETTLED)],
)
def test_a_different_answer_restarts_the_time_and_a_missing_one_does_not(between, result):
    rounds = (at(seconds, answers(get=each)) for seconds, each in ((0, "aab"), (3, between), (6, "aab")))
    assert assess(*rounds).result is result


@pytest.mark.parametrize(("first", "applied"), [("aaa", 9), ("aa-", 9), ("aab", THIRD_LAGS), ("bbb", 9)])
def test_the_time_begins_when_the_node_has_caught_up_and_differs(first, applied):
    later = (at(seconds, answers(get="aab")) for seconds in (3, 6))
    assert assess(at(0, answers(get=first), applied), *later).result is Result.UNSETTLED


def test_an_element_with_a_clock_lasts_although_it_changes():
    rounds = (at(seconds, {GET: ([], [], [{"now": seconds}])}) for seconds in (0, SETTLE_S))
    assert assess(*rounds, before=at(0, {GET: []})).result is Result.DIVERGED


@pytest.mark.parametrize(("letters", "suspects"), [("abb", ("n2", "n3")), ("bba", ("n1", "n2")), ("bcc", ("n1",))])
def test_the_suspects_are_the_nodes_that_changed_or_else_the_fewer_ones(letters, suspects):
    assessment = assess(*held(SETTLE_S, answers(get=letters)))
    assert ([each.right_nodes for each in assessment.mismatches], assessment.changes) == ([suspects], [])


def test_later_changes_count_with_a_settled_one_but_later_differences_between_nodes_do_not():
    rounds = at(0, answers(get="bbb", more="aaa", other="aaa")), at(15, answers(get="bbb", more="ccc", other="aab"))
    assessment = assess(*rounds)
    assert (
        [each.query.f for each in assessment.mismatches]
        == [each.query.f for each in assessment.changes]
        == ["get", "more"]
    )


@pytest.mark.parametrize(
    ("before", "now"), [(answers(get="aaa", own="aaa"), answers(get="aaa")), (answers(get="---"), {})]
)
def test_missing_answers_are_not_the_same_answers(before, now):
    assert assess(at(0, now), before=at(0, before)).result is Result.UNANSWERED


def test_a_query_without_an_earlier_answer_has_not_changed():
    assert assess(at(0, answers(get="aaa", more="bbb")), before=at(0, answers(get="aaa"))).result is Result.SAME


@pytest.mark.parametrize(
    ("query", "applied", "seconds", "result"),
    [
        (GET, 9, 0, Result.UNEXPLAINED),
        (OWN, 9, 2 * SETTLE_S - 1, Result.UNSETTLED),
        (OWN, 9, 2 * SETTLE_S, Result.UNEXPLAINED),
        (OWN, THIRD_LAGS, 2 * SETTLE_S, Result.UNSETTLED),
        (OWN, THIRD_LAGS, CATCH_UP_S, Result.BEHIND),
    ],
)
def test_a_local_answer_that_the_model_refuses_gets_time_to_settle(query, applied, seconds, result):
    assert assess(*held(seconds, {query: "a"}, applied, unexplained={query: ["n3"]})).result is result


def test_an_answer_that_the_model_explained_restarts_the_time():
    rounds = at(0, {OWN: "a"}, unexplained={OWN: ["n2"]}), at(20, {OWN: "a"}, unexplained={OWN: ["n3"]})
    assert assess(*rounds).result is Result.UNSETTLED


@pytest.mark.parametrize(
    ("old", "new", "result"),
    [
        ({0: "a", UNUSED: "a"}, {0: "b", UNUSED: "b"}, Result.DIFFERENT),
        ({0: "a", 1: "a"}, {0: "b", 1: "b"}, Result.UNSETTLED),
        ({0: "c", UNUSED: "a"}, {0: "b", UNUSED: "b"}, Result.UNSETTLED),
        ({0: "a", UNUSED: "a"}, {0: GONE, UNUSED: GONE}, Result.UNSETTLED),
        ({0: "a", UNUSED: "a"}, {0: ("a", "a", "b"), UNUSED: ("a", "a", "b")}, Result.UNSETTLED),
        ({0: "a", UNUSED: "a", OWN: "a"}, {0: "b", UNUSED: "b", OWN: "b"}, Result.UNSETTLED),
    ],
)
def test_a_change_that_the_unused_object_shares_needs_no_time(old, new, result):
    assert assess(at(0, new), before=at(0, old), unused=UNUSED).result is result


def test_a_known_clock_gets_the_time_to_tick_again():
    load = step("load", *(at(seconds, {0: seconds, UNUSED: seconds}) for seconds in (0, 1)))
    comparison = comparison_of(load, step("restart", at(0, {0: 5, UNUSED: 5})), unused=UNUSED)
    assert comparison.assess(comparison.seen.stages[1]).result is Result.UNSETTLED


@pytest.mark.parametrize(
    ("now", "seconds", "result"),
    [
        ({0: ("a", "a", GONE), 1: GONE, 2: "a"}, SETTLE_S, Result.DIVERGED),
        ({0: ("a", "a", BUSY), 1: GONE, 2: "a"}, CATCH_UP_S - 1, Result.UNSETTLED),
        ({0: ("a", "a", BUSY), 1: GONE, 2: "a"}, CATCH_UP_S, Result.DIFFERENT),
        ({0: ("a", BUSY, BUSY), 1: (GONE, BUSY, BUSY), 2: ("a", BUSY, BUSY)}, CATCH_UP_S, Result.DIFFERENT),
        ({0: GONE, 1: GONE, 2: GONE}, SETTLE_S, Result.DIFFERENT),
        ({0: "a", 1: BUSY, 2: "a"}, 0, Result.SAME),
    ],
)
def test_a_lasting_refusal_is_a_result(now, seconds, result):
    assert assess(*held(seconds, now), before=at(0, {0: "a", 1: GONE, 2: "a"})).result is result


def test_a_local_answer_does_not_make_a_follower_serve_and_a_local_refusal_always_counts():
    follower = {GET: ("a", BUSY, BUSY), OWN: "a"}
    before = at(0, {**follower, GET: (BUSY, "a", BUSY)})
    assert assess(at(0, follower), before=before).result is Result.SAME
    assert assess(at(0, {**follower, OWN: ("a", "a", BUSY)}), before=before).result is Result.UNSETTLED


@pytest.mark.parametrize(("at_start", "result"), [("a", Result.UNSETTLED), (("a", "a", BUSY), Result.SAME)])
def test_a_node_may_refuse_everything_if_it_never_served_beside_another(at_start, result):
    comparison = comparison_of(step("start", at(0, {UNUSED: at_start})), step("load", at(0, {0: ("a", "a", BUSY)})))
    assert comparison.assess(comparison.seen.stages[0]).result is result


def guesses(old, new, **settings):
    comparison = comparison_of(step("load", at(0, old)), lasting("restart", CATCH_UP_S, new), unused=UNUSED, **settings)
    return {comparison.guess(each) for each in comparison.assess(comparison.seen.stages[1]).mismatches}


def on_third(usual, other):
    return {"x": usual}, {"x": usual}, {"x": other}


@pytest.mark.parametrize(
    ("old", "new", "guess"),
    [
        ({0: [1, 2]}, {0: [2, 1]}, Guess.ORDER),
        ({0: []}, {0: None}, Guess.BLANK),
        ({0: {"x": {}}}, {0: {}}, Guess.BLANK),
        ({0: [1]}, {0: None}, None),
        ({0: {"x": 0}}, {0: {}}, None),
        ({0: 1, 1: 2}, {0: GONE, 1: 2}, Guess.REFUSAL),
        ({0: GONE, 1: 2}, {0: 1, 1: 2}, None),
        ({0: GONE}, {0: 1}, Guess.REFUSAL),
        ({0: 1, 1: 2, 2: (GONE, 3, 3)}, {0: GONE, 1: 2, 2: (GONE, 3, 3)}, Guess.REFUSAL),
        ({0: {"x": 1}, 1: {"x": 1}}, {0: on_third(1, 2), 1: on_third(1, 2)}, Guess.COMMON),
        ({0: {"x": 1}, 1: {"x": 1}, UNUSED: GONE}, {0: on_third(1, 2), 1: on_third(1, 2), UNUSED: GONE}, Guess.COMMON),
        ({0: {"x": 1}, UNUSED: {"x": 1}}, {0: on_third(1, 2), UNUSED: on_third(1, 2)}, Guess.COMMON),
        ({0: {"x": 1}, 1: {"x": 1}, UNUSED: {}}, {0: on_third(1, 2), 1: on_third(1, 2), UNUSED: {}}, None),
        ({0: {"x": 1}, 1: {"x": 1}}, {0: on_third(1, 2), 1: on_third(1, 3)}, None),
        ({0: {"x": 1}, 1: {"x": 1}}, {0: {"x": 2}, 1: {"x": 2}}, None),
        ({0: {"x": 1}, ask("more", 1): {"x": 1}}, {0: on_third(1, 2), ask("more", 1): on_third(1, 2)}, None),
    ],
)
def test_some_differences_are_bugs_only_by_a_guess_or_by_a_declaration(old, new, guess):
    assert guesses(old, new) == {guess}
    assert guesses(old, new, rules={"get": QueryRule(compare=("*",))}) == {None}


@pytest.mark.parametrize(
    ("name", "values", "is_quiet"),
    [
        ("load", {0: 1, 1: 1, 3: 1}, True),
        ("load", {0: 1, 1: 1}, False),
        ("load", {0: 0, 1: 1, 3: 1}, True),
        ("load", {0: 1, 1: 1, 3: 2}, False),
        ("load", {0: [1, 2], 2: [2, 1]}, True),
        ("load", {0: 0, 3: 3, 5: 5}, True),
    ],
)
def test_answers_are_quiet_when_only_clocks_and_orders_change(name, values, is_quiet):
    comparison = comparison_of(step(name, *(at(seconds, {0: value}) for seconds, value in values.items())))
    assert comparison.is_quiet(comparison.seen.stages[0], 2) is is_quiet


def test_only_settled_differences_to_the_earlier_answers_are_changes():
    assert assess(*held(1, answers(get="bbb"))).changes == []
    doubt = assess(*held(SETTLE_S, {GET: ([], [], None)}), before=at(0, {GET: []}))
    assert (doubt.result, doubt.changes) == (Result.DIFFERENT, [])


@pytest.mark.parametrize(
    ("query", "committed_before", "applied", "committed", "is_applying"),
    [
        (OWN, 9, 9, (9, 9), False),
        (OWN, 9, 9, (10, 10), True),
        (GET, 9, 9, (10, 10), False),
        (OWN, 9, 9, (9, 10), False),
        (OWN, 10, 9, (10, 10), False),
        (OWN, 10, 8, (8, 8), True),
        (OWN, 10, (10, 10, 9), (10, 10), True),
        (OWN, 9, NO_INDEX, (10, 10), False),
    ],
)
def test_a_node_is_applying_until_it_has_the_entries_of_a_moment_ago(
    query, committed_before, applied, committed, is_applying
):
    before = at(0, {query: "a"}, status={"commit_index": committed_before})
    rounds = (at(2 * n, {query: "a"}, applied, status={"commit_index": index}) for n, index in enumerate(committed))
    comparison = comparison_of(step("load", before), step("restart", *rounds))
    assert comparison.is_applying(comparison.seen.stages[1], 1.0) is is_applying


@pytest.mark.parametrize(
    ("query", "given", "nodes"),
    [
        (GET, ["b", "a"], ["n3"]),
        (GET, [SILENT, BUSY, "b", "a"], ["n3"]),
        (GET, [BUSY, "a"], []),
        (GET, ["b", "b"], []),
        (GET, ["b", "a", SILENT], []),
        (GET, [SILENT], []),
        (OWN, ["b", "a"], []),
        (ask("modelled"), ["b", "a"], []),
    ],
)
def test_a_change_has_passed_if_only_the_first_answer_after_the_step_shows_it(query, given, nodes):
    rounds = (at(seconds, {query: ("a", "a", answer)}) for seconds, answer in enumerate(given))
    rules = {"own": QueryRule(local=True), "modelled": QueryRule(has_body=True)}
    comparison = comparison_of(step("load", at(0, {query: "a"})), step("restart", *rounds), rules=rules)
    assert [each.right_nodes[0] for each in comparison.passing_changes(comparison.seen.stages[1])] == nodes
