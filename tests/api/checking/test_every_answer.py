"""Logs as other programs write them, each sound and with an anomaly: both get their verdict, and no answer is lost."""

import json
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from capsize.cli import invoke

Record = dict[str, Any]
Capture = pytest.CaptureFixture[str]


def table(header: str, *rows: str) -> str:
    return f"{header},start,end\n" + "".join(f"{row},{10 * at + 10},{10 * at + 15}\n" for at, row in enumerate(rows))


def rows(*records: Record) -> str:
    return "".join(
        json.dumps(each | {"call": 10 * at, "return": 10 * at + 5}) + "\n" for at, each in enumerate(records)
    )


def events(*operations: tuple[str, Any, Record], own: bool = False) -> str:
    """Return two events for each (f, argument, fields of the answer); `own`: as in history.jsonl."""
    records: list[Record] = []
    for process, (f, value, answer) in enumerate(operations):
        call = {"process": process, "type": "invoke", "f": f, "value": value}
        records += [call, call | {"type": "ok"} | answer]
    return "".join(json.dumps(each | ({"time_ns": at} if own else {})) + "\n" for at, each in enumerate(records))


def edn(*operations: tuple[str, Any, Record]) -> str:
    def text(name: str, item: Any) -> str:
        return f":{item}" if name in ("type", "f", "error") else json.dumps(item).replace("null", "nil")

    records = map(json.loads, events(*operations).splitlines())
    return "".join("{" + ", ".join(f":{k} {text(k, v)}" for k, v in each.items()) + "}\n" for each in records)


def put(value: Any, **more: Any) -> Record:
    return {"op": "put", "key": "x", "value": value, **more}


def get(result: Any, **more: Any) -> Record:
    return {"op": "get", "key": "x", "result": result, **more}


def delete(**more: Any) -> Record:
    return {"op": "delete", "key": "x", **more}


def porcupine(*steps: tuple[str, Any, Record]) -> str:
    return rows(*({"Input": {"Op": f, "Key": "x", "Value": value}, "Output": answer} for f, value, answer in steps))


def dense(
    f: str, value: str = "", old: str = "", result: str = "", found: bool = False, applied: bool = False
) -> Record:
    return {"op": f, "key": "x", "value": value, "expected": old, "result": result, "found": found, "applied": applied}


