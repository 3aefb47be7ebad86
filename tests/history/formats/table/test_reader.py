"""Operations on one line each, as JSON or as a table: the same verdict as `history.jsonl`, or a refusal."""

import csv
import io
import json
import random
import re
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import pytest

from capsize.checker.linearizability import check_linearizable
from capsize.checker.models import MODELS, KeyValue
from capsize.cli import invoke
from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats import read_history, recognise
from capsize.history.formats.mapping.options import parse_chosen
from capsize.history.formats.mapping.vocabulary import DESCRIBING, FIELDS, FURTHER_NAMES, KEY_LIKE, PLACES, WORDS
from tests.checker.oracles import OBJECTS
from tests.checker.random_lines import bent, right_lines

Row = dict[str, Any]
VALUES: tuple[tuple[Any, ...], ...] = ((1, 2, 30), ("a", "b, c", 'say "d"'), ("007", "7a", "x\ny"), ("ä", "1.10", "ok"))

HEADER = "client,op,key,value,result,start,end\n"
VALID = f"""{HEADER}0,write,x,1,,10,20
1,read,x,,1,30,40
1,cas,x,"[1, 2]",true,50,60
0,read,x,,2,70,80
"""
STALE = VALID.replace(",2,70", ",1,70")


def drawn(dice: random.Random) -> list[Row]:
    """Draw up to eight operations of three clients on two keys, with the process that each has in history.jsonl."""
    values = dice.choice(VALUES)
    free, process, state = [0, 0, 0], [0, 1, 2], dict[str, Any]()
    times = iter(sorted(dice.sample(range(1000), 40)))
    rows: list[Row] = []
    for _ in range(dice.randrange(2, 9)):
        client = dice.randrange(3)
        start = max(next(times), free[client] + 1)
        end = free[client] = start + dice.choice((1, 40, 200))
        f, key = dice.choice(("get", "get", "put", "cas")), dice.choice("xy")
        held = state.get(key)
        value = {"get": None, "put": dice.choice(values), "cas": [held, dice.choice(values)]}[f]
        outcome = dice.choice(("ok", "ok", "ok", "ok", "fail", "info"))
        result = {"get": dice.choice((held, held, *values)), "put": None, "cas": dice.random() < 0.9}[f]
        if f != "get" and outcome == "ok":
            state[key] = value if f == "put" else value[1]  # type: ignore[index]
        rows.append({
            "client": client, "op": f, "key": key, "value": value, "result": result if outcome == "ok" else None,
            "start": start, "end": end, "outcome": outcome, "process": process[client],
        })  # fmt: skip
        process[client] += 3 * (outcome == "info")
    return rows


def as_events(rows: list[Row]) -> History:
    """Return the same history from the events that `history.jsonl` has."""
    events: list[tuple[int, bool, Row]] = []
    for row in rows:
        event = {"process": row["process"], "f": row["op"]}
        call = {"type": "invoke", "key": row["key"], "value": row["value"], "time_ns": row["start"]}
        events.append((row["start"], False, event | call))
        answer = {"type": row["outcome"], "result": row["result"], "time_ns": row["end"]}
        events.append((row["end"], True, event | answer))
    return History.from_events(event for _, _, event in sorted(events, key=lambda entry: entry[:2]))


def as_cell(item: Any) -> str:
    return "" if item is None else json.dumps(item) if isinstance(item, list | bool) else str(item)


def table(rows: list[Row], separator: str) -> str:
    text = io.StringIO()
    writer = csv.writer(text, delimiter=separator)
    writer.writerow(rows[0])
    writer.writerows(map(as_cell, row.values()) for row in rows)
    return text.getvalue()


SHAPES: dict[str, Callable[[list[Row]], str]] = {
    "lines": lambda rows: "".join(json.dumps(row) + "\n" for row in rows),
    "array": lambda rows: json.dumps(rows, indent=1),
    "comma": lambda rows: table(rows, ","),
    "semicolon": lambda rows: table(rows, ";"),
    "tab": lambda rows: table(rows, "\t"),
}


