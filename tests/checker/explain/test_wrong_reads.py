"""The read that an explanation calls wrong, compared with every possible explanation of a small history.

An explanation is an order of all operations that respects their times. Changes did what they answered. A read is right,
or old: then it shows an earlier state. A read may be accused only if no explanation has it right.
"""

import random
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest
from mentions import mentions, mentions_only

from capsize.checker.explain.explanation import explained
from capsize.checker.explain.linearizations import partial_linearizations
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import MODELS, Inconsistent, Model
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.report.html.anomaly.drawings import _order_that_refuses  # pyright: ignore[reportPrivateUsage]
from tests.checker.random_histories import answer
from tests.checker.scripts import history

READS = ("read", "get", "contains")


def can_be_right(accused: Operation, operations: Sequence[Operation], model: Model[Any]) -> bool:
    """Return whether some explanation has `accused` right: all orders are tried."""
    waiting: list[tuple[int, tuple[Any, ...]]] = [(0, (model.init(),))]
    seen = set(waiting)
    answered = sum(1 << place for place, op in enumerate(operations) if op.ret is not None)
    while waiting:
        done, states = waiting.pop()
        if done & answered == answered:
            return True
        left = [place for place in range(len(operations)) if not done >> place & 1]
        first = min(1 << 60 if (ret := operations[place].ret) is None else ret for place in left)
        for place in left:
            op = operations[place]
            if op.call > first:
                continue
            if op.f in READS and op.process != accused.process:
                fits = any(not isinstance(model.step(state, op), Inconsistent) for state in states)
                following = (done | 1 << place, states) if fits else None
            else:
                state = model.step(states[-1], op)
                following = None if isinstance(state, Inconsistent) else (done | 1 << place, (*states, state))
            if following is not None and following not in seen:
                seen.add(following)
                waiting.append(following)
    return False


OLD = 100
"""Added to the process of a read that shows an earlier state."""


def with_old_reads(name: str, dice: random.Random, count: int, *, evidence: bool = False) -> list[Operation]:
    """Return operations that took effect one after another; some reads show an earlier state.

    With `evidence`, answers name their place in the log.
    """
    model = MODELS[name]()
    states: list[Any] = [model.init()]
    operations: list[Operation] = []
    last: int | None = None
    for number in range(count):
        at, node = 1_000 * number, f"n{dice.randrange(3) + 1}"
        call, ret = at - dice.randrange(2_500), at + dice.randrange(2_500)
        if dice.random() < 0.5:
            f, value = "get" if name == "kv" else "read", None
        elif name in ("register", "cas-register", "kv"):
            f = "put" if name == "kv" else "write"
            value = number if name != "register" else number % 3  # where values repeat, other patterns apply
            if last is not None and name != "register" and dice.random() < 0.4:
                f, value = "cas", (last, number)
            last = number
        elif name == "set":
            f, value = dice.choice([("add", number), ("add", number), ("remove", dice.randrange(count))])
        else:
            f, value = {"list": "append", "counter": "incr"}[name], number + 1 if name == "list" else 1
        op = Operation(number, f, None, value, call, ret, "ok", node=node)
        place = dice.randrange(len(states)) if f in READS and dice.random() < 0.4 else len(states) - 1
        played = answer(name, model, states[place], op)
        if played is None or played[1] is False:
            continue
        following, result = played
        if f not in READS:
            states.append(following)
        is_old, place = f in READS and place < len(states) - 1, place + (f not in READS)
        pending = f not in READS and dice.random() < 0.15
        operations.append(
            Operation(
                number + OLD * is_old, f, None, value, call, None if pending else ret, "info" if pending else "ok",
                None if pending else result, node=node,
                meta={"log_index": place, "term": 1, "served_by": node} if evidence and not pending else {},
            )
        )  # fmt: skip
    return operations


@pytest.mark.slow
@pytest.mark.parametrize("name", ["cas-register", "kv", "set", "list", "counter", "register"])
def test_a_read_is_called_wrong_only_if_it_is_wrong_in_every_explanation(name: str) -> None:
    model, accused = MODELS[name](), 0
    for number in range(100):
        dice = random.Random(f"accused/{name}/{number}")
        drawn = History.of(with_old_reads(name, dice, dice.randrange(4, 9)))
        verdict = check_linearizable(drawn, model)
        if verdict.valid is not False:
            continue
        (explanation,) = explained(verdict, drawn, model).anomalies
        wrong = explanation.details.get("wrong")
        op = next((op for op in drawn if wrong is not None and op.process == wrong["process"]), None)
        if op is not None and op.f in READS:
            accused += 1
            assert not can_be_right(op, list(drawn), model), (number, explanation.because)
    assert accused > 5