WROTE = ("write", 1, {}), ("read", None, {"value": 1})
NO_KEY = {"type": "fail", "error": "key-does-not-exist"}
LOGS: dict[str, tuple[Callable[[bool], str], str]] = {
    # a delete says whether the key existed
    "not found as the status": (
        lambda bad: table(
            "op,value,result,status",
            "put,red,,ok",
            "get,,red,ok",
            "get,,red,ok" if bad else "delete,,,ok",
            "delete,,,not found",
            *(["get,,red,ok"] if bad else []),
        ),
        "",
    ),
    "it excuses no loss": (
        lambda bad: table(
            "op,value,status", "DEL,,404", "PUT,red,200", "GET,red,200", "GET,,404" if bad else "GET,red,200"
        ),
        "",
    ),
    "as the error": (
        lambda bad: rows(delete(err="ErrNoKey"), put(1, err="OK"), get(1, err="OK"), get(None if bad else 1, err="OK")),
        "",
    ),
    "as an error beside a flag": (
        lambda bad: rows(
            delete(ok=False, error="key not found"), put(1, ok=True), get(1, ok=True), get(None if bad else 1, ok=True)
        ),
        "",
    ),
    "as the answer": (
        lambda bad: table(
            "op,value,result",
            "delete,,NOT_FOUND",
            "put,a,STORED",
            "get,,a",
            f"delete,,{'NOT_FOUND' if bad else 'DELETED'}",
        ),
        "",
    ),
    "in a word of the user": (
        lambda bad: table("op,value,err", "delete,,ENOENT", "put,a,", "get,a,", f"get,{'' if bad else 'a'},"),
        "--word ENOENT=nothing",
    ),
    "as a count": (
        lambda bad: table("op,value,reply", "del,,0", "set,a,OK", "get,,a", "del,,1", f"del,,{int(bad)}"),
        "",
    ),
    "as a count among numbers": (
        lambda bad: rows(delete(result=0), put(1), get(1), delete(result=1), delete(result=int(bad))),
        "",
    ),
    "as true or false": (
        lambda bad: rows(put("a"), get("a"), delete(result=True), delete(result=bad), delete(result=False)),
        "",
    ),
    "as false alone": (lambda bad: rows(delete(result=False), put("a"), get("a"), get(None if bad else "a")), ""),
    "in found": (lambda bad: rows(put("a"), get("a", found=True), delete(found=not bad), get(None, found=False)), ""),
    "in deleted": (
        lambda bad: table("op,value,found,deleted", "put,a,,", "get,a,true,", "delete,,,1", f"delete,,,{int(bad)}"),
        "",
    ),
    "in an object": (
        lambda bad: rows(put("a", result={"ok": True}), get({"value": "a"}), delete(result={"existed": not bad})),
        "",
    ),
    "in a field that an option names": (
        lambda bad: rows(put("a"), get("a"), delete(result=1), *([delete(result=1)] if bad else [])),
        "--field found=result",
    ),
    "in Jepsen's error": (
        lambda bad: edn(*WROTE, *([] if bad else [("delete", None, {})]), ("delete", None, NO_KEY)),
        "",
    ),
    "on Jepsen's ok line": (lambda bad: edn(*WROTE, ("delete", None, {"value": not bad}), ("read", None, {})), ""),
    "in an event's field": (lambda bad: events(*WROTE, ("delete", None, {"found": not bad}), ("read", None, {})), ""),
    "in an event's result": (lambda bad: events(*WROTE, ("delete", None, {"result": not bad}), ("read", None, {})), ""),
    "in an info event": (
        lambda bad: events(
            ("delete", None, {"type": "info", "error": "not found"}),
            ("write", 1, {}),
            *[("read", None, {"result": value}) for value in (1, None if bad else 1)],
            own=True,
        ),
        "",
    ),
    "in the record of its answer": (
        lambda bad: (
            "client,type,op,value,time\n"
            + "".join(
                f"1,invoke,{f},{value if f == 'put' else ''},{2 * at}\n1,{kind},{f},{value},{2 * at + 1}\n"
                for at, (f, value, kind) in enumerate(
                    [("put", "a", "ok"), ("get", "a", "ok"), ("delete", "", "not found" if bad else "ok")]
                )
            )
        ),
        "",
    ),
    # other operations find no key
    "a remove of a set": (
        lambda bad: table(
            "op,value,result,status",
            "remove,1,,not found",
            "add,1,,ok",
            "contains,1,true,ok",
            f"contains,1,{not bad},ok",
        ),
        "",
    ),
    "a cas": (
        lambda bad: edn(*([] if bad else [("cas", [1, 2], NO_KEY)]), *WROTE, ("cas", [1, 2], NO_KEY if bad else {})),
        "",
    ),
    "a cas in a table": (
        lambda bad: table(
            "op,old,value,result,status",
            "cas,1,2,,404",
            "put,,1,,200",
            "get,,,1,200",
            "cas,1,2,,404" if bad else "cas,1,2,true,200",
        ),
        "",
    ),
    "an append that was refused": (
        lambda bad: rows(
            {"op": "append", "key": "x", "value": "a", "err": "ErrNoKey"},
            put("b"),
            get("b"),
            {"op": "append", "key": "x", "value": "c", "err": "ErrNoKey" if bad else ""},
        ),
        "",
    ),
    "an append that was applied all the same": (
        lambda bad: table("op,value,err", "append,a,ErrNoKey", "get,a,", "append,b,", f"get,{'a' if bad else 'ab'},"),
        "",
    ),
    "a put says whether the key existed": (
        lambda bad: rows(put("a", existed=False), put("b", existed=True), put("c", existed=not bad), get("c")),
        "",
    ),
    # the value before
    "a delete answers with it, and puts with null": (
        lambda bad: rows(
            put("red", output=None),
            put("blue", output=None),
            {"op": "get", "key": "x", "output": "blue"},
            delete(output="red" if bad else "blue"),
        ),
        "--field previous=output",
    ),
    "a delete has it as its value": (
        lambda bad: table("op,value", "put,red", "put,blue", "get,blue", f"delete,{'red' if bad else 'blue'}"),
        "--field previous=value",
    ),
    "an append answers with it": (
        lambda bad: table("op,value,result", "append,a,", "append,b,a", f"append,c,{'a' if bad else 'ab'}", "get,,abc"),
        "--field previous=result",
    ),
    "as in the labs of MIT": (
        lambda bad: porcupine(
            ("put", "a", {"Value": ""}),
            ("append", "b", {"Value": "a"}),
            ("append", "c", {"Value": "a" if bad else "ab"}),
            ("get", "", {"Value": "abc"}),
        ),
        "--field previous=Output.Value",
    ),
    "a put answers with it, or with a word": (
        lambda bad: table("op,value,result", "put,a,(nil)", f"put,b,{'not found' if bad else 'a'}", "get,,b"),
        "--field previous=result",
    ),
    "in a column of its own": (
        lambda bad: table("op,value,prev_value", "put,1,", "put,2,1", "get,2,", f"delete,,{1 if bad else 2}"),
        "",
    ),
    "in the column for the old value of a cas": (
        lambda bad: table("op,old,value,result", "put,,1,", "cas,1,2,true", f"put,{1 if bad else 2},3,", "get,,,3"),
        "--field previous=old",
    ),
    "beside a flag, as Go fills both": (
        lambda bad: rows(
            put(1, prev=0, existed=False), put(2, prev=1, existed=True), put(3, prev=2 - bad, existed=True), get(3)
        ),
        "",
    ),
    "a cas that found another value": (
        lambda bad: rows(put(1), put(2), {"op": "cas", "key": "x", "value": [7, 8], "result": 2 - bad}, get(2)),
        "--field previous=result",
    ),
    "in events": (
        lambda bad: events(
            ("write", 1, {"previous": None}),
            ("write", 2, {"previous": None if bad else 1}),
            ("read", None, {"value": 2}),
        ),
        "",
    ),
    "on the ok line of Jepsen's append": (
        lambda bad: edn(
            ("put", "a", {}),
            ("append", "b", {"value": "a"}),
            ("append", "c", {"value": "a" if bad else "ab"}),
            ("get", None, {"value": "abc"}),
        ),
        "--field previous=value",
    ),
    "in capsize's own history": (
        lambda bad: (
            '{"capsize": "history", "version": 1}\n'
            + events(
                ("write", 1, {}),
                ("read", None, {"result": 1}),
                ("delete", None, {"result": {"previous": 1 + bad}}),
                own=True,
            )
        ),
        "",
    ),
    # a field is read by the operation of its row
    "found and applied": (
        lambda bad: rows(
            dense("get"),
            dense("put", "red", applied=True),
            dense("cas", "blue", "red", applied=True),
            dense("cas", "pink", "red"),
            dense("get", result="red" if bad else "blue", found=True),
            dense("delete", applied=True),
            dense("get"),
        ),
        "",
    ),
    "found and swapped, in events": (
        lambda bad: events(
            ("write", 1, {"found": False, "swapped": False}),
            ("cas", [1, 2], {"found": False, "swapped": True}),
            ("read", None, {"value": 2 - bad, "found": True, "swapped": False}),
        ),
        "",
    ),
    "swapped is false for reads": (
        lambda bad: table("op,old,value,swapped", "put,,1,false", "cas,1,2,true", f"get,,{2 - bad},false"),
        "",
    ),
    "found is false for a cas with an answer": (
        lambda bad: table("op,old,value,result,found", "put,,1,,false", "cas,1,2,true,false", f"get,,,{2 - bad},true"),
        "",
    ),
    "ok only on writes": (
        lambda bad: porcupine(
            ("set", "a", {"ok": True}), ("get", None, {"value": "a"}), ("get", None, {} if bad else {"value": "a"})
        ),
        "",
    ),
    "ok only on writes, and a read times out": (
        lambda bad: rows(put(1, ok=True), get(1), get(None, error="timeout"), put(2, ok=True), get(2 - bad)),
        "",
    ),
    "ok is false for all reads": (
        lambda bad: rows(put("a", ok=True), get("a", ok=False), put("b", ok=True), get("a" if bad else "b", ok=False)),
        "",
    ),
    "ok only on reads": (lambda bad: rows(put(1), get(1, ok=True), put(2), get(2 - bad, ok=True)), ""),
    "kind in EDN": (
        lambda bad: edn(*WROTE, ("write", 2, {}), ("read", None, {"value": 2 - bad})).replace(":f ", ":kind "),
        "",
    ),
    "the error of an ok delete": (lambda bad: edn(*WROTE, ("delete", None, {"error": "not-found"} if bad else {})), ""),
    "only failed reads have a status": (
        lambda bad: table("op,value,status", "put,1,ok", "get,,timeout", "put,2,ok", f"get,{2 - bad},"),
        "",
    ),
    "a cas has its own column": (
        lambda bad: table("op,value,expected,new,result", "put,1,,,", "cas,,1,2,true", f"get,,,,{2 - bad}"),
        "",
    ),
    "the result is the outcome": (
        lambda bad: table(
            "op,value,result",
            "get,,not_found",
            "put,red,ok",
            "put,blue,ok",
            "put,pink,timeout",
            f"get,{'red' if bad else 'blue'},found",
        ),
        "",
    ),
    "the result has errors, too": (
        lambda bad: table(
            "op,value,result", "put,red,ok", "put,blue,ok", "get,,unavailable", f"get,,{'red' if bad else 'blue'}"
        ),
        "",
    ),
    "the result is an object": (
        lambda bad: rows(
            get({"found": False}),
            put(1, result={"ok": True}),
            put(2, result={"error": "timeout"}),
            get({"found": True, "value": 1}),
            put(3, result="ok"),
            get({"found": True, "value": 1 if bad else 3}),
        ),
        "",
    ),
    "the same in a cell": (
        lambda bad: table("op,value,result", "put,1,", "put,2,", f'get,,"{{""value"": {2 - bad}, ""version"": 7}}"'),
        "",
    ),
    "objects as values": (lambda bad: rows(put({"value": 1}), put({"value": 2}), get({"value": 2 - bad})), ""),
    # ordinary names, and columns that describe
    "kind": (lambda bad: table("cid,kind,val", "0,write,1", "0,write,2", f"1,read,{2 - bad}"), ""),
    "kind beside op": (lambda bad: table("op,kind,value", "put,user,1", "put,user,2", f"get,user,{2 - bad}"), ""),
    "kind beside an outcome as type": (
        lambda bad: table("kind,type,value", "put,ok,1", "put,ok,2", "put,fail,3", f"get,ok,{2 - bad}"),
        "",
    ),
    "put beside read": (lambda bad: table("op_type,k,v", "set,x,1", "set,x,2", f"read,x,{2 - bad}"), ""),
    "leader": (lambda bad: table("op,value,leader_id", "put,1,1", "put,2,2", f"get,{2 - bad},1"), ""),
    "phase": (lambda bad: table("op,key,value,phase", "put,x,1,calm", "put,x,2,cut", f"get,x,{2 - bad},calm"), ""),
    "names of nodes": (lambda bad: table("op,value,asked_at_x", "put,1,n1", "put,2,n2", f"get,{2 - bad},n1"), ""),
    "a label for each row": (
        lambda bad: table("op,value,label", "put,1,p", "get,1,q", f"get,{'' if bad else 1},r"),
        "",
    ),
    "several of them": (
        lambda bad: rows(
            put(1, region="eu", retries=0, is_leader=True),
            put(2, region="us", retries=2, is_leader=False),
            get(2 - bad, region="eu", retries=0, is_leader=True),
        ),
        "",
    ),
}
"""What is special -> the log without or with an anomaly, and its options."""


