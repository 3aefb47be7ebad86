"""Logs with private names and words, each sound and with an anomaly: no step on the way gives the wrong verdict."""

import json
import shlex
import signal
from collections.abc import Callable
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest

from capsize.analysis.ambiguity.checked_log import CheckedLog
from capsize.cli import invoke

Record = dict[str, Any]


def timed(*records: Record) -> list[Record]:
    return [record | {"start": 10 * at + 10, "end": 10 * at + 15} for at, record in enumerate(records)]


def lines(records: list[Record]) -> str:
    return "".join(json.dumps(record) + "\n" for record in records)


def rows(*records: Record) -> str:
    return lines(timed(*records))


def table(header: str, *cells: str) -> str:
    return f"{header},start,end\n" + "".join(f"{row},{10 * at + 10},{10 * at + 15}\n" for at, row in enumerate(cells))


def events(*operations: tuple[str, Record, Record]) -> list[Record]:
    """Return a call and an answer for each (f, fields of the call, fields of the answer)."""
    records: list[Record] = []
    for f, asked, answered in operations:
        call = {"process": 0, "type": "invoke", "f": f, "value": None} | asked
        records += [call, call | {"type": "ok"} | answered]
    return records


def edn(records: list[Record]) -> str:
    def text(name: str, item: Any) -> str:
        return f":{item}" if name in ("type", "f") else json.dumps(item).replace("null", "nil")

    return "".join("{" + ", ".join(f":{k} {text(k, v)}" for k, v in record.items()) + "}\n" for record in records)


def two_objects(one: Record, other: Record, bad: bool) -> list[Record]:
    return events(
        ("write", one | {"value": 1}, {}),
        ("write", one | {"value": 2}, {}),
        ("write", other | {"value": 3}, {}),
        ("read", one, {"value": 1 if bad else 2}),
    )


def put(value: Any, **more: Any) -> Record:
    return {"op": "put", "value": value, **more}


def get(result: Any, **more: Any) -> Record:
    return {"op": "get", "result": result, **more}


def wrote(value: Any, **answer: Any) -> tuple[str, Record, Record]:
    return "write", {"value": value}, answer


def saw(value: Any, **answer: Any) -> tuple[str, Record, Record]:
    return "read", {}, {"value": value, **answer}


def emptied(bad: bool, ending: str) -> str:
    return f"get,{'' if bad else 1},{ending}"


def failed_cas(answer: Record, bad: bool) -> list[Record]:
    return events(wrote(1), ("cas", {"value": [7, 8]}, answer), saw(None if bad else 1))


