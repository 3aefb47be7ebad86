"""A history judged while it grows: the first answer that nothing explains is found, and nothing right is stopped."""

import random
from collections.abc import Iterable
from typing import Any

import pytest

from capsize.checker.budget import Budget
from capsize.checker.models import MODELS, MultiRegister, Register
from capsize.history.operation import Operation
from capsize.workloads import WORKLOADS
from tests.checker.eager_prefixes import EagerPrefixes
from tests.checker.random_containers import MODELS_OF, possible, random_history, well_formed

Event = dict[str, Any]


def asked(process: int, f: str, key: Any = None, value: Any = None, *, at: int) -> Event:
    return {"process": process, "type": "invoke", "f": f, "key": key, "value": value, "time_ns": at}


def told(process: int, f: str, key: Any = None, result: Any = None, *, at: int, kind: str = "ok") -> Event:
    return {"process": process, "type": kind, "f": f, "key": key, "result": result, "time_ns": at}


def events_of(operations: Iterable[Operation]) -> list[Event]:
    events: list[tuple[int, Event]] = []
    for op in operations:
        events.append((2 * op.call, asked(op.process, op.f, op.key, op.value, at=2 * op.call)))
        if op.ret is not None:
            answer = told(op.process, op.f, op.key, op.result, at=2 * op.ret + 1, kind=op.outcome)
            events.append((2 * op.ret + 1, answer | {"meta": dict(op.meta)}))
    return [event for _, event in sorted(events, key=lambda pair: pair[0])]


def test_the_first_answer_that_nothing_explains_is_named_among_many_keys() -> None:
    checker = EagerPrefixes(Register(), every=1_000)
    events: list[Event] = []
    for number in range(60):
        key, at = number % 3, 20 * number
        events += [asked(0, "write", key, number, at=at), told(0, "write", key, at=at + 5)]
        read = 3 if number == 30 else number
        events += [asked(1, "read", key, at=at + 6), told(1, "read", key, read, at=at + 9)]
    for event in events:
        assert checker.event(event) is None
    assert checker.check_now() is not None
    assert checker.event_at == told(1, "read", 0, 3, at=20 * 30 + 9)
    assert checker.row_at == 61
    assert checker.check_now() is checker.verdict is checker.event(events[0])


def test_an_open_write_may_have_taken_effect() -> None:
    checker = EagerPrefixes(Register(), every=1)
    events = [asked(0, "write", None, 1, at=1), asked(1, "read", at=2), told(1, "read", None, 1, at=3)]
    assert [checker.event(event) for event in events] == [None] * 3
    assert checker.event(told(0, "write", at=4, kind="fail")) is not None  # it never did


def test_a_model_that_cannot_be_split_by_key_is_watched_whole() -> None:
    assert not EagerPrefixes(MultiRegister()).by_key
    assert EagerPrefixes(Register()).by_key


def test_a_key_on_which_the_budget_ran_out_is_given_up_and_counted() -> None:
    checker = EagerPrefixes(MODELS["counter"](), budget=Budget(steps=3), every=1)
    for process in range(12):
        checker.event(asked(process, "incr", 1, 1 + process % 2, at=process))
    checker.event(asked(50, "read", 1, at=30))
    checker.event(told(50, "read", 1, 17, at=31))
    checker.event(asked(51, "read", 1, at=40))
    checker.event(told(51, "read", 1, 99, at=41))
    assert checker.verdict is None
    assert checker.undecided == 1


@pytest.mark.slow
@pytest.mark.parametrize("kind", MODELS_OF)
def test_no_prefix_of_a_right_history_is_called_wrong(kind: str) -> None:
    dice, right, wrong = random.Random(11), 0, 0
    for _ in range(300):
        history = random_history(kind, dice)
        if not well_formed(history):
            continue
        checker = EagerPrefixes(MODELS[MODELS_OF[kind]](), every=1)
        for event in events_of(history):
            checker.event(event)
        valid = possible(kind, history)
        assert (checker.check_now() is None) is valid, list(history)
        right, wrong = right + valid, wrong + (not valid)
    assert min(right, wrong) > 20


@pytest.mark.parametrize("name", [name for name, workload in WORKLOADS.items() if workload.model])
def test_every_workload_can_be_watched_key_by_key(name: str) -> None:
    by_model, *_ = WORKLOADS[name](7, 10).judges()
    assert EagerPrefixes(by_model).by_key


def test_what_is_remembered_has_a_bound_and_a_key_that_comes_back_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("capsize.checker.online.MAX_KEPT", 100)
    checker = EagerPrefixes(Register(), every=8)
    for number in range(400):
        key, at = number // 10, 20 * number
        assert checker.event(asked(0, "write", key, number, at=at)) is None
        assert checker.event(told(0, "write", key, at=at + 5)) is None
        assert sum(len(one.events) for one in checker._prefixes.values()) <= 101
    assert checker.undecided == 0
    for event in (asked(0, "read", 0, at=9_000), told(0, "read", 0, 9, at=9_001)):  # right, but who remembers?
        assert checker.event(event) is None
    assert checker.undecided == 1
    for event in (asked(0, "read", 39, at=9_002), told(0, "read", 39, 7, at=9_003)):
        checker.event(event)
    assert checker.check_now() is not None
    assert checker.event_at == told(0, "read", 39, 7, at=9_003)