@pytest.mark.slow
@pytest.mark.parametrize("name", ["cas-register", "kv", "register"])
def test_places_in_the_log_never_accuse_a_read_of_the_current_value(name: str) -> None:
    model, accused = MODELS[name](), 0
    for number in range(120):
        dice = random.Random(f"places/{name}/{number}")
        drawn = History.of(with_old_reads(name, dice, dice.randrange(4, 12), evidence=True))
        verdict = check_linearizable(drawn, model)
        for explanation in explained(verdict, drawn, model).anomalies:
            wrong = explanation.details.get("wrong")
            if wrong is not None and wrong["f"] in READS:
                accused += 1
                assert wrong["process"] >= OLD, (number, explanation.because)
    assert accused > 20


OVERLAPPING = """
w:5 |------|
w:6   |---|
r->5          |--|
r->6               |--|
"""
LATER = "                       |--|"
EARLY = """
w:5 |-------------|
r->5  |--|
w:6          |---|
r->6                |--|
r->5                     |--|
"""


def test_a_value_that_only_a_failed_write_had_is_marked_where_it_was_read_with_the_error_of_the_write() -> None:
    ops = list(history("w:5 |--|\nr->5    |--|\nw:6         |--|\nr->6            |--|"))
    ops[2] = replace(ops[2], outcome="fail", error="the leader did not answer in time", node="n2")
    recorded, model = History.of(ops), MODELS["cas-register"]()
    (explanation,) = explained(check_linearizable(recorded, model), recorded, model).anomalies
    error = "the leader did not answer in time"
    assert mentions_only(explanation.because[0], "n2", "fail", "only attempt", "write 6", error, "p3", "6", "0.000 s")
    assert any(mentions(line, "unknown outcome", "info") for line in explanation.because)
    orders = partial_linearizations(explanation.operations, model)
    assert orders is not None
    assert [explanation.operations[place].process for place, _ in orders.each[orders.longest].refused] == [3]


@pytest.mark.parametrize(
    ("text", "wrong", "facts"),
    [
        (OVERLAPPING, None, ("p2", "read 5", "one of the two", "stale")),
        (f"{OVERLAPPING}c:5,7 {LATER}", 3, ("5 came later", "still there", "6", "p4")),
        (f"{OVERLAPPING}c:6,7 {LATER}", 2, ("6 came later", "still there", "5", "p4")),
        (OVERLAPPING.replace("w:6  ", "c:5,6"), 2, ("#1", "replaced 5", "6 came later")),
        (EARLY, 4, ("p1", "5", "before 6", "6 came later", "p1")),
    ],
)
def test_the_read_that_the_history_proves_wrong_is_named_and_marked(
    text: str, wrong: int | None, facts: tuple[str, ...]
) -> None:
    model = MODELS["cas-register"]()
    recorded = history(text)
    (explanation,) = explained(check_linearizable(recorded, model), recorded, model).anomalies
    assert explanation.details.get("wrong", {}).get("process") == wrong
    assert any(mentions(line, *facts) for line in explanation.because)
    orders = partial_linearizations(explanation.operations, model)
    assert orders is not None
    if wrong is not None:
        assert f"Client p{wrong} read" in explanation.because[0]
        marked = orders.each[_order_that_refuses(orders, explanation.operations, explanation)]
        assert [explanation.operations[place].process for place, _ in marked.refused] == [wrong]


@pytest.mark.parametrize(("later", "name", "wrong"), [("", "lost-increment", None), ("r->2 {}|--|", "stale-read", 2)])
def test_increments_that_a_later_answer_has_were_not_lost(later: str, name: str, wrong: int | None) -> None:
    model = MODELS["counter"]()
    recorded = history("incr:1 |--|\nincr:1      |--|\nr->1             |--|\n" + later.format(" " * 20))
    (explanation,) = explained(check_linearizable(recorded, model), recorded, model).anomalies
    assert (explanation.name, explanation.details.get("wrong", {}).get("process")) == (name, wrong)


def test_an_old_answer_does_not_make_the_next_increment_a_double_one() -> None:
    model = MODELS["counter"]()
    before = "incr:1 |--|\nincr:1      |--|\nr->1             |--|\n"
    recorded = history(f"{before}incr:1->3            |--|\nr->3                      |--|")
    (explanation,) = explained(check_linearizable(recorded, model), recorded, model).anomalies
    assert (explanation.name, explanation.details["wrong"]["process"]) == ("stale-read", 2)
