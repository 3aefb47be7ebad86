"""The history: pairing, closed intervals, columns, the split by key, and what is refused."""

import random
from dataclasses import replace
from itertools import combinations, pairwise
from pathlib import Path
from typing import Any

import numpy as np
import orjson
import pytest
from mentions import mentions

from capsize.errors import HistoryError
from capsize.history import load_history
from capsize.history.columns import History
from capsize.history.formats import read_history
from capsize.history.formats.jsonl import GrowingHistory
from capsize.history.operation import Operation, freeze
from capsize.history.value_table import ValueTable

HEADER = b'{"capsize":"history","version":1}\n'


def event(process: int | str, kind: str, f: str, time_ns: int, **more: Any) -> dict[str, Any]:
    return {"process": process, "type": kind, "f": f, "time_ns": time_ns, **more}


SMALL = [
    event(0, "invoke", "write", 0, key="x", value=1, node="n1"),
    event(1, "invoke", "cas", 3, key="x", value=[1, 2]),
    event("nemesis", "info", "kill", 4, value={"phase": "inject"}),
    event(0, "ok", "write", 5, key="x", meta={"term": 3}),
    event(1, "info", "cas", 9, key="x", error="timeout"),
    event(0, "invoke", "read", 10, key="y", final=True),
    event(0, "ok", "read", 12, key="y", result=None, meta={"term": 4}),
]


def written(folder: Path, events: list[dict[str, Any]], *, tail: bytes = b"") -> Path:
    path = folder / "history.jsonl"
    path.write_bytes(HEADER + b"".join(orjson.dumps(one) + b"\n" for one in events) + tail)
    return path


def test_an_invocation_and_its_completion_are_one_operation() -> None:
    first, second, third = History.from_events(SMALL)
    assert first == Operation(0, "write", "x", 1, 0, 5, "ok", None, 0, 2, "n1", None, {"term": 3})
    assert second == Operation(1, "cas", "x", (1, 2), 3, None, "info", None, 1, None, None, "timeout", {})
    assert third.meta == {"term": 4, "final": True}


def test_the_file_gives_the_same_history_as_its_events(tmp_path: Path) -> None:
    loaded = load_history(written(tmp_path, SMALL))
    assert list(loaded) == list(History.from_events(SMALL))
    assert [fault["f"] for fault in loaded.faults] == ["kill"]
    assert not loaded.truncated


def test_a_history_survives_the_way_through_its_operations() -> None:
    history = History.from_events(SMALL)
    assert list(History.of(list(history))) == list(history)


def test_events_of_one_nanosecond_are_concurrent_whatever_their_order() -> None:
    events = [
        event(0, "invoke", "write", 0, value=1),
        event(0, "ok", "write", 7),
        event(1, "invoke", "read", 7),
        event(1, "ok", "read", 8, result=None),
    ]
    first, second = History.from_events(events)
    assert first.ret is not None
    assert second.call < first.ret


def test_a_clock_that_runs_backwards_makes_concurrent_never_earlier() -> None:
    events = [
        event(0, "invoke", "write", 5, value=1),
        event(0, "ok", "write", 9),
        event(1, "invoke", "read", 8),
        event(1, "ok", "read", 10, result=1),
    ]
    first, second = History.from_events(events)
    assert first.ret is not None
    assert first.call < second.call < first.ret


def test_an_invocation_never_completed_is_info() -> None:
    history = History.from_events([event(0, "invoke", "write", 0, value=1)])
    assert history[0].outcome == "info"
    assert history.columns.ret.tolist() == [-1]


def test_operations_without_times_are_ordered_by_their_positions() -> None:
    read = Operation(1, "read", None, None, 0, 0, "ok", 5, call=3, ret=7)
    write = Operation(0, "write", None, 5, 0, 0, "ok", None, call=1, ret=2)
    assert [(op.f, op.call, op.ret) for op in History.of([read, write])] == [("write", 1, 2), ("read", 3, 7)]


def test_keys_stand_in_the_order_of_their_first_appearance_and_split_every_row_once() -> None:
    operations = [Operation(n, "write", f"k{(7 * n + 2) % 5}", n, 2 * n, 2 * n + 1, "ok") for n in range(50)]
    history = History.of(operations)
    assert history.keys() == ("k2", "k4", "k1", "k3", "k0")
    assert sorted(np.concatenate([rows for _, rows in history.split()]).tolist()) == list(range(50))
    assert [op.value for op in history.only("k4")] == [n for n in range(50) if (7 * n + 2) % 5 == 4]
    assert len(history.only("nowhere")) == 0


def test_parts_keep_the_numbers_of_the_whole() -> None:
    history = History.from_events(SMALL)
    assert history.only("y").columns.row.tolist() == [2]
    assert list(history[2:]) == [history[2]]
    assert history[2:][0].meta["final"] is True


