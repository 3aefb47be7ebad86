"""Sequential consistency: the verdict of an oracle that tries every order, and a witness that is impossible alone."""

import random
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from mentions import mentions, mentions_only

from capsize.checker.budget import Budget
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import Inconsistent, KeyValue
from capsize.checker.sequential import check_sequential
from capsize.checker.sequential.accesses import Accesses, Steps
from capsize.checker.sequential.precedence import Precedence
from capsize.checker.sequential.search import find_dead_end
from capsize.cli import invoke
from capsize.errors import UsageError
from capsize.history.columns import History
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Operation


def has_order(operations: Sequence[Operation], initial: Any = None) -> bool:
    """Try every interleaving of the processes, with and without each unanswered operation."""
    model = KeyValue()

    def continues(left: list[Operation], state: dict[Any, Any]) -> bool:
        firsts = {op.process: op for op in reversed(left)}
        for op in firsts.values():
            rest = [other for other in left if other is not op]
            after = model.step(state.get(op.key, initial), op)
            if not isinstance(after, Inconsistent) and continues(rest, state | {op.key: after}):
                return True
            if op.outcome == "info" and continues(rest, state):
                return True
        return not left

    return continues([op for op in operations if op.outcome != "fail"], {})


def in_turn(*steps: tuple[int, str, str, Any]) -> History:
    """Return a history of (process, f, key, argument or answer), one after the other."""
    return History.of(
        Operation(
            process, f, key, None if f == "read" else item, 2 * at, 2 * at + 1, "ok", item if f == "read" else None
        )
        for at, (process, f, key, item) in enumerate(steps)
    )


def drawn(dice: random.Random, *, unique: bool) -> History:
    """Draw up to eight operations on two keys; reads return any value that some operation has."""
    processes, operations = [0, 1, 2], list[Operation]()
    plan = [
        (
            dice.choice("xy"),
            dice.choice(["read"] * 5 + ["write"] * 4 + ["cas", "cas", "delete"]),
            at + 1 if unique else dice.choice((1, 2)),
        )
        for at in range(dice.randrange(3, 9))
    ]
    for at, (key, f, new) in enumerate(plan):
        seen = dice.choice([None, *(value for other, word, value in plan if other == key and word in ("write", "cas"))])
        client, outcome = dice.randrange(3), dice.choice(["ok"] * 10 + ["info", "info", "fail"])
        value = {"write": new, "cas": (seen, new)}.get(f)
        result = {"read": seen, "cas": dice.random() < 0.7}.get(f) if outcome == "ok" else None
        end = None if outcome == "info" else 2 * at + dice.choice((1, 2))
        operations.append(Operation(processes[client], f, key, value, 2 * at, end, outcome, result))  # type: ignore[arg-type]
        processes[client] += 3 * (outcome == "info")
    return History.of(operations)


@pytest.mark.slow
@pytest.mark.parametrize("unique", [True, False])
def test_the_verdict_is_that_of_the_oracle_and_each_witness_is_impossible_alone(unique: bool) -> None:
    seen: set[Any] = set()
    for seed in range(200):
        dice = random.Random(f"sequential/{unique}/{seed}")
        history, initial = drawn(dice, unique=unique), dice.choice((None, None, None, 1))
        expected = has_order(history, initial)
        verdict = check_sequential(history, initial=initial)
        assert (verdict.valid is not False) == expected, list(history)
        for anomaly in verdict.anomalies:
            assert not has_order(anomaly.operations, initial), anomaly
            seen.add(anomaly.details.get("kind", anomaly.name))
        accesses, steps = Accesses.of(history, initial), Steps(10**6, 10**9)
        precedence = Precedence(accesses, steps)
        if precedence.saturate():  # each stage is right by itself, too
            assert not expected
        else:
            assert (find_dead_end(accesses, steps, precedence.before) is None) == expected
        seen.add(expected)
    assert seen >= {True, False, "cycle", "search", "dirty-read"}


def test_an_old_read_is_allowed_but_time_may_not_go_back() -> None:
    writes = (0, "write", "x", 1), (0, "write", "x", 2)
    old = in_turn(*writes, (1, "read", "x", 1), (1, "read", "x", 2))
    assert (check_linearizable(old, KeyValue()).valid, check_sequential(old).valid) == (False, True)
    (anomaly,) = check_sequential(in_turn(*writes, (1, "read", "x", 2), (1, "read", "x", 1))).anomalies
    assert anomaly.name == "not-sequential"
    assert any(mentions(line, "p1", "read 2", "key x", "#2", "read 1", "key x", "#3") for line in anomaly.because)


