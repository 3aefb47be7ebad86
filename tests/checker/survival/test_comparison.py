"""When a difference between answers is proved: how long it must last, and which experiments must follow it."""

import pytest

from capsize.checker.survival.comparison import Comparison, Result
from capsize.checker.survival.surveys import Round, Settings, Step, Survey
from capsize.history.json_object import JsonObject
from capsize.history.operation import Invocation

NODES = ("n1", "n2", "n3")
SETTLE_S, CATCH_UP_S = 5, 30
CAUGHT_UP, THIRD_LAGS, NO_INDEX = (9, 9, 9), (9, 9, 8), (None, None, None)


def at(seconds, applied=CAUGHT_UP, **queries):
    """Return a round. Each query has a letter for the answer of each node, or "-" for no answer."""
    answers = {
        Invocation(f, 0): {node: letter for node, letter in zip(NODES, letters, strict=True) if letter != "-"}
        for f, letters in queries.items()
    }
    statuses = {
        node: {} if index is None else {"applied_index": index} for node, index in zip(NODES, applied, strict=True)
    }
    return Round(seconds * 10**9, answers, statuses)


def lasting(seconds, applied=CAUGHT_UP, **queries):
    return [at(0, applied, **queries), at(seconds, applied, **queries)]


def assess(rounds, *later, step=Step.RESTART, before=None, **settings):
    """Assess the rounds after a step. Before it, all nodes answered "a". The query `own` is local."""
    before = before or at(0, **{query.f: "aaa" for query in rounds[-1].answers})
    surveys = [Survey(Step.LOAD, 0, rounds=[before]), Survey(step, 0, rounds=rounds), *later]
    return Comparison(Settings(SETTLE_S, CATCH_UP_S, local=["own"], **settings), surveys).assess(surveys[1])


@pytest.mark.parametrize(
    ("queries", "applied", "seconds", "result"),
    [
        ({"get": "aab"}, CAUGHT_UP, SETTLE_S, Result.DIVERGED),
        ({"get": "aab"}, NO_INDEX, CATCH_UP_S, Result.DIVERGED),
        ({"get": "aab"}, THIRD_LAGS, CATCH_UP_S, Result.DIVERGED),
        ({"get": "baa"}, THIRD_LAGS, CATCH_UP_S, Result.DIVERGED),
        ({"own": "aab"}, CAUGHT_UP, 2 * SETTLE_S, Result.DIVERGED),
        ({"own": "aab"}, THIRD_LAGS, CATCH_UP_S, Result.BEHIND),
        ({"own": "aab"}, NO_INDEX, CATCH_UP_S, Result.BEHIND),
        ({"own": "aab", "get": "aaa"}, NO_INDEX, CATCH_UP_S, Result.DIVERGED),
        ({"get": "bbb"}, NO_INDEX, SETTLE_S, Result.NEEDS_CONTROL),
        ({"own": "bb-"}, THIRD_LAGS, 2 * SETTLE_S, Result.NEEDS_CONTROL),
        ({"own": "bbb", "get": "aaa"}, NO_INDEX, CATCH_UP_S, Result.NEEDS_CONTROL),
        ({"own": "aab", "get": "bbb"}, NO_INDEX, 3 * SETTLE_S, Result.NEEDS_CONTROL),
    ],
)
def test_a_difference_counts_when_it_has_lasted_long_enough(queries, applied, seconds, result):
    assert assess(lasting(seconds, applied, **queries)).result is result
    assert assess(lasting(seconds - 1, applied, **queries)).result is Result.UNSETTLED


@pytest.mark.parametrize(
    ("between", "result"),
    [("aab", Result.DIVERGED), ("aa-", Result.DIVERGED), ("aaa", Result.UNSETTLED), ("aac", Result.UNSETTLED)],
)
def test_a_different_answer_restarts_the_time_and_a_missing_one_does_not(between, result):
    assert assess([at(0, get="aab"), at(3, get=between), at(6, get="aab")]).result is result


@pytest.mark.parametrize("first", [at(0, get="aaa"), at(0, get="aa-"), at(0, THIRD_LAGS, get="aab")])
def test_the_time_begins_when_the_node_has_caught_up_and_differs(first):
    assert assess([first, at(3, get="aab"), at(6, get="aab")]).result is Result.UNSETTLED


@pytest.mark.parametrize(("letters", "suspects"), [("abb", ("n2", "n3")), ("bba", ("n1", "n2")), ("bcc", ("n1",))])
def test_the_suspects_are_the_nodes_that_changed_or_else_the_fewer_ones(letters, suspects):
    (mismatch,) = assess(lasting(SETTLE_S, get=letters)).mismatches
    assert mismatch.right_nodes == suspects


@pytest.mark.parametrize(("before", "now"), [(at(0, get="aaa", own="aaa"), at(0, get="aaa")), (at(0), at(0))])
def test_missing_answers_are_not_the_same_answers(before, now):
    assert assess([now], before=before).result is Result.UNANSWERED


def control(watched_s=20):
    return Survey(Step.CONTROL, 0, JsonObject.of({"watch_s": 20}), lasting(watched_s, get="aaa"))


def again(letters, step=Step.LEADER_CHANGE, seconds=SETTLE_S):
    return Survey(step, 0, rounds=lasting(seconds, get=letters))


@pytest.mark.parametrize(
    ("step", "uncertain", "later", "result"),
    [
        (Step.RESTART, [0], [control()], Result.CHANGED),
        (Step.RESTART, [], [control(19)], Result.NEEDS_CONTROL),
        (Step.RESTART, [], [again("bbb")], Result.NEEDS_CONTROL),
        (Step.LEADER_CHANGE, [1], [control()], Result.CHANGED),
        (Step.LEADER_CHANGE, [0], [control()], Result.NEEDS_REPEAT),
        (Step.LEADER_CHANGE, [0], [control(), again("bbb")], Result.CHANGED),
        (Step.LEADER_CHANGE, [0], [control(), again("aaa")], Result.NEEDS_REPEAT),
        (Step.LEADER_CHANGE, [0], [control(), again("bbb", seconds=1)], Result.NEEDS_REPEAT),
        (Step.LEADER_CHANGE, [0], [control(), again("bbb", Step.RESTART)], Result.NEEDS_REPEAT),
    ],
)
def test_a_change_of_all_nodes_counts_when_timers_and_late_commands_are_ruled_out(step, uncertain, later, result):
    assert assess(lasting(SETTLE_S, get="bbb"), *later, step=step, uncertain=uncertain).result is result
