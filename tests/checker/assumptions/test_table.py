"""Each assumption explains its own kind of history, for each kind of object, and no other."""

from dataclasses import replace

import pytest

from capsize.checker.assumptions.fit import Attempt
from capsize.checker.assumptions.table import try_assumptions
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import MODELS, CasRegister, KeyValue
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation, Value
from capsize.history.previous import previous_result
from tests.checker.rollbacks.notation import history_of

from .stories import events_of, story

REGISTER = "cas-register"


def attempt(model_name: str, words: str, **budget: int) -> Attempt:
    history, model = story(model_name, words)
    verdict = check_linearizable(history, model)
    assert verdict.valid is False
    return try_assumptions(history, model, verdict, **budget)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("model", "words", "assumption", "rows"),
    [
        (REGISTER, "x=1? x:1 x=2 x:2 y=5 x:1 x~1>3 x:3 y:5", "applied-twice", (0,)),
        (REGISTER, "x=1 x~1>2/no x:2", "applied-twice", (1,)),
        ("kv", "x+1? x:1 x:2 x+5 x:7", "applied-twice", (0,)),
        ("counter", "x+1 x+10 x:21 x+100 x:121", "applied-twice", (1,)),
        ("list", "x+1 x+2 x:1,2,2", "applied-twice", (1,)),
        (REGISTER, "x=1 x=2! x:2 y=3! y:3", "failed-but-applied", (1, 3)),
        ("kv", "x=1 x=2! x:2", "failed-but-applied", (1,)),
        ("set", "x+1 x+2! x+3! x:1,2", "failed-but-applied", (1,)),
        ("counter", "x+1 x+10! x:11", "failed-but-applied", (1,)),
        ("list", "x+1 x+2! x:1,2", "failed-but-applied", (1,)),
        (REGISTER, "x=1 x=2 x:1@n2 x:2 x:1@n2 x:2", "old-reads", (2, 4)),
        ("kv", "x=1 x=2 x:1@n2 x:2", "old-reads", (2,)),
        ("set", "x+1 x+2 x:1,2@n2 x:1$@n2 x:1,2$ y+1 y:1 y:-$ y:1$@n2", "old-reads", (3, 7)),
        ("set", "x+1 x+2 x:1@n2 x:1,2", "old-reads", (2,)),
        ("counter", "x+1 x+10 x:11 x:1@n2 x:11", "old-reads", (3,)),
        ("list", "x+1 x+2 x:1@n2 x:1,2", "old-reads", (2,)),
        (REGISTER, "x=1 x=2 y=1 x:1 x:1$ y:1$", "never-applied", (1,)),
        ("kv", "x=1 x=2 x~1>3 x:3", "never-applied", (1,)),
        ("set", "x+1 x+2 x+3 x:1,3", "never-applied", (1,)),
        ("counter", "x+1 x+10 x+100 x:101", "never-applied", (1,)),
        ("list", "x+1 x+2 x+3 x:1,3", "never-applied", (1,)),
        (REGISTER, "x=1 x=2 x:2 y=1 x~1>3 x:3 x=4 x~4>5/no x:4 y:1", "old-comparisons", (4, 7)),
        (REGISTER, "x=1 x=2 x:1 x:2 y=1 y=2 y:2 y~2>3/no y:2", "old-answers", (2, 7)),
        (REGISTER, "x=1 y=1 x=2 y=2 x:2 y:2 x:1@n2 y:1 x:1$ y:1$@n2", "state-went-back", (2, 3)),
        ("set", "x+1 y+1 x+2 y+2 x:1,2 y:1,2 x+3 x:1,3 y:1", "state-went-back", (2, 3)),
        ("counter", "x+1 y+1 x+10 y+10 x:11 y:11 x+100 x:101 y:1", "state-went-back", (2, 3)),
        ("list", "x+1 y+1 x+2 y+2 x:1,2 y:1,2 x+3 x:1,3 y:1", "state-went-back", (2, 3)),
        ("set", "x+1 x+2 y+1 x:1,2 x+3 x:1,3 y:1", "keys-went-back", (1,)),
    ],
)
def test_the_smallest_assumption_comes_first(model: str, words: str, assumption: str, rows: tuple[int, ...]) -> None:
    first = [(fit.assumption, fit.operations) for fit in attempt(model, words).fits[:1]]
    assert first == [(assumption, rows)]