def test_columns_cannot_be_written() -> None:
    columns = History.from_events(SMALL).columns
    with pytest.raises(ValueError, match="read-only"):
        columns.call[0] = 9


def test_true_and_one_are_different_values_and_one_point_zero_is_one() -> None:
    table = ValueTable()
    codes = [table.code(value) for value in (1, True, 1.0, (1, True), (1, 1), 0, False, None)]
    assert len(set(codes)) == 7
    assert codes[0] == codes[2]
    assert table[codes[1]] is True
    assert table.find((1, True)) == codes[3]
    assert table.pairs()[codes[3]].tolist() == [codes[0], codes[1]]


def test_an_object_is_coded_like_its_sorted_pairs() -> None:
    draw = random.Random(1)

    def value(depth: int) -> Any:
        names = draw.sample("abc", draw.randrange(4))
        if not depth:
            return draw.choice([None, True, 0, 1, 1.0, "a", "d"])
        fields = {name: value(draw.randrange(depth)) for name in names}
        return draw.choice([fields, fields, [[name, fields[name]] for name in sorted(names)]])

    direct, frozen = ValueTable(), ValueTable()
    for each in (value(3) for _ in range(500)):
        assert (direct.code(each), direct.inexact) == (frozen.code(freeze(each)), frozen.inexact), each
    assert [(type(each), each) for each in direct] == [(type(each), each) for each in frozen]
    assert direct.pairs().tolist() == frozen.pairs().tolist()


@pytest.mark.parametrize(
    ("line", "facts"),
    [
        (event(7, "ok", "read", 20), ("none open", "expected", "invocation")),
        (event(1, "invoke", "read", 20), ("after", "'info'", "new process id")),
        (event(0, "great", "read", 20), ("type", "'great'", "invoke", "ok", "fail", "info")),
        (event("p", "invoke", "read", 20), ("process", "'p'", "integer", "'nemesis'")),
        ({"process": 0, "type": "invoke", "time_ns": 3}, ("no 'f'",)),
        (event(0, "invoke", "read", "noon"), ("expected an integer",)),  # type: ignore[arg-type]
    ],
)
def test_what_is_no_history_is_refused_with_its_line(
    tmp_path: Path, line: dict[str, Any], facts: tuple[str, ...]
) -> None:
    path = written(tmp_path, [*SMALL, line])
    with pytest.raises(HistoryError) as caught:
        load_history(path)
    assert caught.value.where == f"{path}:9"
    assert mentions(str(caught.value), *facts)
    assert "\n" not in str(caught.value)


def test_an_answer_under_the_name_of_what_was_asked_is_refused(tmp_path: Path) -> None:
    path = written(tmp_path, [event(0, "invoke", "read", 1), event(0, "ok", "read", 2, value=3)])
    with pytest.raises(HistoryError, match=r":3: .*expected the answer as 'result'"):
        load_history(path)


def test_two_open_operations_of_one_process_are_refused(tmp_path: Path) -> None:
    path = written(tmp_path, [*SMALL, event(4, "invoke", "read", 20), event(4, "invoke", "write", 21, value=1)])
    with pytest.raises(HistoryError, match=r":10: process 4 invokes 'write' while its 'read' is open"):
        load_history(path)


def test_a_completion_of_another_operation_is_refused(tmp_path: Path) -> None:
    path = written(tmp_path, [*SMALL, event(4, "invoke", "read", 20), event(4, "ok", "write", 21)])
    with pytest.raises(HistoryError, match=r":10: process 4 completes 'write'; expected 'read'"):
        load_history(path)


def test_a_cut_last_line_is_an_error_only_when_strict(tmp_path: Path) -> None:
    path = written(tmp_path, SMALL, tail=b'{"process":4,"type":"inv')
    with pytest.raises(HistoryError, match=r":9: .*the last line is cut"):
        load_history(path)
    loaded = load_history(path, strict=False)
    assert loaded.truncated
    assert len(loaded) == 3


def test_a_cut_line_in_the_middle_is_always_an_error(tmp_path: Path) -> None:
    path = written(tmp_path, SMALL, tail=b'{"process":4,"type":"inv\n' + orjson.dumps(SMALL[0]) + b"\n")
    with pytest.raises(HistoryError, match=":9: no JSON"):
        load_history(path, strict=False)


def test_a_damaged_history_can_be_looked_at_and_says_what_is_missing(tmp_path: Path) -> None:
    after = [event(7, "ok", "read", 20), event("p", "invoke", "write", 21), event(9, "invoke", "read", 22)]
    again = [event(9, "invoke", "read", 23), event(9, "info", "read", 25)]
    path = written(tmp_path, SMALL, tail=b"{\n" + b"".join(orjson.dumps(line) + b"\n" for line in [*after, *again]))
    with pytest.raises(HistoryError):
        load_history(path, strict=False)
    problems: list[str] = []
    history = read_history(path, problems=problems)
    assert [op.f for op in history][3:] == ["read", "read"]
    assert history.gave_up == {1: 9, 4: 25}
    assert history.last_ns == 25
    where = [problem.split(" ")[0] for problem in problems]
    assert where == [f"{path.name}:{line}:" for line in (9, 10, 11, 13)]