def test_keys_that_are_each_consistent_can_contradict_each_other() -> None:
    history = in_turn((0, "write", "x", 1), (1, "write", "y", 1), (0, "read", "y", None), (1, "read", "x", None))
    assert [check_sequential(part).valid is False for _, part in history.by_key()] == [False, False]
    (anomaly,) = check_sequential(history).anomalies
    assert (anomaly.name, anomaly.details["kind"]) == ("not-sequential", "cycle")
    assert mentions_only(anomaly.because[0], "#0", "#2", "#1", "#3", "#0")
    assert mentions(anomaly.because[2], "#2 → #1", "p0", "read nil", "key y", "#2", "initial value", "p1", "wrote 1")


def with_followers(count: int, values: int) -> list[Operation]:
    """Return the operations of clients whose reads lag behind one log of writes."""
    dice, states, applied = random.Random(count), [dict[str, int]()], [0] * 6
    operations: list[Operation] = []
    for at in range(count):
        client, key = dice.randrange(6), dice.choice("abcd")
        if dice.random() < 0.3:
            states.append(states[-1] | {key: at % values})
            applied[client] = len(states) - 1
            operations.append(Operation(client, "write", key, at % values, 2 * at, 2 * at + 1, "ok"))
        else:
            applied[client] = dice.randint(
                applied[client],
                (applied[client] + len(states)) // 2 if applied[client] + 1 < len(states) else applied[client],
            )
            operations.append(
                Operation(client, "read", key, None, 2 * at, 2 * at + 1, "ok", states[applied[client]].get(key))
            )
    return operations


@pytest.mark.parametrize("values", [10**6, 5])
def test_a_long_history_with_reads_from_followers_is_valid(values: int) -> None:
    history = History.of(with_followers(3000, values))
    assert (check_linearizable(history, KeyValue()).valid, check_sequential(history).valid) == (False, True)


def test_repeated_values_and_overlapping_writes_need_few_steps() -> None:
    dice, operations, free = random.Random(1), with_followers(1500, 5), [0] * 6
    for at, op in enumerate(operations):
        following = next((later for later in range(at + 1, 1500) if operations[later].process == op.process), 1500)
        call_ns, return_ns = dice.randint(free[op.process], 9 * at + 1), dice.randint(9 * at + 2, 9 * following)
        operations[at], free[op.process] = replace(op, call_ns=call_ns, return_ns=return_ns), return_ns + 1
    assert check_sequential(History.of(operations), budget=Budget(steps=300_000)).valid is True


def test_one_old_read_in_a_long_history_has_a_small_witness() -> None:
    operations = with_followers(3000, 10**6)
    read = next(op for op in reversed(operations) if op.f == "read")
    first = next(op for op in operations if op.f == "write" and op.key == read.key)
    wrong = replace(read, result=first.value)
    (anomaly,) = check_sequential(History.of(wrong if op is read else op for op in operations)).anomalies
    assert len(anomaly.operations) <= 12
    assert not has_order(anomaly.operations)


def test_a_small_budget_gives_unknown() -> None:
    history = History.of(with_followers(300, 10**6))
    verdict = check_sequential(history, budget=Budget(steps=50))
    assert verdict.valid == "unknown"
    assert "the budget of steps ran out" in verdict.to_json()["axes"]["safety"]["because"][0]


def test_clients_with_one_operation_each_prove_nothing() -> None:
    history = in_turn((0, "write", "x", 1), (1, "write", "x", 2), (2, "read", "x", 1))
    assert check_sequential(history).valid == "unknown"


def test_other_objects_are_refused() -> None:
    with pytest.raises(UsageError, match="checks registers"):
        check_sequential(in_turn((0, "enqueue", "q", 1)))


def test_the_command_takes_an_initial_value_and_writes_a_report(tmp_path: Path) -> None:
    path, page = tmp_path / "log.jsonl", tmp_path / "page.html"
    write_jsonl(in_turn((0, "write", "x", 1), (1, "read", "x", 0), (1, "read", "x", 1)), path)
    assert invoke(["check", str(path), "--level", "sequential", "--model", "register=0"]) == 0
    write_jsonl(in_turn((0, "write", "x", 1), (1, "read", "x", 1), (1, "read", "x", None)), path)
    assert invoke(["check", str(path), "--level", "sequential", "--report", str(page)]) == 1
    assert "not sequentially consistent" in page.read_text()
    assert invoke(["check", str(path), "--level", "sequential", "--model", "queue"]) == 254
