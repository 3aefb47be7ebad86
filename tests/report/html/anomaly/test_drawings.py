"""What is drawn of an anomaly: how far its operations can be ordered."""

import itertools
import json
import random
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from capsize.checker.explain.linearizations import partial_linearizations
from capsize.checker.models import MODELS
from capsize.checker.models.model import Inconsistent
from capsize.diagnosis.catalog import meaning_of
from capsize.history.operation import Operation, Outcome, Value
from capsize.history.verdict import Anomaly
from capsize.report.html.anomaly.drawings import Drawings, _draw_orders
from capsize.report.html.anomaly.witness import Bar
from capsize.report.html.anomaly.witness import place as place_bars
from capsize.trace.reader import events_between

MODEL = MODELS["cas-register"]()


def op(
    process: int, f: str, value: Value, result: Value, call: int, ret: int | None, outcome: Outcome = "ok"
) -> Operation:
    return Operation(process, f, "k", value, call, ret, outcome, result, call, ret, f"n{process}")


STALE = [op(1, "write", 1, None, 0, 1), op(2, "write", 2, None, 2, 3), op(3, "read", None, 1, 4, 5)]


# -- orders ------------------------------------------------------------------------------------------------------------


def orders(operations: Sequence[Operation], model: str = "cas-register") -> Drawings:
    """Return what is drawn of how far the operations of an anomaly can be ordered."""
    steps = [Bar(number, None, one) for number, one in enumerate(operations, 1)]
    place_bars(steps)
    made = Drawings()
    _draw_orders(made, Anomaly("x", (), tuple(operations)), steps, model)
    return made


def test_a_stale_read_cannot_follow() -> None:
    made = orders(STALE)
    assert made.start == "nil"
    assert [(point.position, point.text) for point in made.lines[made.longest].points] == [(0, "1"), (1, "2")]
    assert [(point.position, point.text) for point in made.lines[made.longest].refused] == [
        (2, "read 1 but the value was 2")
    ]
    assert made.line_of == (0, 0, -1)


def test_each_operation_has_the_longest_order_that_holds_it() -> None:
    # Two reads at once see the two orders of two writes at once: each fits, both do not.
    both = [
        op(1, "write", 1, None, 0, 3), op(2, "write", 2, None, 1, 4),
        op(3, "read", None, 1, 5, 7), op(4, "read", None, 2, 6, 8),
    ]  # fmt: skip
    made = orders(both)
    assert {made.lines[made.line_of[place]].points[-1].position for place in (2, 3)} == {2, 3}
    assert made.line_of[2] != made.line_of[3]


def test_operations_that_can_be_ordered_have_no_picture() -> None:
    assert not orders([STALE[0], STALE[1], op(3, "read", None, 2, 4, 5)]).lines


def test_a_compare_and_set_whose_old_value_is_not_shown_counts_as_a_write() -> None:
    made = orders([op(1, "cas", (7, 1), True, 0, 1), *STALE[1:]])
    assert made.as_writes == (0,)
    assert [point.position for point in made.lines[made.longest].points] == [0, 1]


def test_what_accumulates_is_not_drawn() -> None:
    assert not orders([op(1, "incr", 1, 5, 0, 1)], "kv").lines


def test_of_two_longest_orders_the_one_that_the_log_has_is_shown_first() -> None:
    told = [
        replace(one, meta={"term": 1, "log_index": index})
        for one, index in [
            (op(1, "write", 1, None, 0, 3), 13), (op(2, "write", 2, None, 1, 4), 15),
            (op(3, "read", None, 1, 5, 6), 13), (op(4, "read", None, 2, 7, 8), 18),
        ]
    ]  # fmt: skip
    found = partial_linearizations(told, MODEL)
    assert found is not None
    assert found.each[found.longest].places == (0, 1)  # nothing goes on after the stale read that must come next
    assert found.each[found.longest].refused[0][0] == 2