@pytest.mark.parametrize("head", [b"", b"{}\n", b"hello\n", b'{"capsize":"history","version":99}\n'])
def test_a_file_without_the_header_is_refused(tmp_path: Path, head: bytes) -> None:
    path = tmp_path / "history.jsonl"
    path.write_bytes(head)
    with pytest.raises(HistoryError, match=r":1: .*(expected|newer than)"):
        load_history(path)


@pytest.mark.slow
def test_many_blocks_give_what_one_gives(tmp_path: Path) -> None:
    events: list[dict[str, Any]] = []
    for number in range(12_000):
        text = "x" * (number % 90)
        events.append(event(number % 7, "invoke", "write", 2 * number, key=number % 5, value=text, node="n1"))
        events.append(event(number % 7, "ok", "write", 2 * number + 1, key=number % 5, meta={"term": number}))
    path = written(tmp_path, events)
    assert path.stat().st_size > 2 << 20
    loaded = load_history(path)
    assert len(loaded) == 12_000
    assert loaded[11_999] == History.from_events(events)[11_999]


def test_transactions_read_in_bulk_have_the_same_values_as_single_ones() -> None:
    transactions: list[Any] = [
        [["append", 1, 2], ["r", "x", [1, "a", None]]], [], [["r", 1, None]], [["w", 1, True]], [["w", 1, 2.0]],
    ]  # fmt: skip

    for values in (transactions[:3], transactions, [*transactions, None], [*transactions, [1]]):
        bulk, single = ValueTable(), ValueTable()
        assert [bulk[code] for code in bulk.transactions(values)] == [single[single.code(value)] for value in values]


def test_true_is_told_from_a_one_that_stands_only_in_transactions() -> None:
    table = ValueTable()
    table.transactions([[["w", "x", 1]]])
    assert not table.mixes_truth
    table.transactions([[["r", "x", True]]])
    assert table.mixes_truth


@pytest.mark.slow
def test_the_joined_logs_of_several_clients_are_sorted_by_their_times(tmp_path: Path) -> None:
    draw = random.Random(3)
    for _ in range(100):
        events: list[dict[str, Any]] = []
        for process in range(draw.randrange(1, 5)):
            times = sorted(draw.sample(range(process, 1000, 5), 2 * draw.randrange(1 if process else 2, 5)))
            for call, (start, end) in enumerate(zip(times[::2], times[1::2], strict=True)):
                last = 2 * call + 2 == len(times)
                events.append(event(process, "invoke", "write", start, value=start, final=last))
                outcome = draw.choice(["ok", "fail", "info"]) if last else "ok"
                events.append(event(process, outcome, "write", end, meta={"term": end}, error=str(end)))
        joined = load_history(written(tmp_path, events))
        whole = History.from_events(sorted(events, key=lambda one: int(one["time_ns"])))
        assert list(joined) == list(whole)
        assert joined.gave_up == whole.gave_up
        times = [one["time_ns"] for one in events if one["type"] != "info"]
        assert joined.backwards == sum(later < time for time, later in pairwise(times))


def test_a_clock_that_is_set_back_between_clients_never_reverses_their_operations() -> None:
    for back in range(0, 60, 7):
        events: list[dict[str, Any]] = []
        for process in range(6):
            start = 100 + 10 * process - (back if process > 2 else 0)
            events += [event(process, "invoke", "write", start), event(process, "ok", "write", start + 5)]
        for first, later in combinations(sorted(History.from_events(events), key=lambda op: op.process), 2):
            assert later.ret is not None
            assert first.call < later.ret


def test_a_growing_history_equals_the_file_so_far_and_keeps_what_it_has_returned(tmp_path):
    whole = written(tmp_path, SMALL).read_bytes()
    path = tmp_path / "growing.jsonl"
    growing, read = GrowingHistory(path), []
    for size in (*range(whole.index(b"\n") + 1, len(whole), 37), len(whole)):
        path.write_bytes(whole[:size])
        history = growing.read()
        path.write_bytes(whole[: whole.rindex(b"\n", 0, size) + 1])
        read.append((history, load_history(path)))
    for history, expected in read:
        assert (history.faults, history.gave_up) == (expected.faults, expected.gave_up)
        assert [replace(op, error=None, meta={}) for op in history] == [
            replace(op, error=None, meta={}) for op in expected
        ]
    assert list(read[-1][0]) == list(read[-1][1])