@pytest.mark.parametrize(
    ("model", "words"),
    [
        (REGISTER, "x=1 x=2 x:2@n3 x:1@n2 x:2 x:1$@n2 x:2$@n3"),
        ("set", "x+1 x+2 x+3 x:1,2,3@n3 x:1,3@n2 x:1,2,3"),
        ("counter", "x+1 x+10 x+100 x:111@n3 x:101@n2 x:111"),
        ("list", "x+1 x+2 x+3 x:1,2,3@n3 x:1,3@n2 x:1,2,3"),
    ],
)
def test_a_node_with_its_own_state_is_named_with_the_first_write_that_it_lacks(model: str, words: str) -> None:
    (fit,) = [fit for fit in attempt(model, words).fits if fit.assumption == "own-state"]
    assert (fit.nodes, fit.contradicted, fit.as_leader) == (("n2",), 1, False)


def test_a_state_that_shows_on_all_nodes_while_one_leads_is_that_of_the_leader() -> None:
    words = "lead@n1 x=1 x=2 x:2 lead@n2 x:1@n3 x:1 lead@n3 x:2@n2 x:2@n3 lead@n2 x:1$@n4 x:1$@n2"
    first = attempt(REGISTER, words).fits[0]
    assert (first.assumption, first.nodes, first.as_leader, first.differing) == ("own-state", ("n2",), True, (3, 2))


def test_two_groups_have_their_own_histories() -> None:
    words = "x=1@n3 x=2 x=3@n3 x:2@n2 x:3@n4 x:2$ x:3$@n5 x:2$@n2 x:3$@n3"
    first = attempt(REGISTER, words).fits[0]
    assert (first.assumption, first.nodes) == ("two-groups", ("n1", "n2"))


def test_a_node_that_invents_values_is_only_disregarded() -> None:
    assert [(fit.assumption, fit.nodes) for fit in attempt(REGISTER, "x=1 x:9@n2 x:1").fits] == [
        ("wrong-node", ("n2",))
    ]


@pytest.mark.parametrize(("index", "may_be_old"), [(1, True), (2, False)])
def test_a_read_from_the_newest_log_index_is_not_old(index: int, may_be_old: bool) -> None:
    events = events_of(REGISTER, "x=1 x=2 x:1@n2 x:2")
    for answer, log_index in zip(events[1::2], (1, 2, index, 2), strict=True):
        answer["meta"] = {"log_index": log_index}
    history = History.from_events(events)
    fits = try_assumptions(history, CasRegister(), check_linearizable(history, CasRegister())).fits
    assert fits[0].assumption == ("old-reads" if may_be_old else "own-state")


def test_all_that_fit_are_named() -> None:
    names = {fit.assumption for fit in attempt(REGISTER, "x=1 x=2 x:1").fits}
    assert {"old-reads", "never-applied", "applied-twice"} <= names


def test_an_assumption_must_explain_every_key() -> None:
    result = attempt(REGISTER, "x=1 x=2! x:2 y=1 y=2 y:2 y:1 y:2")
    assert (result.fits, result.undecided, result.keys) == ((), (), 2)


def test_equal_additions_cannot_be_told_apart() -> None:
    first = attempt("counter", "x+1 x+1 x:3").fits[0]
    assert (first.assumption, first.unique) == ("applied-twice", False)


def test_without_steps_nothing_is_claimed() -> None:
    result = attempt(REGISTER, "x=1 x=2! x:2", steps=1)
    assert not result.fits
    assert "failed-but-applied" in result.undecided


