"""`capsize check` on logs of people's own clients: the right verdict, or a refusal that names the option to fill in."""

import json
import shlex
from pathlib import Path

import pytest

from capsize.cli import invoke

HEAD = "client,op,key,value,result,start,end"


def table(*rows: str, head: str = HEAD) -> str:
    return "\n".join([head, *rows, ""])


def answered(read: str, word: str, column: str) -> str:
    """Return a table in which `b` replaced `a`, then a read showed `read`; each row has `word` in one more column."""
    rows = ["0,put,x,a,,10,20", "0,put,x,b,,30,40", f"1,get,x,,{read},50,60"]
    return table(*(f"{row},{word}" for row in rows), head=f"{HEAD},{column}")


def events(*fields: str) -> str:
    """Return JSON lines for a write of 1, a write of 2, and a read; `fields` are those of the six events."""
    asked = [(0, "write"), (0, "write"), (1, "read")]
    kinds = [(process, f, kind) for process, f in asked for kind in ("invoke", "ok")]
    lines = [
        {"process": process, "f": f, "type": kind, **json.loads(more or "{}")}
        for (process, f, kind), more in zip(kinds, fields, strict=True)
    ]
    return "\n".join(map(json.dumps, lines))


VERSIONED = events('{"value": 1}', "", '{"value": 2}', "", "", '{"value": {"v": 2, "at": 9}}')
NAMED = "worker_id,action,account,payload,got,t0,t1\n0,put,a,1,,10,20\n0,put,b,2,,30,40\n1,get,a,,1,50,60\n"
LOGS: dict[str, tuple[str, str, int, str]] = {
    "OK is no error": (answered("a", "OK", "err"), "", 1, "stale-read"),
    "none is no error": (answered("a", "none", "error"), "", 1, "stale-read"),
    "200 is no error": (answered("a", "200", "err"), "", 1, "stale-read"),
    "acked is a success": (answered("a", "Acked", "status"), "", 1, "stale-read"),
    "an error that the user calls harmless": (
        table("0,put,x,a,,10,20,ok,retried", "1,get,x,,,30,40,ok,", head=f"{HEAD},status,error"),
        "--word retried=ok", 1, "stale-read",
    ),
    "a lost key as an error": (
        table("0,put,x,a,,10,20,", "1,get,x,,,30,40,ErrNoKey", head=f"{HEAD},err"), "", 1, "stale-read",
    ),
    "a lost key as a status": (
        table("0,put,x,a,,10,20,200", "1,get,x,,,30,40,404", head=f"{HEAD},status"), "", 1, "stale-read",
    ),
    "a lost key as a sentence": (
        table("0,put,x,a,,10,20,", "1,get,x,,,30,40,pq: no such row", head=f"{HEAD},err"), "", 1, "stale-read",
    ),
    "an error of a read in words of its own": (
        table("0,put,x,a,,10,20,", "1,get,x,,a,22,25,", "1,get,x,,,30,40,gone", head=f"{HEAD},err"),
        "", 0, "1 get that ended with 'gone'; if that is an answer, add --word gone=<nothing|fail|info>",
    ),
    "the same with its meaning": (
        table("0,put,x,a,,10,20,", "1,get,x,,a,22,25,", "1,get,x,,,30,40,gone", head=f"{HEAD},err"),
        "--word gone=nothing", 1, "stale-read",
    ),
    "a key that is not there": (
        table("1,get,x,,not found,1,2", "0,put,x,a,,10,20", "1,get,x,,a,30,40"), "", 0,
        "1 answer 'not found' counts as empty",
    ),
    "a sentence that was read": (
        table("1,get,x,,sorry no luck,1,2", "0,put,x,a,,10,20", "1,get,x,,a,30,40"), "", 255,
        "--word 'sorry no luck'=<nothing|fail|info>",
    ),
    "the answer beside how it went": (
        table("0,put,x,a,ok,10,20", "1,get,x,a,ok,30,40", "1,get,y,,not_found,50,60"), "", 0, "VALID",
    ),
    "0 and 1 as a status": (answered("b", "0", "status"), "", 255, "--word 0=<ok|fail|"),
    "0 as no error": (answered("b", "0", "status"), "--field error=status", 0, "VALID"),
    "1 in a column called ok": (answered("b", "1", "ok"), "", 0, "VALID"),
    "an outcome in words of its own": (answered("b", "ACK", "status"), "", 255, "--word ACK=<ok|fail|"),
    "the same with the meaning": (answered("a", "ACK", "status"), "--word ACK=ok", 1, "stale-read"),
    "Some(a)": (table("0,put,x,a,,1,2", "1,get,x,,Some(a),3,4"), "", 255, "--field result=result:<"),
    "Some(a), named": (
        table("0,put,x,a,,1,2", "1,get,x,,Some(a),3,4"), "--field 'result=result:Some(*)'", 0, "VALID",
    ),
    "base64": (table("0,put,x,red,,1,2", "1,get,x,,cmVk,3,4"), "", 255, "--field result=result:<base64|"),
    "base64, named": (table("0,put,x,red,,1,2", "1,get,x,,cmVk,3,4"), "--field result=result:base64", 0, "VALID"),
    "bytes of Python": (table("0,put,x,red,,1,2", "1,get,x,,b'red',3,4"), "", 0, "VALID"),
    "names of its own": (
        NAMED, "", 255,
        "so write a function",
    ),
    "names of its own, named": (
        NAMED, "--field start=t0 --field end=t1 --field key=account --field value=payload --field result=got", 0,
        "VALID",
    ),
    "an unknown column": (
        table("0,put,x,a,,1,2,7", "1,get,x,,a,3,4,8", head=f"{HEAD},zone"), "", 0, "the field 'zone'",
    ),
    "operations of its own": (
        table("0,inc,x,1,,1,2", "0,read,x,,1,3,4"), "--word inc=incr", 0, "VALID",
    ),
    "the end is called response": (
        table("0,put,x,a,,1,2", "1,get,x,,a,3,4", head="client,op,key,value,result,invoke_time,response_time"), "", 0,
        "VALID",
    ),
    "a response time is a duration": (
        table("0,put,x,a,,1,2,1", "1,get,x,,a,3,4,2", head=f"{HEAD},response_time"), "", 0, "VALID",
    ),
    "times in microseconds": (
        table("0,put,x,a,,1000000,2000000", "1,get,x,,,3000000,4000000", head=HEAD + "_us"), "", 1, "✗ 4.000 s",
    ),
    "answers with a version": (
        VERSIONED, "", 255, "--field result=value.<NAME>",
    ),
    "answers with a version, named": (VERSIONED, "--field result=value.v", 0, "VALID"),
    "answers and keys with other names": (
        events('{"arg": 1, "reg": "x"}', "", '{"arg": 2, "reg": "y"}', "", '{"reg": "x"}', '{"output": 1}'), "", 0,
        "3 operations on 2 keys",
    ),
    "keys that have to be named": (
        events('{"value": 1, "cell": "x"}', "", '{"value": 2, "cell": "y"}', "", '{"cell": "x"}', '{"value": 1}'),
        "", 255, "--field <ignore|key>=cell",
    ),
    "keys that are named": (
        events('{"value": 1, "cell": "x"}', "", '{"value": 2, "cell": "y"}', "", '{"cell": "x"}', '{"value": 1}'),
        "--field key=cell", 0, "VALID",
    ),
    "operations in an object": (
        json.dumps({"seed": 3, "ops": [{"op": "write", "value": 1, "start": 1, "end": 2},
                                       {"op": "read", "result": 1, "start": 3, "end": 4}]}, indent=1),
        "", 0, "VALID",
    ),
    "a first field called data": (
        '{"data": 1, "op": "write", "start": 1, "end": 2}\n{"data": 1, "op": "read", "start": 3, "end": 4}',
        "--field value=data", 0, "VALID",
    ),
    "an answer that only says how it went": (
        '{"op": "get", "start": 1, "end": 2, "out": {"sure": "yes"}}\n'
        '{"op": "put", "value": 7, "start": 3, "end": 4, "out": {"sure": "yes"}}\n'
        '{"op": "get", "start": 5, "end": 6, "out": {"sure": "yes", "got": 7}}',
        "--field result=out.got --field outcome=out.sure", 0, "VALID",
    ),
    "reads that show all that was written": (
        events('{"value": 1}', "", '{"value": 2}', "", "", '{"value": [1, 2]}'), "", 255,
        "it is a set or a list: --word write=<add|append>",
    ),
    "the same as a set": (
        events('{"value": 1}', "", '{"value": 2}', "", "", '{"value": [1, 2]}'), "--word write=add", 0, "VALID",
    ),
    "an unknown column with outcomes": (
        table("0,put,x,a,,1,2,200", "1,get,x,,a,3,4,503", head=f"{HEAD},http"), "", 255,
        "--field <PART>=http",
    ),
    "a request and a response": (
        '{"request": {"op": "put", "key": "x", "value": "a"}, "response": {"status": 200}, "start": 1, "end": 2}\n'
        '{"request": {"op": "get", "key": "x"}, "response": {"status": 404}, "start": 3, "end": 4}',
        "", 1, "stale-read",
    ),
    "a table with calls and answers": (
        table("1,0,invoke,write,1", "2,0,ok,write,1", "3,0,invoke,write,2", "4,0,ok,write,2", "5,1,invoke,read,",
              "6,1,ok,read,1", head="time,process,type,op,value"), "", 1, "(line 6)",
    ),
    "what a service that runs tests has printed": (
        "".join(f"2026-01-02T03:04:05.0000000Z {line}\n" for line in (
            "##[group]Run tests", "INFO jepsen.util - 0\t:invoke\t:write\t1", "INFO jepsen.util - 0\t:ok\t:write\t1",
            "INFO jepsen.util - 1\t:invoke\t:read\tnil", "INFO jepsen.util - 1\t:ok\t:read\t1",
        )), "", 0, "VALID",
    ),
    "an unknown part": (NAMED, "--field answer=got", 254, "expected PART=NAME, as in result=output.value"),
    "a part that is not there": (
        table("0,put,x,a,,1,2"), "--field key=kee", 255, "--field: no 'kee' among 'client', 'op'",
    ),
    "a format with fixed names": ("w 1 7\n=====\nr 1 7\n", "--field key=x", 254, "whose fields have fixed names"),
}  # fmt: skip
"""What is special -> the text, the options, the exit code, and a part of the output."""


@pytest.mark.parametrize("name", LOGS)
def test_a_log_has_the_right_verdict_or_the_option(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    text, options, code, part = LOGS[name]
    path = tmp_path / "log"
    path.write_text(text)
    assert invoke(["check", str(path), *shlex.split(options)]) == code, capsys.readouterr()
    out, err = capsys.readouterr()
    assert part in out + err
    assert "Traceback" not in err


MAELSTROM = "{:type :%s, :process 0, :f :echo, :value %s}\n"


def test_an_echo_of_maelstrom_is_the_text_in_its_answer(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    for echoed, code in (("a b", 0), ("a c", 1)):
        answer = f'{{:type "echo_ok", :echo "{echoed}", :msg_id 1}}'
        path.write_text(MAELSTROM % ("invoke", '"a b"') + MAELSTROM % ("ok", answer))
        assert invoke(["check", str(path), "--checker", "echo"]) == code