def check(text: str, options: str, folder: Path, capsys: Capture) -> tuple[int, str]:
    (folder / "log").write_text(text)
    code = invoke(["check", str(folder / "log"), *shlex.split(options)])
    output = "".join(capsys.readouterr())
    assert "Traceback" not in output
    return code, output


@pytest.mark.slow
@pytest.mark.parametrize("name", LOGS)
def test_a_log_gets_its_verdict(name: str, tmp_path: Path, capsys: Capture) -> None:
    make, options = LOGS[name]
    for bad in (False, True):
        code, output = check(make(bad), options, tmp_path, capsys)
        assert code == int(bad), output
        if options:  # without them, it is refused or has a note
            code, output = check(make(bad), "", tmp_path, capsys)
            assert code in (int(bad), 255) or (code == 0 and "not checked" in output), output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "first", "other"),
    [
        (rows(put("a"), put("b"), get("b"), delete(result="a")), "--field previous=result", "--field ignore=previous"),
        (table("op,value,saw", "put,1,", "put,2,1", "put,3,1", "get,3,"), "--field previous=saw", "--field ignore=saw"),
        (rows(put("a"), get("a"), delete(n=0), get(None)), "--field found=n", "--field ignore=n"),
        (edn(*WROTE, ("delete", None, {"hit": False})), "--field found=hit", "--field ignore=hit"),
        (
            rows(delete(ok=False), put(1, ok=True), get(1, ok=True), get(None, ok=True)),
            "--word false=<nothing",
            "--word false=info",
        ),
    ],
)
def test_an_answer_that_may_show_an_anomaly_is_asked_about_with_that_meaning_first(
    text: str, first: str, other: str, tmp_path: Path, capsys: Capture
) -> None:
    code, output = check(text, "", tmp_path, capsys)
    assert (code, output[output.index(" --") + 1 :].startswith(first)) == (255, True), output
    assert check(text, first.replace("<", ""), tmp_path, capsys)[0] == 1
    assert check(text, other, tmp_path, capsys)[0] == 0


