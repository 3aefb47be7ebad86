"""`check_linearizable`: which engine judges what, keys apart, budgets, and the shape of the verdict."""

import json
from typing import Any

import pytest

from capsize.checker.budget import Budget
from capsize.checker.linearizability import Linearizability, check_linearizable
from capsize.checker.linearizability.jit.compiled import Kernel
from capsize.checker.linearizability.kernels import frontier
from capsize.checker.models import CasRegister, Counter, KeyValue, Register
from capsize.history.columns import History
from capsize.history.operation import Operation, Value, freeze
from capsize.history.verdict import Axis
from tests.checker.eager_prefixes import EagerPrefixes
from tests.checker.scripts import history


def test_keys_are_judged_apart_and_the_illegal_one_is_named() -> None:
    good = [Operation(0, "write", "x", 1, 0, 10, "ok"), Operation(0, "read", "x", None, 20, 30, "ok", 1)]
    bad = [Operation(1, "write", "y", 1, 0, 10, "ok"), Operation(1, "read", "y", None, 20, 30, "ok", 2)]
    verdict = check_linearizable(History.of(good + bad), Register())
    assert verdict.valid is False
    assert [anomaly.key for anomaly in verdict.anomalies] == ["y"]
    assert verdict.figures["keys"] == 2


def test_an_empty_history_is_legal() -> None:
    assert check_linearizable(History.of([]), Register()).valid is True


def test_unique_values_are_judged_by_the_linear_engine_and_repeated_ones_by_the_frontier() -> None:
    unique = history("w:1 |--|\nr->1    |--|\n")
    repeated = history("w:1 |--|\nw:1    |--|\nr->1       |--|\n")
    assert check_linearizable(unique, CasRegister()).figures["engines"] == {"unique-values": 1}
    assert check_linearizable(repeated, CasRegister()).figures["engines"] == {"frontier": 1}


