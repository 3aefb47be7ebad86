"""What could change a verdict is judged, refused or named; what is ordinary is read."""

import json
import shlex
from pathlib import Path
from typing import Any

import pytest

from capsize.cli import invoke
from capsize.history.formats.json_text import json_values


def rows(*operations: dict[str, Any]) -> str:
    """Return JSON lines for operations that follow each other."""
    return "".join(
        json.dumps({"start": 2 * at + 1, "end": 2 * at + 2} | each) + "\n" for at, each in enumerate(operations)
    )


def events(*operations: tuple[str, Any, dict[str, Any]], process: str = "process", own: bool = False) -> str:
    """Return two events for each (f, argument, fields of its completion), all of one process."""
    lines: list[dict[str, Any]] = []
    for f, value, ending in operations:
        call = {process: 0, "type": "invoke", "f": f, "value": value}
        lines += [call, call | {"type": "ok"} | ending]
    return "".join(json.dumps(each | ({"time_ns": at} if own else {})) + "\n" for at, each in enumerate(lines))


def edn(*lines: str) -> str:
    """Return EDN for `type f value`, perhaps followed by other keys."""
    return "".join("{:process 0, :type :%s, :f :%s, :value %s}\n" % tuple(line.split(" ", 2)) for line in lines)  # noqa: UP031


def test_a_list_inside_the_only_record_is_a_part_of_it(tmp_path: Path) -> None:
    record = {"Input": {"Txn": {"Steps": [{"Type": "put"}]}}, "Output": {"KVs": [{"Key": "a", "Value": 1}]}}
    (tmp_path / "log").write_text(json.dumps(record, indent=1))
    assert list(json_values(tmp_path / "log")) == [(1, record)]


def put(value: Any, **more: Any) -> dict[str, Any]:
    return {"op": "put", "value": value, **more}


def get(result: Any, **more: Any) -> dict[str, Any]:
    return {"op": "get", "result": result, **more}


def cas(old: Any, new: Any, **more: Any) -> dict[str, Any]:
    return {"op": "cas", "old": old, "value": new, "status": "ok", **more}