@pytest.mark.parametrize(
    "text",
    [
        rows(put("a"), get("a"), delete(result=True), delete(result=True)),
        rows({"op": "append", "value": "ab", "result": 2}, {"op": "get", "result": "ab"}),
        table("op,value,result", "append,a,1", "append,b,2", "get,,ab"),
        table("op,value,err", "delete,,E17", "put,a,", "get,a,", "get,,"),
        table("op,value,err", "put,a,E17", "get,a,"),
        table("op,value,result", "put,a,OK", "get,,a", "del,,(nil)"),
        rows(put("a", prev=16), put("b", prev=17), get("b")),
        '{"capsize": "history", "version": 1}\n'
        + events(("delete", None, NO_KEY), ("write", 1, {}), ("read", None, {"result": 1}), own=True),
        rows(put("a", found=False), put("b", found=False), get("b", found=True)),
        rows({"op": "append", "value": 1, "previous": [7]}, {"op": "read", "result": [1]}),
        rows({"op": "add", "value": 1}, {"op": "read", "result": [1]}, {"op": "remove", "value": 2, "result": 1}),
        '{"capsize": "history", "version": 1}\n'
        + events(("write", 1, {"result": 9}), ("read", None, {"result": 1}), own=True),
    ],
)
def test_an_answer_that_was_not_checked_has_a_note(text: str, tmp_path: Path, capsys: Capture) -> None:
    code, output = check(text, "", tmp_path, capsys)
    assert (code, "not checked" in output) == (0, True), output