def test_no_contents_of_a_set_are_drawn_that_it_never_had() -> None:
    """The proof that 3 is missing leaves out the adds of 1 and 2, which the read rightly shows."""
    proof = [op(1, "add", 3, None, 0, 1), op(2, "read", None, (1, 2), 2, 3)]
    assert not orders(proof, "set").lines


@pytest.mark.parametrize("seed", range(60))
def test_every_order_is_one_that_the_model_and_time_allow(seed: int) -> None:
    rng = random.Random(seed)
    operations: list[Operation] = []
    for process in range(rng.randint(2, 6)):
        call = rng.randint(0, 8)
        ret = call + rng.randint(1, 6)
        value = rng.randint(0, 2)
        write = rng.random() < 0.5
        operations.append(
            op(process, "write" if write else "read", value if write else None, None if write else value,
               call * 10 + process, ret * 10 + process)
        )  # fmt: skip
    found = partial_linearizations(operations, MODEL)
    possible = any(_allowed(order, operations) for order in itertools.permutations(range(len(operations))))
    assert (found is None) == possible
    longest = 0
    for size in range(1, len(operations) + 1):
        for order in itertools.permutations(range(len(operations)), size):
            if _allowed(order, operations):
                longest = size
    if found is not None:
        assert len(found.each[found.longest].places) == longest
        for order in found.each:
            assert _allowed(order.places, operations)
            for place, _ in order.refused:
                assert not _allowed((*order.places, place), operations)


def _allowed(order: Sequence[int], operations: Sequence[Operation]) -> bool:
    state: Any = MODEL.init()
    for number, place in enumerate(order):
        missing = [other for k, other in enumerate(operations) if k not in order[: number + 1]]
        if any(other.ret is not None and other.ret < operations[place].call for other in missing):
            return False
        state = MODEL.step(state, operations[place])
        if isinstance(state, Inconsistent):
            return False
    return True


# -- traces ------------------------------------------------------------------------------------------------------------


def trace(folder: Path, node: str, events: Sequence[dict[str, Any]]) -> list[Path]:
    path = folder / node / "trace.jsonl"
    path.parent.mkdir(parents=True)
    lines = [json.dumps({"v": 1, "node": node, "inc": 1, "lc": n, **event}) for n, event in enumerate(events)]
    path.write_text("\n".join(lines) + "\n")
    return [path]


@pytest.mark.slow
def test_a_window_of_a_large_trace_is_found_exactly(tmp_path: Path) -> None:
    events = [{"mono": 1_000_000 + 7 * k, "ev": "commit", "pad": "x" * (k % 90)} for k in range(60_000)]
    files = {"n1": trace(tmp_path, "n1", events)}
    middle = 1_000_000 + 7 * 31_000
    for start, end in ((0, 1_000_000), (middle, middle + 140), (1_419_993, 9_999_999), (0, 5)):
        expected = [event["mono"] for event in events if start <= event["mono"] <= end]
        assert [event["mono"] for event in events_between(files, start, end)] == expected


def test_broken_lines_in_a_trace_are_stepped_over(tmp_path: Path) -> None:
    path = tmp_path / "trace.jsonl"
    good = json.dumps({"mono": 50, "ev": "commit"})
    path.write_bytes(b"{\n\xff\xfe\n" + good.encode() + b'\n{"mono": 51\n' + b'{"mono": 52, "ev": 7}\n')
    assert [event["mono"] for event in events_between({"n1": [path]}, 0, 100)] == [50]
    assert events_between({"n1": [tmp_path / "missing"]}, 0, 100) == []


# -- names -------------------------------------------------------------------------------------------------------------


def test_every_rule_and_every_name_of_the_checkers_has_a_meaning() -> None:
    from capsize.checker.invariants import INVARIANTS

    for rule in INVARIANTS.values():
        found = meaning_of(rule.name, {"invariant": rule.id})
        assert found.rule == rule.id
        assert found.source == rule.source
        assert found.sentence.endswith("."), rule.name
    assert meaning_of("no-such-name", {}).word == ""