LOGS: dict[str, tuple[Callable[[bool], str], list[str]]] = {
    "the key of events has another name": (
        lambda bad: lines(two_objects({"slot": "a"}, {"slot": "b"}, bad)),
        ["--field key=slot"],
    ),
    "the same on one line": (
        lambda bad: json.dumps(two_objects({"slot": 0}, {"slot": 1}, bad)),
        ["--field key=slot"],
    ),
    "the same in EDN": (lambda bad: edn(two_objects({"doc": 1}, {"doc": 2}, bad)), ["--field key=doc"]),
    "the key is inside an object": (
        lambda bad: lines(two_objects({"target": {"row": 1}}, {"target": {"row": 2}}, bad)),
        ["--field key=target.row"],
    ),
    "a tenant beside the key": (
        lambda bad: lines(two_objects({"key": "k", "tenant": 1}, {"key": "k", "tenant": 2}, bad)),
        ["--field scope=tenant"],
    ),
    "two fields are the key": (
        lambda bad: lines(
            two_objects({"x": 1, "y": 1}, {"x": 1, "y": 2}, bad)
            + events(("write", {"x": 2, "y": 1, "value": 4}, {}), ("read", {"x": 1, "y": 1}, {"value": 2}))
        ),
        ["--field key=x", "--field scope=y"],
    ),
    "id is the key of rows": (
        lambda bad: table("op,id,value,result", "put,u,1,", "put,u,2,", "put,w,3,", f"get,u,,{1 if bad else 2}"),
        ["--field key=id"],
    ),
    "a bucket beside the key of rows": (
        lambda bad: table("op,bucket,key,value", "put,u,k,1", "put,u,k,2", "put,w,k,3", f"get,u,k,{1 if bad else 2}"),
        ["--field scope=bucket"],
    ),
    "the key of calls ends with id": (
        lambda bad: (
            "client,type,op,cart_id,value\n"
            + "".join(
                f"0,{each['type']},{each['f']},{each['cart']},{each['value'] or ''}\n"
                for each in two_objects({"cart": "c1"}, {"cart": "c2"}, bad)
            )
        ),
        ["--field key=cart_id"],
    ),
    "a word for nothing after a delete": (
        lambda bad: table("op,value,result", "put,oak,", "get,,oak", "get,,oak" if bad else "delete,,", "get,,VACANT"),
        ["--word VACANT=nothing"],
    ),
    "a word for nothing and a private key, in events": (
        lambda bad: lines(
            two_objects({"cell": 1}, {"cell": 2}, False) + events(("read", {"cell": 1 if bad else 3}, {"value": "~"}))
        ),
        ["--word ~=nothing", "--field key=cell"],
    ),
    "a cas expects the word for nothing": (
        lambda bad: lines(
            events(
                ("read", {}, {"value": "UNSET"}),
                ("cas", {"value": ["UNSET", "oak"]}, {}),
                ("read", {}, {"value": "UNSET" if bad else "oak"}),
            )
        ),
        ["--word UNSET=nothing"],
    ),
    "a put replaced the word for nothing": (
        lambda bad: table("op,value,was", "put,oak,BLANK", f"put,elm,{'BLANK' if bad else 'oak'}", "get,elm,"),
        ["--field previous=was", "--word BLANK=nothing"],
    ),
    "minus one is nothing": (
        lambda bad: rows(put(5), get(5), get(5) if bad else {"op": "delete"}, get(-1)),
        ["--word=-1=nothing"],
    ),
    "a word for an empty queue": (
        lambda bad: table("op,value", "push,4", "push,5" if bad else "pop,4", "pop,DRY"),
        ["--word push=enqueue --word pop=dequeue", "--word DRY=nothing", "--model queue"],
    ),
    "an error among numbers": (
        lambda bad: table("op,value", "put,1", "put,2", "get,BUSY", f"get,{1 if bad else 2}"),
        ["--word BUSY=info"],
    ),
    "the answer of events has another name": (
        lambda bad: lines(events(*(("write", {"value": n}, {}) for n in (1, 2)), ("read", {}, {"saw": 2 - bad}))),
        ["--field result=saw"],
    ),
    "a flag says whether a cas matched": (
        lambda bad: lines(
            events(
                ("write", {"value": 1}, {}),
                ("cas", {"value": [7, 8]}, {"matched": bad}),
                ("read", {}, {"value": 1}),
            )
        ),
        ["--field found=matched"],
    ),
    "a status for hits and misses": (
        lambda bad: rows(
            put("oak", key="a", status="STORED"),
            get("oak", key="a", status="HIT"),
            get(None, key="a" if bad else "b", status="MISS"),
        ),
        ["--word STORED=ok", "--word HIT=ok", "--word MISS=nothing"],
    ),
    "a flag for an unknown outcome": (
        lambda bad: rows(put(1, maybe=False), put(2, maybe=not bad), get(1, maybe=False)),
        ["--field error=maybe"],
    ),
    "the same in events": (
        lambda bad: lines(
            events(
                ("write", {"value": 1}, {}),
                ("write", {"value": 2}, {"unsure": not bad}),
                ("write", {"value": 3}, {"unsure": True}),
                *[("read", {}, {"value": 1})] * 2,
            )
        ),
        ["--field error=unsure --word true=info"],
    ),
    "a status beside the type of events": (
        lambda bad: edn(
            events(
                ("write", {"value": 1}, {"status": "ok"}),
                ("write", {"value": 2}, {"status": "ok" if bad else "late"}),
                ("write", {"value": 3}, {"status": "late"}),
                *[("read", {}, {"value": 1, "status": "ok"})] * 2,
            )
        ),
        ["--field error=status", "--word late=info"],
    ),
    "a cas with compare and swap, which leaves out false": (
        lambda bad: rows(
            put(1),
            {"op": "cas", "compare": 1, "swap": 2, "won": True},
            {"op": "cas", "compare": 1, "swap": 3},
            get(1 if bad else 2),
        ),
        ["--field old=compare", "--field value=value --field value=swap", "--field found=won", "--word =false"],
    ),
    "a refused put in a column of errors": (
        lambda bad: rows(put("oak"), put("elm", err="E_QUOTA"), get("elm" if bad else "oak")),
        ["--word E_QUOTA=fail"],
    ),
    "a read fails with a private error": (
        lambda bad: edn(
            events(
                *([] if bad else [("read", {}, {"type": "fail", "error": "unbound"})]),
                ("write", {"value": 1}, {}),
                ("read", {}, {"value": 1}),
                *([("read", {}, {"type": "fail", "error": "unbound"})] if bad else []),
            )
        ),
        ["--word unbound=nothing"],
    ),
    "private names for times and operations, beside a second list": (
        lambda bad: json.dumps(
            {
                "crashes": [{"at": 3, "victim": "n1"}],
                "trace": [
                    {"verb": verb, "payload": item, "t_in": 10 * at, "t_out": 10 * at + 5}
                    for at, (verb, item) in enumerate([("store", 1), ("store", 2), ("fetch", 2 - bad)])
                ],
            }
        ),
        [
            "--field records=trace",
            "--field start=t_in --field end=t_out",
            "--field value=payload",
            "--word store=write --word fetch=read",
        ],
    ),
    "an ok event has timed out": (
        lambda bad: lines(events(wrote(1), wrote(2, error=None if bad else "late"), wrote(3, error="late"), saw(1))),
        ["--word late=info"],
    ),
    "an ok read has timed out, in EDN": (
        lambda bad: edn(events(wrote(1), saw(None, error="timeout"), saw(None if bad else 1))),
        ["--word timeout=info"],
    ),
    "a row is done and has an error": (
        lambda bad: table(
            "op,value,status,err", "put,1,done,", "put,2,done,ErrDeadline", "get,1,done,", emptied(bad, "done,")
        ),
        ["--word ErrDeadline=info"],
    ),
    "a flag says that a cas failed": (
        lambda bad: lines(failed_cas({"conflict": True}, bad)),
        ["--field found=conflict --word true=false"],
    ),
    "the same flag on one line": (
        lambda bad: json.dumps(failed_cas({"conflict": True}, bad)),
        ["--field found=conflict --word true=false"],
    ),
    "a word says that a cas failed": (
        lambda bad: edn(failed_cas({"res": "mismatch"}, bad)),
        ["--field found=res --word mismatch=false"],
    ),
    "a message says that a write has no quorum": (
        lambda bad: lines(events(wrote(1), wrote(2, reason="no quorum"), saw(1), saw(None if bad else 1))),
        ["--field error=reason", "--word 'no quorum=info'"],
    ),
    "a flag marks a read that may be stale": (
        lambda bad: edn(events(wrote(1), wrote(2), saw(1, local=True), saw(2 - bad, local=False))),
        ["--field error=local --word true=info"],
    ),
    "false is nothing, as in PHP": (
        lambda bad: (
            table("op,old,value,result", "get,,,FALSE", "put,,a,", "cas,x,y,FALSE", "get,,,a")
            + ("get,,,FALSE,90,95\n" if bad else "")
        ),
        ["--word FALSE=nothing"],
    ),
    "false is nothing, beside a status": (
        lambda bad: rows(
            *(each | {"status": "ok"} for each in (put(0), get(0), get(0) if bad else {"op": "del"}, get(False)))
        ),
        ["--word false=nothing"],
    ),
    "false is nothing in events, beside a cas": (
        lambda bad: lines(
            events(saw(False), wrote(1), ("cas", {"value": [7, 8]}, {"value": False}), saw(False if bad else 1))
        ),
        ["--word false=nothing"],
    ),
    "ok says whether a read found the key, as in Go": (
        lambda bad: rows(get("", ok=False), put("a", ok=True), get("a", ok=True), get("" if bad else "a", ok=not bad)),
        ["--word false=nothing"],
    ),
    "a keyword for nothing": (
        lambda bad: edn(events(saw("?"), wrote(1), saw("?" if bad else 1))).replace('"?"', ":not-found"),
        ["--word not-found=nothing"],
    ),
    "an error says that the version was old": (
        lambda bad: rows(put("oak"), put("elm", err="ErrVersion"), get("elm" if bad else "oak")),
        ["--word ErrVersion=fail"],
    ),
    "an error says that a cas found another value": (
        lambda bad: lines(
            events(wrote(1), ("cas", {"value": [1 if bad else 7, 8]}, {"type": "fail", "error": "Mismatch"}), saw(1))
        ),
        ["--word Mismatch=false"],
    ),
    "the key is a zone": (lambda bad: lines(two_objects({"zone": "a"}, {"zone": "b"}, bad)), ["--field key=zone"]),
    "a put answers 0 if it is refused": (
        lambda bad: table("op,value,reply", "set,a,1", "set,b,0", "get,,a", "get,," if bad else "get,,a"),
        ["--word 0=fail"],
    ),
    "a write event answers false if it is refused": (
        lambda bad: lines(events(wrote(1, result=True), wrote(2, result=False), saw(1), saw(2 if bad else 1))),
        ["--word false=fail"],
    ),
    "a write event is not applied": (
        lambda bad: lines(events(wrote(1, applied=True), wrote(2, applied=False), saw(1), saw(2 if bad else 1))),
        ["--word false=fail"],
    ),
}
"""What is special -> the log with or without an anomaly, and the options that say what it means."""
ONLY_NOTED = {"a refused put in a column of errors": "", "a read fails with a private error": "--word unbound="}
"""Anomalies that rest on the meaning of an error; without it, the outcome is unknown -> the option in the note."""