def test_a_history_with_a_restore_is_not_tried() -> None:
    history = history_of("x=1 [ ] restore x=2 x:1")
    result = try_assumptions(history, CasRegister(), check_linearizable(history, CasRegister()))
    assert result.not_tried
    assert not result.fits


def test_the_result_survives_as_json() -> None:
    result = attempt(REGISTER, "x=1 y=1 x=2 y=2 x:2 y:2 x:1@n2 y:1")
    assert Attempt.from_json(JsonObject(result.to_json())) == result


def test_a_wrong_sum_is_not_explained_by_leaving_its_increment_out() -> None:
    events = events_of("kv", "x+1? x+1")
    events[-1]["result"] = 3
    history = History.from_events(events)
    fits = try_assumptions(history, KeyValue(), check_linearizable(history, KeyValue())).fits
    assert [fit.assumption for fit in fits] == ["applied-twice"]


@pytest.mark.parametrize(
    ("words", "rows"),
    [("x=1 x:1 x:-$", [(2,)]), ("x=1 x=2 x:1$", []), ("x=1 x:- x:1", []), ("x=1 x:- x:9", [])],
)
def test_a_value_vanished_only_if_empty_keys_explain_all_and_old_reads_do_not(words: str, rows: list[object]) -> None:
    assert [fit.operations for fit in attempt(REGISTER, words).fits if fit.assumption == "values-vanished"] == rows


@pytest.mark.parametrize("words", ["x=1 x=2 x~1>3/no x:3@n2 x:2", "y=1 x=1@n2 x=2@n2 x:1$@n2"])
def test_a_node_may_have_skipped_a_write_that_a_cas_needed_or_that_it_passed_on(words: str) -> None:
    assert ("own-state", ("n2",)) in [(fit.assumption, fit.nodes) for fit in attempt(REGISTER, words).fits]


def rows_by_name(model_name: str, *operations: tuple[str, Value, Value, int, int]) -> dict[str, tuple[int, ...]]:
    """Return the fits of operations that are given as (f, value, result, call, return)."""
    history = History.of(
        replace(Operation(process, f, 0, value, call_ns, return_ns, "ok"), result=result)
        for process, (f, value, result, call_ns, return_ns) in enumerate(operations)
    )
    model = MODELS[model_name]()
    fits = try_assumptions(history, model, check_linearizable(history, model)).fits
    return {fit.assumption: fit.operations for fit in fits}


def test_a_lost_write_does_not_explain_its_own_answer() -> None:
    assert rows_by_name("register", ("write", 1, None, 1, 2), ("write", 2, previous_result(99), 3, 4)) == {}


def test_a_lost_increment_may_have_answered_with_its_sum() -> None:
    assert rows_by_name("kv", ("incr", 1, 1, 1, 2), ("incr", 5, 5, 3, 4))["never-applied"] == (0,)


def test_a_dequeue_that_found_nothing_is_an_old_read_and_no_lost_write() -> None:
    fits = rows_by_name("queue", ("enqueue", 1, None, 1, 2), ("dequeue", None, None, 3, 4), ("dequeue", None, 1, 5, 6))
    assert (fits["old-reads"], "never-applied" in fits) == ((1,), False)


def test_an_old_comparison_comes_before_its_own_write() -> None:
    fits = rows_by_name(REGISTER, ("cas", (None, 1), True, 1, 3), ("cas", (1, 2), True, 2, 4), ("read", None, 1, 5, 6))
    assert "old-comparisons" not in fits


def test_assumptions_that_were_not_tried_may_still_fit() -> None:
    result = attempt(REGISTER, "x=1 x=2! x:2@n2")
    assert result.names == ("failed-but-applied",)
    assert not result.not_tried
    assert {"wrong-node", "old-reads", "never-applied"} & {*result.undecided, *result.skipped} == {"wrong-node"}