@pytest.mark.parametrize("shape", SHAPES)
@pytest.mark.slow
def test_a_history_gets_the_verdict_that_it_has_as_events(shape: str, tmp_path: Path) -> None:
    path, seen = tmp_path / "history", set[object]()
    for seed in range(40):
        dice = random.Random(f"operations/{seed}")
        rows = drawn(dice)
        expected = check_linearizable(as_events(rows), KeyValue()).valid
        seen.add(expected)
        shuffled = [{name: item for name, item in row.items() if name != "process"} for row in rows]
        dice.shuffle(shuffled)
        path.write_text(SHAPES[shape](shuffled), newline="")
        assert recognise(path) == "operations"
        assert check_linearizable(read_history(path), KeyValue()).valid == expected, path.read_text()
    assert seen == {True, False}


def as_rows(lines: Sequence[Row]) -> list[Row]:
    """Return the operations of the events of `history.jsonl`."""
    rows: list[Row] = []
    waiting: dict[int, Row] = {}
    for line in lines:
        if line["type"] == "invoke":
            asked = {"client": line["process"], "op": line["f"], "key": line.get("key"), "value": line.get("value")}
            rows.append(asked | {"result": None, "start": line["time_ns"], "end": None, "outcome": "info"})
            waiting[line["process"]] = rows[-1]
        else:
            answer = {"result": line.get("result"), "end": line["time_ns"], "outcome": line["type"]}
            waiting.pop(line["process"]).update(answer)
    return rows


@pytest.mark.slow
@pytest.mark.parametrize("name", OBJECTS)
def test_every_kind_of_object_gets_the_verdict_that_it_has_as_events(name: str, tmp_path: Path) -> None:
    for seed in range(25):
        dice = random.Random(f"{name}/{seed}")
        drawn = right_lines(name, dice, count=dice.randrange(1, 9))
        changed = bent(drawn, dice) if dice.random() < 0.7 else drawn
        lines = [{**line, "time_ns": time} for time, line in enumerate(changed, 10)]
        (tmp_path / "history").write_text(SHAPES["lines"](as_rows(lines)))
        read = check_linearizable(read_history(tmp_path / "history", "operations"), MODELS[name]())
        assert read.valid == check_linearizable(History.from_events(lines), MODELS[name]()).valid, lines


def verdict(tmp_path: Path, text: str) -> int:
    """Return the exit code of `capsize check`: 0 valid, 1 invalid, 2 unknown, 255 refused."""
    path = tmp_path / "history"
    path.write_text(text)
    return invoke(["check", str(path)])


def as_json(text: str) -> str:
    """Return a table as JSON lines; empty cells are left out."""
    lines: list[str] = []
    for row in csv.DictReader(io.StringIO(text)):
        cells = {name: cell if name in ("op", "key") else json.loads(cell) for name, cell in row.items() if cell}
        lines.append(json.dumps(cells))
    return "\n".join(lines)


def as_tabs(text: str) -> str:
    return text.replace(",", "\t").replace("1\t 2", "1, 2")


@pytest.mark.parametrize("shape", [str, as_json, as_tabs])
def test_each_shape_has_a_valid_an_invalid_and_an_unknown_history(
    shape: Callable[[str], str], tmp_path: Path
) -> None:  # fmt: skip
    assert verdict(tmp_path, shape(VALID)) == 0
    assert verdict(tmp_path, shape(STALE)) == 1
    assert verdict(tmp_path, shape(HEADER + "0,write,x,1,,10,20\n")) == 2


PORCUPINE = """[
{"ClientId":0,"Input":{"Op":"put","Key":"x","Value":"a"},"Call":1,"Output":{"Value":""},"Return":5},
{"ClientId":1,"Input":{"Op":"get","Key":"y","Value":""},"Call":6,"Output":{"Value":""},"Return":9},
{"ClientId":1,"Input":{"Op":"get","Key":"x","Value":""},"Call":10,"Output":{"Value":"a"},"Return":12}]"""