def test_a_short_history_that_no_order_explains_does_not_wait_for_a_compiler(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("capsize.checker.linearizability.jit.compiled.LOAD_AFTER_S", float("inf"))
    advance = frontier.ADVANCE
    monkeypatch.setattr(frontier, "ADVANCE", Kernel(advance.function, advance.helpers))
    asked = [("write", 1, None), ("cas", (1, 2), False), ("read", None, 1)]
    operations = [
        Operation(0, f, None, value, 2 * at, 2 * at + 1, "ok", told) for at, (f, value, told) in enumerate(asked)
    ]
    assert check_linearizable(History.of(operations), CasRegister()).valid is False
    assert not frontier.ADVANCE.is_compiled


def test_a_counter_in_a_map_leaves_its_other_keys_to_the_fast_engines() -> None:
    """Nobody read while six texts at a time were appended: the general engine would keep every order of them."""
    appends = [
        Operation(number % 6, "append", "t", f"{number};", 10 * number, 10 * number + 55, "ok") for number in range(24)
    ]
    whole = "".join(f"{number};" for number in range(24))
    read = Operation(7, "get", "t", None, 1000, 1001, "ok", whole)
    count = Operation(8, "incr", "n", 1, 0, 1, "ok", 1)
    verdict = check_linearizable(History.of([*appends, read, count]), KeyValue(), budget=Budget(steps=1000))
    assert verdict.valid is True, verdict.axes
    assert verdict.figures["engines"] == {"unique-values": 1, "general": 1}


@pytest.mark.parametrize("readings", [("",), ("ab", ""), ("", "ab")])
def test_an_empty_text_is_never_read_where_others_were_appended(readings: tuple[str, ...]) -> None:
    asked = [("append", "a", None), ("append", "b", None), *(("get", None, reading) for reading in readings)]
    operations = [
        Operation(0, f, None, value, 2 * at, 2 * at + 1, "ok", result) for at, (f, value, result) in enumerate(asked)
    ]
    assert check_linearizable(History.of(operations), KeyValue()).valid is False


def test_a_model_of_ones_own_that_extends_a_register_is_not_taken_for_one() -> None:
    class Forgetful(Register):
        def step(self, state: Any, op: Operation) -> Any:
            return state  # whatever is read is fine

    verdict = check_linearizable(history("r->7 |--|\n"), Forgetful())
    assert verdict.valid is True
    assert verdict.figures["engines"] == {"general": 1}


def test_equal_times_are_concurrent() -> None:
    one = Operation(0, "write", None, 1, 0, 10, "ok")
    two = Operation(1, "read", None, None, 10, 20, "ok", None)
    assert check_linearizable(History.of([one, two]), Register()).valid is True


@pytest.mark.slow
@pytest.mark.xdist_group("compiles the search")
def test_the_budget_running_out_is_unknown_and_says_where() -> None:
    lines = [f"w:{n % 3}     |----------|" for n in range(9)] + [f"r->{n % 3}     |----------|" for n in range(9)]
    verdict = check_linearizable(history("\n".join(lines)), Register(), budget=Budget(steps=3))
    assert verdict.valid == "unknown"
    told = verdict.figures["unknown"][0]
    assert told["open"] == 18
    assert told["hint"]
    assert verdict.axes


def test_a_verdict_is_json_throughout() -> None:
    verdict = Linearizability(Register()).check(history("w:1 |--|\nw:1    |--|\nr->2       |--|\n"), Budget())
    assert verdict.valid is False
    json.dumps([dict(anomaly.details) for anomaly in verdict.anomalies])
    json.dumps(dict(verdict.figures))


def test_the_initial_value_may_be_any() -> None:
    text = "append:b |--|\nget->ab    |--|\n"
    assert check_linearizable(history(text), KeyValue("a")).valid is True
    assert check_linearizable(history(text), KeyValue()).valid is False


def test_a_prefix_checker_stops_at_the_first_anomaly() -> None:
    checker = EagerPrefixes(Register(), every=4)
    events: list[dict[str, Any]] = []
    for number in range(40):
        asked = {"process": 0, "f": "write" if number % 2 == 0 else "read", "key": None}
        read = 99 if number == 21 else number - 1
        events.append({**asked, "type": "invoke", "time_ns": 20 * number, "value": number if number % 2 == 0 else None})
        answer = read if number % 2 else None
        events.append({**asked, "type": "ok", "time_ns": 20 * number + 10, "result": answer})
    heard = [number for number, event in enumerate(events) if checker.event(event) is not None]
    assert 43 <= heard[0] <= 60
    assert checker.verdict is not None
    assert checker.verdict.valid is False


def test_a_key_is_named_once_by_the_axis_and_not_again_by_the_anomaly() -> None:
    verdict = check_linearizable(history("w:1 |--|\nw:2      |--|\nr->1           |--|", key=7), Register())
    assert verdict.axes[Axis.SAFETY].because[0].startswith("key 7: ")
    assert not any(line.startswith("key 7") for line in verdict.anomalies[0].because)


def one_process(*asked: tuple[str, Any, Any], times: list[int]) -> History:
    """One process, one operation after the other, at the times given."""
    events: list[dict[str, Any]] = []
    for f, value, result in asked:
        events += [{"type": "invoke", "f": f, "value": value}, {"type": "ok", "f": f, "result": result}]
    return History.from_events([event | {"process": 0, "time_ns": at} for event, at in zip(events, times, strict=True)])


@pytest.mark.parametrize(
    ("times", "back"),
    [
        ([5_000_000_000, 5_000_000_001, 1_000_000_000, 1_100_000_000, 1_200_000_000, 1_300_000_000], 1),
        ([0, 0, 0, 0, 0, 0], 0),
        ([3, 3, 3, 3, 3, 4], 0),
        ([6, 5, 4, 3, 2, 1], 5),
    ],
)
def test_a_process_does_one_thing_after_the_other_whatever_the_clock_says(times: list[int], back: int) -> None:
    stale = one_process(("write", 1, None), ("write", 2, None), ("read", None, 1), times=times)
    fresh = one_process(("write", 1, None), ("write", 2, None), ("read", None, 2), times=times)
    assert check_linearizable(stale, Register()).valid is False
    verdict = check_linearizable(fresh, Register())
    assert verdict.valid is True
    assert verdict.figures.get("clock_ran_back", 0) == back


def test_an_operation_over_which_the_clock_was_set_back_is_judged_like_any_other() -> None:
    history = one_process(("incr", None, 2), times=[100, 8])
    assert check_linearizable(history, Counter()).valid is False


def test_lines_written_in_another_order_than_they_happened_accuse_nobody() -> None:
    events = [
        {"process": 0, "type": "invoke", "f": "write", "value": 1, "time_ns": 1},
        {"process": 1, "type": "invoke", "f": "read", "time_ns": 5},
        {"process": 0, "type": "ok", "f": "write", "time_ns": 9},
        {"process": 2, "type": "invoke", "f": "read", "time_ns": 8},
        {"process": 2, "type": "ok", "f": "read", "time_ns": 10},
        {"process": 1, "type": "ok", "f": "read", "time_ns": 11, "result": 1},
    ]
    assert check_linearizable(History.from_events(events), Register()).valid is True


@pytest.mark.parametrize("keys", [([1], [True]), (1, True), (0, False), ([0, "a"], [False, "a"])])
def test_keys_that_python_takes_for_one_are_judged_apart(keys: tuple[Value, Value]) -> None:
    one, two = map(freeze, keys)
    asked = [
        Operation(0, "append", one, (1,), 0, 1, "ok"),
        Operation(0, "append", two, (2,), 2, 3, "ok"),
        Operation(0, "get", one, None, 4, 5, "ok", (1,)),
    ]
    for key, valid in ((one, False), (two, False)):
        seen = (1,) if key is two else (2,)
        history = History.of([*asked, Operation(0, "get", key, None, 6, 7, "ok", seen)])
        assert check_linearizable(history, KeyValue()).valid is valid
    right = History.of([*asked, Operation(0, "get", two, None, 6, 7, "ok", (2,))])
    assert check_linearizable(right, KeyValue()).valid is True