@pytest.mark.parametrize(
    "text",
    [
        table("op,value,result", "put,red,ok", "get,,red", "get,,not leader"),
        table("op,value,result", "put,red,ok", "delete,,NOT_LEADER", "get,,red"),
        table("op,value,result", "put,red,ok", "get,,red", "put,blue,timeout", "get,,overloaded"),
        table("op,value,result", "put,red,ACK", "get,red,HIT"),
        table("op,value,how", "put,1,ok", "put,2,fail", "get,2,ok"),
        table("op,key,value,phase", "put,x,1,done", "put,x,2,timeout", "get,x,1,done"),
        table("op,value,cell,late", "put,1,a,no", "put,2,b,no", "put,3,a,yes", "get,1,a,no"),
        rows(put(1, prev=None), put(2, prev={"value": 1}), get(2)),
    ],
)
def test_a_field_that_may_be_the_outcome_the_answer_or_the_key_is_refused(
    text: str, tmp_path: Path, capsys: Capture
) -> None:
    assert check(text, "", tmp_path, capsys)[0] == 255


@pytest.mark.parametrize(
    ("header", "operation", "way"),
    [
        ("op,value,t0,t1", "put", "; add --field start=<NAME> --field end=<NAME>"),
        ("op,value,start,end", "{Put}", "so write a function: capsize init --reader"),
        ("op,value,t0,t1", "store", "so write a function: capsize init --reader"),
    ],
)
def test_a_refusal_leads_with_the_shortest_way(
    header: str, operation: str, way: str, tmp_path: Path, capsys: Capture
) -> None:
    _, output = check(f"{header}\n{operation},1,1,2\n{operation},2,3,4\n", "", tmp_path, capsys)
    assert way in next(line for line in output.splitlines() if line.startswith("capsize:")), output