def test_operations_of_porcupine_are_read_and_an_empty_string_means_absent(tmp_path: Path) -> None:
    assert verdict(tmp_path, PORCUPINE) == 0
    assert verdict(tmp_path, PORCUPINE.replace('"Value":"a"},"Return":12', '"Value":""},"Return":12')) == 1


@pytest.mark.parametrize(
    ("text", "values"),
    [
        (f"{HEADER}0,write,x,007,,1,2\n0,read,x,,007,3,4\n", ["007", "007"]),
        (f"{HEADER}0,write,x,7,,1,2\n0,read,x,,a7,3,4\n", ["7", "a7"]),
        (f"{HEADER}0,write,x,7.0,,1,2\n0,read,x,,7,3,4\n", [7, 7]),
        (f'{HEADER}0,write,x,="007",,1,2\n0,read,x,,="007",3,4\n', ["007", "007"]),
        (f"{HEADER}0,append,x,1,,1,2\n0,get,x,,12,3,4\n", ["1", "12"]),
        (f"{HEADER}0,write,x,1,OK,1,2\n0,read,x,,None,3,4\n", [1, None]),
        (f"{HEADER}0,add,x,1,,1,2\n0,read,x,,\"['1', '07']\",3,4\n", ["1", ("1", "07")]),
        ("op;value;result;start;end\nwrite;1,5;;0,25;0,5\nread;;1,5;1,25;1,5\n", [1.5, 1.5]),
        (",op,value,start,end\n7,write,5,1,2\n4,read,5,3,4\n", [5, 5]),
        ("op,value,start,end\nWRITE,5,1,2\nREAD,5,3,4\n", [5, 5]),
        (f"{HEADER}0,write,x,5,,1,2\n0,read,x,,not found,3,4\n", [5, None]),
        (f"{HEADER}0,write,x,missing,,1,2\n0,read,x,,missing,3,4\n", ["missing", "missing"]),
        ("op,value,result,t_start,end_time_ms,latency_ms\nwrite,5,,1,2,1\nread,,5,3,5,2\n", [5, 5]),
        ('{"op":"write","value":5,"start":1,"end":2}\n{"op":"read","result":"5","start":3,"end":4}', [5, 5]),
        ('{"op":"write","value":"05","start":1,"end":2}\n{"op":"read","result":"05","start":3,"end":4}', ["05", "05"]),
    ],
)
def test_a_column_decides_whether_its_values_are_numbers(text: str, values: list[Any], tmp_path: Path) -> None:
    (tmp_path / "history").write_text(text)
    write, read = read_history(tmp_path / "history")
    assert [write.value, read.result] == values
    assert [type(write.value), type(read.result)] == list(map(type, values))


TIMES = [
    ("1703186625123", "1703186625124", "1703186625126"),
    ("0.5", "0.75", "1.25"),
    ("1703186625.123456", "1703186625.2", "1703186626"),
    ("1.7031866251234568e+18", "1703186625223456789", "1.7031866253234568e+18"),
    ("2026-12-21T10:00:00.000000001Z", "2026-12-21T10:00:00.000000002Z", "2026-12-21T11:00:00.000000003+01:00"),
    ("2026-12-21 10:00:00,5", "2026-12-21 10:00:00,75", "2026-12-21 10:00:01"),
]


@pytest.mark.parametrize("times", TIMES)
def test_times_of_any_form_order_the_operations(times: tuple[str, str, str], tmp_path: Path) -> None:
    first, second, third = times
    rows = f"{HEADER}1;read;x;;1;{third};{third}\n0;write;x;1;;{first};{second}\n".replace(",", ";", 6)
    (tmp_path / "history").write_text(rows)
    assert [(op.f, op.call, op.ret) for op in read_history(tmp_path / "history")] == [("write", 0, 1), ("read", 2, 3)]