def check(path: Path, options: str, capsys: pytest.CaptureFixture[str]) -> tuple[int, str]:
    code = invoke(["check", str(path), *shlex.split(options)])
    output = "".join(capsys.readouterr())
    assert "Traceback" not in output
    return code, output


@pytest.mark.slow
@pytest.mark.parametrize("bad", [False, True], ids=["sound", "anomalous"])
@pytest.mark.parametrize("name", LOGS)
def test_no_step_gives_the_wrong_verdict(
    name: str, bad: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    make, options = LOGS[name]
    (path := tmp_path / "log").write_text(make(bad))
    for size in range(len(options)):
        for some in combinations(options, size):
            code, output = check(path, " ".join(some), capsys)
            is_noted = bad and name in ONLY_NOTED and ONLY_NOTED[name] in output
            assert code != int(not bad) or is_noted, output
    code, output = check(path, " ".join(options), capsys)
    assert code == int(bad), output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "question", "answer"),
    [
        ("the key of events has another name", "--field <ignore|key>=slot", "--field ignore=slot"),
        ("a tenant beside the key", "--field <ignore|scope>=tenant", "--field ignore=tenant"),
        ("id is the key of rows", "--field <ignore|key>=id", "--field ignore=id"),
        ("a word for nothing after a delete", "--word VACANT=<value|nothing|info>", "--word VACANT=value"),
    ],
)
def test_the_other_answer_confirms_the_anomaly(
    name: str, question: str, answer: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (path := tmp_path / "log").write_text(LOGS[name][0](False))
    for limit in ("", "--time-limit 60"):
        code, output = check(path, limit, capsys)
        assert (code, question in output, "INVALID" in output) == (255, True, False), output
    assert check(path, answer, capsys)[0] == 1


@pytest.mark.parametrize(
    "text",
    [
        lines(two_objects({"slot": "a"}, {"slot": "b"}, True)),
        rows(put("oak"), get("elm")),
        rows(put(1, term=1), put(2, term=2), get(1, term=1)),
    ],
)
def test_an_anomaly_in_every_reading_is_reported(text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (path := tmp_path / "log").write_text(text)
    assert check(path, "", capsys)[0] == 1


@pytest.mark.parametrize("answer", [[], {"missing": True}])
def test_an_object_that_may_mean_nothing_is_refused(
    answer: Any, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (path := tmp_path / "log").write_text(rows(put(1), get(1), {"op": "delete"}, get(answer)))
    code, output = check(path, "", capsys)
    assert (code, "None if it means nothing" in output) == (255, True), output


@pytest.mark.parametrize("write", [lines, edn])
def test_a_duration_is_refused_for_events(
    write: Callable[[list[Record]], str], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (path := tmp_path / "log").write_text(write(events(("write", {"value": 1}, {"was": 3}))))
    code, output = check(path, "--field duration=was:ms", capsys)
    assert (code, "has an event" in output) == (254, True), output


@pytest.mark.parametrize(
    ("text", "option"),
    [
        (lines(events(wrote(1), wrote(2, error="retried"), saw(1))), "--word retried=ok"),
        (lines(events(wrote(1), wrote(2, error="retried"), saw(1))), "--field ignore=error"),
        (lines(failed_cas({"conflict": True}, False)), "--field ignore=conflict"),
        (table("op,old,value,status,conflict", "cas,7,8,ok,true", "cas,5,6,ok,true"), "--field ignore=conflict"),
        (rows(put(1), get(1), get(False)), "--word false=value"),
        (lines(events(wrote(1), saw("1"))), "--word 1=value"),
        (rows(put("ab"), get("6162")), "--word 6162=value"),
        (rows(put(1), put(0), {"op": "get"}, put(2), get(2)), "--word 0=value"),
        (table("op,result", "incr,0", "incr,1"), "--model kv"),
        (lines(events(wrote(1, ttl=5), saw(1), saw(None))), "--field ignore=ttl"),
    ],
)
def test_a_log_with_two_meanings_is_refused_until_an_option_confirms_the_anomaly(
    text: str, option: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (path := tmp_path / "log").write_text(text)
    assert check(path, "", capsys)[0] == 255
    code, output = check(path, option, capsys)
    assert code == 1, output


def test_the_time_limit_ends_the_check_of_other_readings(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    (path := tmp_path / "log").write_text(lines(two_objects({"slot": "a"}, {"slot": "b"}, True)))
    monkeypatch.setattr(CheckedLog, "read_again", lambda *_: signal.raise_signal(signal.SIGALRM))
    code, output = check(path, "--time-limit 60", capsys)
    assert (code, "invalid as" in output, "'slot'" in output) == (2, True, True), output
    assert check(path, "--time-limit 60 --field key=slot", capsys)[0] == 1


@pytest.mark.parametrize(
    "text",
    [edn(events(wrote(1, error="late"), saw(1))), table("op,value,status,err", "put,1,ok,late", "get,1,ok,")],
)
def test_the_error_of_an_ok_operation_is_noted(text: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (path := tmp_path / "log").write_text(text)
    code, output = check(path, "", capsys)
    assert (code, "--word late=<ok|fail|info>" in output) == (0, True), output
    code, output = check(path, "--word late=ok", capsys)
    assert (code, "not checked" in output) == (0, False), output
