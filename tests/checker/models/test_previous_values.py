"""Writes, appends and deletes that answer with the value before them: all engines agree with a plain search."""

import random
from dataclasses import replace
from itertools import permutations
from typing import Any

import pytest

from capsize.checker.budget import Budget
from capsize.checker.explain.explanation import explained
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.automaton import register_automaton
from capsize.checker.linearizability.encoding import encode
from capsize.checker.linearizability.frontier import Frontier
from capsize.checker.linearizability.outcome import Legal
from capsize.checker.linearizability.wgl import decide_wgl
from capsize.checker.models import Inconsistent, KeyValue
from capsize.checker.sequential import check_sequential
from capsize.history.columns import History
from capsize.history.operation import Operation, freeze

MAP = KeyValue()


def one_by_one(*steps: tuple[str, Any, Any]) -> History:
    return History.of(
        Operation(at % 2, f, "x", value, 10 * at, 10 * at + 5, "ok", freeze(result))
        for at, (f, value, result) in enumerate(steps)
    )


@pytest.mark.parametrize(
    ("f", "value", "right", "wrong"),
    [
        ("put", "b", {"previous": "a"}, {"previous": None}),
        ("put", "b", {"found": True}, {"found": False}),
        ("append", "b", {"previous": "a"}, {"previous": "ab"}),
        ("append", "b", {"found": True}, {"found": False}),
        ("delete", None, {"previous": "a"}, {"previous": "c"}),
        ("delete", None, {"found": True}, {"found": False}),
    ],
)
def test_the_answer_of_a_change_is_checked(f: str, value: Any, right: Any, wrong: Any) -> None:
    assert check_linearizable(one_by_one(("put", "a", None), (f, value, right)), MAP).valid is True
    assert check_linearizable(one_by_one(("put", "a", None), (f, value, wrong)), MAP).valid is False
    assert check_linearizable(one_by_one((f, value, right)), MAP).valid is False


@pytest.mark.parametrize("result", [True, False, "OK", 17, {"found": 0}, {"previous": "c", "revision": 3}])
def test_other_results_only_confirm(result: Any) -> None:
    assert check_linearizable(one_by_one(("put", "a", result), ("delete", None, result)), MAP).valid is True


def sampled(seed: int, size: int, operations: list[str]) -> History:
    """Return overlapping operations of a correct map; in every second history, one answer is another one's."""
    rng, state, ops = random.Random(seed), None, list[Operation]()
    for at in range(size):
        f = rng.choice(operations)
        value = None if f in ("get", "delete") else rng.choice("abc") if seed % 3 else f"{at};"
        answers = [{"previous": state}, {"found": state is not None and f != "append"}, None]
        result = state if f == "get" else freeze(rng.choice(answers[:1] if f == "append" and state else answers))
        call, end = 10 * at + 40 - rng.randrange(35), 10 * at + 41 + rng.randrange(35)
        op = Operation(at, f, "x", value, call, end, "ok", result)
        if rng.random() < 0.15:
            op = replace(op, outcome="info", return_ns=None, result=None)
        if op.outcome == "ok" or rng.random() < 0.5:
            state = MAP.step(state, op)
        ops.append(op)
    if seed % 2 and (op := ops[at := rng.randrange(size)]).outcome == "ok":
        others = [other.result for other in ops if (other.f == "get") == (op.f == "get")]
        ops[at] = replace(op, result=rng.choice([*others, None if op.f == "get" else freeze({"found": True})]))
    return History.of(ops)


@pytest.mark.slow
@pytest.mark.parametrize("operations", [["get", "put", "delete", "delete"], ["get", "put", "delete", "append"]])
def test_the_fast_engines_agree_with_the_oracle(operations: list[str]) -> None:
    invalid = 0
    for seed in range(300):
        history = sampled(seed, 10, operations)
        legal = isinstance(decide_wgl(history, MAP, Budget()), Legal)
        verdict = check_linearizable(history, MAP)
        assert verdict.valid is legal, seed
        if "append" not in operations and (encoded := encode(history, None)) and len(encoded[0]):
            frontier = Frontier(register_automaton(encoded[0], history.table), Budget(), compiled=False)
            assert isinstance(frontier.search_exactly(), Legal) is legal, seed
            assert not legal or frontier.refute() is None, seed
        if not legal:
            invalid += 1
            assert explained(verdict, history, MAP).anomalies[0].details["proven_by"] == "wgl", seed
    assert invalid > 10


def is_sequential(ops: list[Operation]) -> bool:
    for order in permutations(ops):
        if all([op for op in order if op.process == p] == [op for op in ops if op.process == p] for p in (0, 1)):
            state: Any = None
            if not any(isinstance(state := MAP.step(state, op), Inconsistent) for op in order):
                return True
    return False


@pytest.mark.slow
def test_sequential_consistency_counts_these_answers() -> None:
    verdicts = set[bool]()
    for seed in range(1, 300, 2):
        answered = [op for op in sampled(seed, 5, ["get", "put", "delete"]) if op.outcome == "ok"]
        ops = [replace(op, process=at % 2, call_ns=at * 9, return_ns=at * 9 + 5) for at, op in enumerate(answered)]
        if len(ops) > 2:
            verdicts.add(valid := is_sequential(ops))
            assert check_sequential(History.of(ops)).valid is valid, seed
    assert verdicts == {True, False}