@pytest.mark.slow
@pytest.mark.parametrize("outcome", ["info", "timeout", "error", "False", "unknown", ""])
def test_a_write_with_an_unknown_outcome_may_take_effect_later(outcome: str, tmp_path: Path) -> None:
    rows = "client,op,value,result,start,end,outcome\n0,write,1,,1,2,ok\n0,write,2,,3,4,{}\n"
    rows += "1,read,,1,5,6,ok\n0,read,,2,7,8,ok\n"
    assert verdict(tmp_path, rows.format(outcome)) == 0
    assert verdict(tmp_path, rows.format("fail")) == 1
    without = "".join(line.rpartition(",")[0] + "\n" for line in rows.splitlines())
    assert verdict(tmp_path, without) == 1
    assert verdict(tmp_path, without.replace("2,,3,4", "2,,3,")) == 0  # no end
    assert verdict(tmp_path, without.replace("2,,3,4", "2,timeout,3,4")) == 0


def test_a_lock_that_was_refused_has_one_holder(tmp_path: Path) -> None:
    rows = f"{HEADER}0,acquire,x,,true,1,2\n1,acquire,x,,false,3,4\n0,release,x,,true,5,6\n"
    assert verdict(tmp_path, rows) == 0
    assert verdict(tmp_path, rows.replace("false", "true")) == 1
    with_outcomes = "".join(
        f"{line},{'ok' if number else 'outcome'}\n" for number, line in enumerate(rows.splitlines())
    )
    assert verdict(tmp_path, with_outcomes) == 0


def test_a_column_of_empty_errors_changes_nothing(tmp_path: Path) -> None:
    rows = "op,value,start,end,error\nwrite,5,1,2,<nil>\nread,5,3,4,<nil>\n"
    assert verdict(tmp_path, rows) == 0
    assert verdict(tmp_path, rows.replace("3,4,<nil>", "3,4,deadline exceeded")) == 2


@pytest.mark.parametrize("times", ["invoke,response", "call_time,response_time"])
def test_a_response_after_a_call_is_its_end_also_beside_a_result(times: str, tmp_path: Path) -> None:
    (tmp_path / "history").write_text(f"client,op,value,result,{times}\n0,write,1,,1,2\n1,read,,1,3,4\n")
    assert [(op.call, op.ret, op.result) for op in read_history(tmp_path / "history")] == [(0, 1, None), (2, 3, 1)]


def test_a_client_with_overlapping_operations_is_a_pool(tmp_path: Path) -> None:
    rows = f"{HEADER}a,write,x,1,,1,10\na,write,x,2,,2,9\na,read,x,,1,11,12\nb,read,x,,1,13,14\nb,read,x,,1,15,16\n"
    (tmp_path / "history").write_text(rows)
    processes = [op.process for op in read_history(tmp_path / "history")]
    assert len(set(processes[:3])) == 3
    assert processes[3] == processes[4]
    assert verdict(tmp_path, rows) == 0


def test_operations_within_one_tick_of_a_clock_have_no_order(tmp_path: Path) -> None:
    """A sorted table has them in any order."""
    assert verdict(tmp_path, f"{HEADER}0,read,x,,1,5,5\n0,write,x,1,,5,5\n0,read,x,,1,6,7\n") == 0


