"""Counters are judged as every order of their operations says, and many timeouts do not make that slow."""

import random
from collections import Counter as Tally
from collections.abc import Sequence
from dataclasses import replace

import pytest

from capsize.checker.budget import Budget
from capsize.checker.explain.explanation import explained
from capsize.checker.linearizability import check_linearizable
from capsize.checker.linearizability.objects.counter import decide_counter
from capsize.checker.linearizability.objects.order import Answer, Contradiction
from capsize.checker.linearizability.outcome import Exhausted, Legal
from capsize.checker.models import Counter
from capsize.history.columns import History
from capsize.history.operation import Operation, Outcome

AMOUNTS = ((1,), (1, 2, 3), (5, 7), (-2, -1, 1, 2), (0, 1, 10))
UNIT_NS = 10**10


def is_possible(left: Sequence[Operation], number: int) -> bool:
    """Try every order of what happened or may have happened."""
    if all(op.ret is None for op in left):
        return True
    for place, op in enumerate(left):
        if any(other.ret is not None and other.ret < op.call for other in left):
            continue
        after = number if op.f == "read" else number + (-1 if op.f == "decr" else 1) * int(op.value or 0)  # type: ignore[arg-type]
        if op.outcome == "ok" and (op.f == "read" or op.result is not None) and (op.result or 0) != after:
            continue
        if is_possible([*left[:place], *left[place + 1 :]], after):
            return True
    return False


def random_counter(dice: random.Random, operations: int, threads: int, unknown: float, start: int = 0) -> History:
    """Return a history of a correct counter; a share `unknown` of the changes never returned."""
    amounts, answers = dice.choice(AMOUNTS), dice.choice((0.0, 0.0, 0.3))
    clock, drafts, process = [0] * threads, list[tuple[int, Operation]](), threads
    for _ in range(operations):
        thread = dice.randrange(threads)
        call = clock[thread] + dice.randint(1, 4 * UNIT_NS)  # so fine that no two events have the same time
        ret = clock[thread] = call + dice.randint(2, 8 * UNIT_NS)
        f = dice.choice(("add", "add", "decr", "read", "read") if min(amounts) < 0 else ("add", "incr", "read"))
        value = None if f == "read" else dice.choice(amounts)
        op, effect = Operation(thread, f, 0, value, call, ret, "ok", None), dice.randint(call + 1, ret - 1)
        if f != "read" and dice.random() < unknown:
            process += 1
            op = replace(op, process=process, return_ns=None, outcome="info")
            effect = dice.choice((effect, call + dice.randint(1, 60 * UNIT_NS), 1 << 60))
        drafts.append((effect, op))
    number, done = start, list[Operation]()
    for _, op in sorted(drafts, key=lambda draft: draft[0]):
        if op.f != "read":
            number += -int(op.value) if op.f == "decr" else int(op.value)  # type: ignore[arg-type]
        shows = op.outcome == "ok" and (op.f == "read" or dice.random() < answers)
        done.append(replace(op, result=number) if shows else op)
    return History.of(done)


def bent(history: History, dice: random.Random) -> History:
    """Return `history` with one or two wrong answers."""
    operations = list(history)
    for _ in range(dice.randint(1, 2)):
        place = dice.randrange(len(operations))
        if operations[place].result is not None:
            result = operations[place].result + dice.choice((-5, -2, -1, 1, 2, 7))  # type: ignore[operator]
            operations[place] = replace(operations[place], result=result)
    return History.of(operations)


def judged(history: History, start: int = 0, budget: Budget | None = None) -> Answer:
    return decide_counter(tuple(history), start, budget or Budget())


@pytest.mark.slow
@pytest.mark.parametrize("part", range(4))
def test_the_judge_agrees_with_every_order(part: int) -> None:
    seen = Tally[bool]()
    for number in range(250):
        dice = random.Random(f"{part}/{number}")
        start = dice.choice((0, 0, 4))
        history = random_counter(dice, dice.randint(2, 7), dice.randint(1, 4), dice.choice((0.1, 0.5, 0.8)), start)
        if dice.random() < 0.6:
            history = bent(history, dice)
        right = is_possible([op for op in history if op.outcome != "fail"], start)
        answer = judged(history, start)
        told = f"{part}/{number} starts at {start}" + "".join(f"\n  {op}" for op in history)
        assert isinstance(answer, Legal if right else Contradiction), told
        seen[right] += 1
    assert min(seen[True], seen[False]) > 30


def with_timeouts(timeouts: int, *reads: int) -> History:
    """Return 50 acknowledged additions of 2, additions of 1 to 4 that timed out, and reads, all one after the other."""
    asked: list[tuple[str, int, Outcome]] = [("add", 2, "ok")] * 50
    asked += [("add", n % 4 + 1, "info") for n in range(timeouts)]
    asked += [("read", 0, "ok")] * len(reads)
    answers = iter(reads)
    return History.of(
        Operation(number, f, 0, value or None, number * 10, None if outcome == "info" else number * 10 + 5, outcome,
                  next(answers) if f == "read" else None)
        for number, (f, value, outcome) in enumerate(asked)
    )  # fmt: skip


@pytest.mark.parametrize(
    ("reads", "valid"),
    [((100,), True), ((140, 141, 350), True), ((99,), False), ((351,), False), ((140, 139), False)],
)
def test_timed_out_additions_allow_every_sum_that_they_can_make_up(reads: tuple[int, ...], valid: bool) -> None:
    assert isinstance(judged(with_timeouts(100, *reads)), Legal if valid else Contradiction)


def test_the_cost_of_timeouts_grows_no_faster_than_the_history() -> None:
    short, long = (judged(with_timeouts(n, 140, 150, 170)) for n in (1_000, 10_000))
    assert isinstance(short, Legal)
    assert isinstance(long, Legal)
    assert long.steps <= 10 * short.steps


def test_a_history_that_is_too_hard_is_unknown() -> None:
    history = random_counter(random.Random(3), 400, 20, 0.2)
    assert isinstance(judged(history, budget=Budget(steps=300)), Exhausted)


@pytest.mark.slow
def test_a_lost_increment_is_explained_in_spite_of_timeouts() -> None:
    history = with_timeouts(100, 99)
    verdict = check_linearizable(history, Counter())
    assert verdict.figures["engines"] == {"counter": 1}
    assert [anomaly.name for anomaly in explained(verdict, history, Counter()).anomalies] == ["lost-increment"]


@pytest.mark.slow
def test_coarse_times_and_timeouts_have_a_small_budget() -> None:
    """Operations of one process that seem to overlap have a fixed order, which the general engine checks."""
    history = with_timeouts(100, 140, 141)
    coarse = History.of(
        replace(op, process=0 if op.outcome == "ok" else op.process, call_ns=op.call_ns // 100,
                return_ns=None if op.return_ns is None else op.return_ns // 100)
        for op in history
    )  # fmt: skip
    verdict = check_linearizable(coarse, Counter())
    assert verdict.valid in (True, "unknown")
    assert verdict.figures["steps"] < 200_000