@pytest.mark.parametrize(
    ("f", "answer", "right", "wrong"),
    [
        ("delete", "previous={}", "'a'", "''"),
        ("delete", "found={}", "True", "False"),
        ("delete", "outcome={}", "'ok'", "'not found'"),
        ("put", "value='b', result={{'previous': {}}}", "'a'", "None"),
        ("append", "value='b', previous={}", "'a'", "'ab'"),
        ("cas", "value=('c', 'd'), previous={}", "'a'", "'b'"),
    ],
)
def test_a_function_gives_the_answers_of_changes(
    f: str, answer: str, right: str, wrong: str, tmp_path: Path, capsys: Capture
) -> None:
    for code, given in enumerate((right, wrong)):
        (tmp_path / "mine.py").write_text(
            "from capsize.history.logs import operation\n"
            "def convert(_):\n"
            "    yield operation('put', value='a', start=1, end=2)\n"
            "    yield operation('get', result='a', start=3, end=4)\n"
            f"    yield operation({f!r}, {answer.format(given)}, start=5, end=6)\n"
        )
        got, output = check("one line\n", f"--read {tmp_path}/mine.py:convert", tmp_path, capsys)
        assert (got, "not checked" in output) == (code, False), output


@pytest.mark.parametrize(
    ("reads", "code"),
    [
        (["1,16,17", "2,30,30", "2,30,30"], 1),
        (["2,16,17", "2,30,30", "2,30,30"], 0),
        (["2,16,17", "2,30,30", "1,30,30"], 2),
    ],
)
def test_operations_in_one_tick_leave_the_other_order_of_their_client(
    reads: list[str], code: int, tmp_path: Path, capsys: Capture
) -> None:
    text = "client,op,value,start,end\n0,write,1,10,12\n0,write,2,13,15\n" + "".join(
        f"0,read,{each}\n" for each in reads
    )
    got, output = check(text, f"--level sequential --report {tmp_path}/page.html", tmp_path, capsys)
    assert (got, "no report" in output) == (code, False), output