REFUSED = {
    "unknown column 'account'": "client,op,account,value,result,start,end\n0,write,x,1,,1,2\n1,read,y,,1,3,4\n",
    "'client' and 'process' both mean the client": "client,process,op,value,start,end\n0,1,write,1,1,2\n",
    "'start' names no unit; add --field start=start:<s|ms|us|ns>": "op,value,start,latency\nwrite,1,1,2\n",
    "duration '2' has no unit": "op,value,start_ms,latency\nwrite,1,1,2\n",
    "no read has an answer": "client,op,key,value,got,start,end\n0,write,x,1,,1,2\n1,read,x,,1,3,4\n",
    "read has a value but no result": f"{HEADER}0,write,x,1,,1,2\n1,read,x,5,,3,4\n",
    "unknown outcome 'maybe'; add --word maybe=<ok|": "op,value,start,end,outcome\nwrite,1,1,2,maybe\n",
    "write answered 'ERR 7': did it happen": f"{HEADER}0,write,x,2,ERR 7,3,4\n1,read,x,,1,5,6\n",
    "get has the value 'x' and the answer '1'": "op,arg,result,start,end\nput,x 1,,1,2\nget,x,1,3,4\n",
    "times from 1.0 to inf": f"{HEADER}0,write,x,1,,1.0,1e999\n",
    "cas None; expected": f"{HEADER}0,cas,x,,true,1,2\n",
    "cas answered None; expected true or false": f'{HEADER}0,cas,x,"[1, 2]",,1,2\n',
    "007 and 7: one value or two": f"{HEADER}0,write,x,007,,1,2\n1,read,x,,7,3,4\n",
    "thousands or decimals": f'{HEADER}0,write,x,1,,"999","1,001"\n',
    "1.70319E+18, shortened by a spreadsheet": f"{HEADER}0,write,x,1,,1.70319E+18,1.70319E+18\n",
    "1.23457E+11, shortened by a spreadsheet": f"{HEADER}0,write,x,1.23457E+11,,1,2\n",
    "time '03:45.1'; expected an integer": f"{HEADER}0,write,x,1,,03:45.1,03:45.2\n",
    "ends at 2, before its start at 5": f"{HEADER}0,write,x,1,,5,2\n",
    "write without an argument": "op,data,result,start,end\nwrite,5,,1,2\nread,5,5,3,4\n",
    "ends at 2, before its start at 1": "op,value,start_ms,end_ns\nwrite,1,1,2\n",
    "expected one unit for both": f"{HEADER}0,write,x,1,,1703186625123,1703186625123456789\n",
    "all operations have the same time": f"{HEADER}0,write,x,1,,5,5\n1,read,x,,1,5,5\n",
    "time '2026-01-01 00:00'": f"{HEADER}0,write,x,1,,2026-01-01T00:00Z,2026-01-01 00:00\n",
    "expected the holder of the lock as 'client'": f"{HEADER}0,acquire,x,,,1,5\n0,acquire,x,,,3,4\n",
    "4 cells; expected 7, as in the header": f"{HEADER}0,write,x,1\n",
    "unexpected end of data": f'{HEADER}0,write,x,"1,,1,2\n',
    "operation 0; expected a word": '{"ClientId":0,"Input":{"Op":0,"Key":"x"},"Call":1,"Output":{},"Return":5}',
}


@pytest.mark.parametrize("problem", REFUSED)
def test_what_is_unclear_is_refused_with_its_line(problem: str, tmp_path: Path) -> None:
    path = tmp_path / "history"
    path.write_text(REFUSED[problem])
    with pytest.raises(HistoryError) as error:
        read_history(path)
    assert problem in error.value.problem
    assert error.value.where.removeprefix(f"{path}:") in "123"


def test_a_large_table_is_read_like_a_small_one(tmp_path: Path) -> None:
    """More rows are read in bulk; a value that is nested too deep is refused with its line all the same."""
    rows = [{"client": n % 3, "op": "write", "value": n, "start": 2 * n, "end": 2 * n + 1} for n in range(3000)]
    path = tmp_path / "history"
    path.write_text("\n".join(map(json.dumps, rows)))
    assert [(op.process, op.value, op.call) for op in read_history(path)] == [(n % 3, n, 2 * n) for n in range(3000)]
    deep: Any = 1
    for _ in range(70):
        deep = [deep]
    rows[2000]["value"] = deep
    path.write_text("[\n\n" + ",\n".join(map(json.dumps, rows)) + "]")
    with pytest.raises(HistoryError, match=":2003: an array nested deeper"):
        read_history(path)