OK: dict[str, Any] = {"status": "ok"}
REPLACED = rows(put("a", out={"before": None}), put("b", out={"before": None}), {"op": "get", "out": {"v": "b"}})
WRITTEN = ("write", 1, {}), ("read", None, {"value": 1})
MISMATCH = events(*WRITTEN, ("cas", [1, 2], {"type": "fail", "error": "E7: Differs"}))
UNSWAPPED = rows(put(1, **OK), cas(5, 6), cas(1, 2, swapped=True), get(2, **OK))
READ_EDN = "invoke write [3 1]", "ok write [3 1]", "invoke read [3 nil]", "ok read [3 1]", "invoke read [3 nil]"
LISTS = {"a": [put(1, start=1, end=2)], "b": [get(1, start=3, end=4)], "faults": [{"at": 2, "kill": "n1"}]}
LOGS: dict[str, tuple[str, str, int, str]] = {
    "a put answers with null": (REPLACED, "--field result=out.v", 255, "answers of writes are not checked"),
    "that is the replaced value": (REPLACED, "--field result=out.v --field previous=out.before", 1, "INVALID"),
    "that does not matter": (REPLACED, "--field result=out.v --field ignore=out.before", 0, "VALID"),
    "a put answers with an older value": (rows(put(1), put(2), put(3, result=1), get(3)), "", 255, "previous=result"),
    "a put answers with an index": (rows(put(1, result=70), get(1)), "", 0, "not checked: the answers of 1 put"),
    "a delete answers with a count": (
        rows(put(1), get(1), {"op": "del", "result": 0}),
        "",
        255,
        "--field found=result",
    ),
    "an event of a put has an answer": (events(("write", 1, {"result": 9}), WRITTEN[1]), "", 0, "answers of 1 write"),
    "a cas answers with what it found": (
        rows(put(1, **OK), cas(7, 8, result=1), cas(1, 2, result=1), get(2, **OK)),
        "--field previous=result",
        0,
        "1 cas that found no key or another value",
    ),
    "a version": (rows(put(1, version=0), get(1, version=1)), "", 0, "not checked: the field 'version'"),
    "a version in a request": (rows({"input": put(1, version=0)}, {"input": get(1)}), "", 0, "'input.version'"),
    "a key beside the value": (
        rows(*({"op": f, "args": {"n": name, "v": v}} for f, name, v in (("put", 1, 5), ("put", 2, 6), ("get", 1, 5)))),
        "--field value=args.v",
        255,
        "--field <ignore|key>=args.n",
    ),
    "a word before the first write": (rows(get("VOID"), put("a"), get("a")), "", 255, "VOID=<value|nothing|info>"),
    "a word after it": (rows(put("a"), get("VOID")), "", 1, "--word VOID=<nothing|info>"),
    "a late flag of an event": (events(*WRITTEN * 200, ("read", None, {"value": 1, "weak": 1})), "", 0, "'weak'"),
    "a late key in EDN": (edn(*READ_EDN[:4] * 200, READ_EDN[4], "ok read [3 1], :weak 1"), "", 0, "field 'weak'"),
    "fail in the errors": (rows(put(1), put(2, err="Stale"), get(2)), "--word Stale=fail", 1, "dirty-read"),
    "fail in the errors, beside a status": (
        rows(put(1, **OK), put(2, status="error", err="409: Stale"), get(2, **OK)),
        "--word Stale=fail",
        1,
        "dirty-read",
    ),
    "fail in the answers, beside a status": (
        rows(put(1, **OK), put(2, result="NO", **OK), get(2, **OK)),
        "--word NO=fail",
        1,
        "dirty-read",
    ),
    "fail in found": (rows(put(1), put(2, applied="never"), get(2)), "--word never=fail", 1, "dirty-read"),
    "fail in the errors of events": (
        events(("write", 1, {"error": "Stale"}), WRITTEN[1]),
        "--word Stale=fail",
        1,
        "dirty-read",
    ),
    "info in the types of events": (
        events(("write", 2, {"type": "lost"}), *WRITTEN, ("read", None, {"value": 2})),
        "--word lost=info",
        0,
        "write info",
    ),
    "a write that was not applied": (
        rows(put(1, applied=True), put(2, applied=False), get(1)),
        "",
        0,
        "'applied' is false",
    ),
    "a read that is not ok": (
        rows(put(1, ok=True), get(1, ok=True), get(None, ok=False)),
        "",
        255,
        "--word false=<nothing",
    ),
    "numbers for operations and as values": (
        rows({"op": 1, "value": 0}, {"op": 0, "result": 0}),
        "--word 0=get --word 1=put",
        0,
        "result 0",
    ),
    "a flag for errors": (rows(put(1), put(2, error=True), get(1), get(2)), "", 0, "VALID"),
    "only failures have a status": (rows(put(1), put(2, status="fail"), get(2)), "--word =ok", 1, "dirty-read"),
    "a read fails without its key": (edn(*READ_EDN, 'fail read nil, :error [:no-such-key "3"]'), "", 1, "as empty"),
    "a read fails in other words": (edn(*READ_EDN, "fail read nil, :error :gone"), "", 0, "--word gone=<nothing|"),
    "these words mean nothing": (edn(*READ_EDN, "fail read nil, :error :gone"), "--word gone=nothing", 1, "stale-read"),
    "a cas fails with an error": (MISMATCH, "", 0, "1 cas that ended with 'E7: Differs'"),
    "that error is its answer": (MISMATCH, "--word Differs=false", 1, "cas ok false"),
    "the same with capsize's times": (
        events(("write", 1, {}), ("cas", [1, 2], {"type": "fail", "error": "Differs"}), own=True),
        "--word Differs=false",
        1,
        "INVALID",
    ),
    "each failed cas is an answer": (
        events(*WRITTEN, ("cas", [1, 2], {"type": "fail"})),
        "--word fail=false",
        1,
        "INVALID",
    ),
    "beside a cas that swapped": (
        events(*WRITTEN, ("cas", [5, 6], {"type": "fail"}), ("cas", [1, 2], {})),
        "--word fail=false",
        0,
        "cas ok true",
    ),
    "the status is the answer of a cas": (
        rows(put(1, **OK), cas(1, 2), cas(2, 3, status="CONFLICT")),
        "--word CONFLICT=false",
        1,
        "cas ok true",
    ),
    "a flag tells calls from answers": (
        "".join(json.dumps({"client": 0, "op": f, "back": back, "value": 1}) + "\n" for f in "wr" for back in (0, 1)),
        "--word 0=invoke --word 1=ok",
        0,
        "result 1",
    ),
    "a word that is not there": (
        rows(put(1), get(1)),
        "--word GONE=nothing",
        0,
        "--word GONE=nothing: matched nothing",
    ),
    "a meaning that is none": (rows(put(1), get(1, err="X")), "--word X=fial", 254, "--word X=fial: matched nothing"),
    "a field that is not there": (events(*WRITTEN), "--field key=cell", 254, "--field key=cell: matched nothing"),
    "an ignored field that is not there": (rows(put(1), get(1)), "--field ignore=zone", 0, "matched nothing"),
    "a blank": (rows(put(1), get(1)), "--word 'X=<ok|fail>'", 254, "still has the blank"),
    "only some cas have an answer": (UNSWAPPED, "", 255, "--word ''=<true|false>"),
    "the others did not swap": (UNSWAPPED, "--word =false", 0, "cas ok false"),
    "the same in events": (
        events(*WRITTEN, ("cas", [5, 6], {}), ("cas", [1, 2], {"swapped": True})),
        "",
        255,
        "this cas has no answer",
    ),
    "a cas has a field of its own for the new value": (
        rows(put(1, **OK), cas(1, None, to=2, swapped=True), get(2, **OK)),
        "--field value=to",
        255,
        "several fields",
    ),
    "both fields are named": (
        rows(put(1, **OK), cas(1, None, to=2, swapped=True), get(2, **OK)),
        "--field value=to --field value=value",
        0,
        "VALID",
    ),
    "a transaction is answered with other steps": (
        edn("invoke txn [[:append 1 1] [:r 2 nil]]", "ok txn [[:append 1 1] [:r 1 [1]]]"),
        "--level serializable",
        1,
        "wrong-echo",
    ),
    "a list is read as a set": (
        edn(
            "invoke txn [[:append 1 2] [:append 1 1] [:r 1 nil]]", "ok txn [[:append 1 2] [:append 1 1] [:r 1 #{2 1}]]"
        ),
        "--level serializable",
        255,
        "log:2: a read was answered with a set or an object",
    ),
    "a queue is read as a set": (
        'op,value,result,start,end\nenqueue,1,,1,2\nread,,"{1}",3,4\n',
        "",
        255,
        "expected a list of the elements in",
    ),
    "a set is read as an object": (
        rows({"op": "add", "value": "a"}, {"op": "read", "result": {"a": True}}),
        "",
        255,
        "expected a list or a set",
    ),
    "a set is read as a set": (edn("invoke add 1", "ok add 1", "invoke read nil", "ok read #{1}"), "", 0, "VALID"),
    "nothing is an empty text": (rows(get(""), put("a"), get("a")), "", 0, "VALID"),
    "nothing is a dash": ("op,value,result,start,end\nget,-,-,1,2\nput,5,-,3,4\nget,-,5,5,6\n", "", 0, "VALID"),
    "a list beside others": (
        json.dumps({"run": {"faults": LISTS["faults"], "ops": LISTS["a"] + LISTS["b"]}}),
        "",
        0,
        "the list 'run.faults'",
    ),
    "two lists of operations": (json.dumps(LISTS), "", 255, "--field records=<a|b|faults>"),
    "both lists are named": (json.dumps(LISTS), "--field records=a,b", 0, "2 operations"),
    "markers in a table": (
        "op,value,start,end\n# warm up, then load\nwrite,1,1,2\nop,value,start,end\nPHASE 2,,,\nread,1,3,4\n",
        "",
        0,
        "line 2, 5",
    ),
    "markers in JSON": (
        f'Run of Tuesday\n{{"seed": 4}}\n{rows(put(1), put(2), get(1))}--- end ---\n',
        "",
        1,
        "line 1, 2, 6",
    ),
    "markers among events": ('{"type": "info", "f": "phase"}\n' + events(*WRITTEN), "", 0, "no operation: line 1"),
    "markers in EDN": ("{:phase :load}\n" + edn(*READ_EDN[:4]), "", 0, "no operation: line 1"),
    "a table for people": (
        "| op | value | start | end |\n|---|:--|---|---|\n"
        "| write | 1 | 09:59:59.9 | n/a |\n| read | 1 | 10:00:00 | 10:00:01 |\n",
        "",
        0,
        "2 operations",
    ),
    "times of day around midnight": ("op,value,start,end\nwrite,1,23:59:59,00:00:01\n", "", 255, "may pass midnight"),
    "one EDN map for each operation": (
        "{:op :write :value 1 :start 1 :end 2}\n{:op :read :value 3 :start 3 :end 4}\n",
        "",
        1,
        "garbage-read",
    ),
    "names with dots": (
        rows({"op": "put", "tags": {"db.value": 1}}, {"op": "get", "tags": {"db.value": 1}}),
        "--field value=tags.db.value",
        0,
        "result 1",
    ),
    "an empty column of values": ("op,value,result,start,end\nput,,,1,2\nget,,5,3,4\n", "", 255, "without an argument"),
    "outcomes as floats": ("op,value,start,end,status\nput,5,1,2,200.0\nget,5,3,4,200.0\n", "", 0, "VALID"),
    "carriage returns alone": ("op,value,start,end\rput,5,1,2\r", "", 255, "carriage returns alone"),
    "operations to leave out": (rows(put(1), {"op": "ping"}, get(1)), "--word ping=ignore", 0, "2 operations"),
    "Jepsen's events with client": (
        events(
            ("write", [7, 1], {}),
            ("write", [8, 2], {}),
            ("cas", [7, [1, 3]], {}),
            ("read", [7, None], {"value": [7, 3]}),
            process="client",
        ),
        "",
        0,
        "on 2 keys",
    ),
    "the same in EDN": (edn(*READ_EDN[:4]).replace(":process", ":client"), "", 0, "VALID"),
}
"""What is special -> the text, the options, the exit code, and a part of the output."""


@pytest.mark.slow
@pytest.mark.parametrize("name", LOGS)
def test_a_log_is_judged_refused_or_noted(name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    text, options, code, part = LOGS[name]
    (tmp_path / "log").write_text(text)
    got = invoke(["check", str(tmp_path / "log"), *shlex.split(options)])
    output = "".join(capsys.readouterr())
    assert (got, part in output, "Traceback" in output) == (code, True, False), output