def test_the_manual_has_the_names_and_words_that_are_understood() -> None:
    page = (Path(__file__).parents[4] / "docs" / "reference" / "log-format.md").read_text()
    for title, known in (("### Fields", FIELDS), ("### Words", WORDS)):
        section = " ".join(page.partition(title)[2].partition("\n#")[0].split())
        items = re.findall(r"- \*\*`(.*?)`\*\* \((.*?)\):", section)
        assert {part: () if names == "no name" else tuple(names.split(", ")) for part, names in items} == known
    further = " ".join(page.partition("### Further names")[2].partition("### Words")[0].split())
    assert all(f"**`{part}`** ({', '.join(names)})" in further for part, names in FURTHER_NAMES.items())
    assert all(", ".join(words) in further for words in (DESCRIBING, PLACES, sorted(KEY_LIKE)[:-1]))


@pytest.mark.parametrize(
    ("encoding", "first", "second"), [("gbk", "王五", "张三"), ("cp949", "김철", "박영"), ("cp932", "田中", "表一")]
)
def test_values_in_an_old_encoding_get_no_verdict(encoding, first, second, tmp_path, capsys):
    text = "{:process 0, :type :%s, :f :%s, :value %s}\n"
    events = [("write", f'"{first}"'), ("write", f'"{second}"'), ("read", f'"{first}"')]
    edn = "".join(
        text % ("invoke", f, "nil" if f == "read" else value) + text % ("ok", f, value) for f, value in events
    )
    rows = f"{HEADER}0,write,x,{first},,1,2\n0,write,x,{second},,3,4\n0,read,x,,{first},5,6\n"
    for log in (edn, rows):
        (tmp_path / "history").write_bytes(log.encode(encoding))
        assert invoke(["check", str(tmp_path / "history")]) == 255
        assert "UTF-8" in capsys.readouterr().err


def test_whole_times_with_a_point_have_the_unit_of_whole_times(tmp_path: Path) -> None:
    read: list[tuple[list[int], str]] = []
    for point in ("", ".0"):
        (tmp_path / "history").write_text(
            f"{HEADER}0,write,x,1,,10{point},20{point}\n1,read,x,,1,30{point},40{point}\n"
        )
        history = read_history(tmp_path / "history")
        read.append(([op.call_ns for op in history], history.assumed_unit))
    assert read[0] == read[1] == ([10_000_000, 30_000_000], "ms")


def test_fields_that_differ_only_in_letter_case_are_refused(tmp_path: Path) -> None:
    event = '{"process":0,"type":"%s","f":"write","value":1,"Value":2}\n'
    assert verdict(tmp_path, event % "invoke" + event % "ok") == 254
    assert verdict(tmp_path, '{"client":0,"op":"write","value":1,"Value":2,"start":1,"end":2}') == 255


def test_a_duration_replaces_the_start_or_the_end(tmp_path: Path) -> None:
    spans: list[list[tuple[int, int | None]]] = []
    for head, rows in (
        ("start_ms,end_ms", ("10,25", "30,40")), ("start_ms,took", ("10,15ms", "30,0.01 s")),
        ("end_ms,latency_us", ("25,15000", "40,10000")),
    ):  # fmt: skip
        (tmp_path / "history").write_text(f"op,value,{head}\nwrite,1,{rows[0]}\nread,1,{rows[1]}\n")
        spans.append([(op.call_ns, op.return_ns) for op in read_history(tmp_path / "history")])
    assert spans == [[(10_000_000, 25_000_000), (30_000_000, 40_000_000)]] * 3


def test_an_option_for_the_outcome_settles_a_column_called_type(tmp_path: Path) -> None:
    (tmp_path / "log.csv").write_text("type,op,value,status,start,end\nrequest,write,1,timeout,1,2\n")
    history = read_history(tmp_path / "log.csv", chosen=parse_chosen(["outcome=status"]))
    assert [op.outcome for op in history] == ["info"]
