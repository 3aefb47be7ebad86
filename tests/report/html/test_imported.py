"""In every format, the place that the report names for an operation holds that operation."""

import html
import json
import re
import struct
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from capsize.cli import invoke
from capsize.history.formats import FORMATS, read_history
from capsize.history.formats.blocks import BLOCK_BYTES

OPERATIONS = [(1, "write", 7001), (0, "write", 7002), (1, "write", 7003), (0, "read", 7999)]
"""(client, f, value), one after the other. Each has its own value; the one that is read was never written."""
Op = tuple[int, int, str, int]
"""An operation after its place in `OPERATIONS`."""
NUMBERED: list[Op] = [(at, *op) for at, op in enumerate(OPERATIONS)]
SESSIONS = [[op for op in NUMBERED if op[1] == client] for client in (0, 1)]
Files = dict[str, str | bytes]
CALL = "@{}@"
"""Stands in a text on the line where the operation with this value begins; it is removed before the text is saved."""


def events(call: str, answer: str) -> str:
    lines = []
    for at, client, f, value in NUMBERED:
        words = {"p": client, "f": f, "v": value, "arg": value if f == "write" else "null", "t": 2 * at * 10**9}
        lines += [CALL.format(value) + call % words, answer % (words | {"t": (2 * at + 1) * 10**9})]
    return "\n".join(lines) + "\n"


def each(line: Callable[..., str], operations: list[Op] = NUMBERED, between: str = "\n") -> str:
    return between.join(CALL.format(op[3]) + line(*op) for op in operations) + "\n"


def etcd_record(at: int, client: int, f: str, value: int) -> str:
    span, held = {"Start": "k", "End": "", "Limit": 0}, {"Value": str(value)}
    put = {"Type": "put-operation", "Put": {"Key": "k", "Value": held, "LeaseID": 0}}
    asked: Any = {"Type": "txn", "Txn": {"Conditions": None, "OperationsOnSuccess": [put], "OperationsOnFailure": None}}
    output: Any = {"Revision": at + 2, "Txn": {"Failure": False, "Results": [{}]}}
    if f == "read":
        entry = {"Key": "k", "Value": held, "ModRevision": at + 1, "Version": at}
        asked, output = {"Type": "range", "Range": span}, {"Revision": at + 1, "Range": {"KVs": [entry], "Count": 1}}
    record = {"ClientId": client, "Input": asked, "Call": 2 * at * 10**9, "Output": output}
    return json.dumps(record | {"Return": (2 * at + 1) * 10**9}, indent=2)


def dbcop_json(new_line: str) -> str:
    def transaction(op: Op) -> str:
        event = json.dumps({op[2].title(): {"variable": 0, "version": op[3]}})
        return f'{{{CALL.format(op[3]) if new_line else ""}"events": [{new_line}{event}], "committed": true}}'

    sessions = (f"[{f',{new_line}'.join(map(transaction, session))}]" for session in SESSIONS)
    return f'\n{{"params": {{"id": 0}},{new_line}"data": [{f",{new_line}".join(sessions)}]}}'


def dbcop_binary() -> bytes:
    data = struct.pack("<9q", *[0] * 8, len(SESSIONS))
    for session in SESSIONS:
        data += struct.pack("<q", len(session))
        data += b"".join(struct.pack("<q?qq??", 1, f == "write", 0, value, True, True) for _, _, f, value in session)
    return data


def cobra_log(session: list[Op]) -> Iterator[bytes]:
    for at, _, f, value in session:
        done = (b"W", value, 0, 0) if f == "write" else (b"R", 1, value, 0, 0)
        yield struct.pack(f">cQc{len(done) - 1}QcQ", b"S", at, *done, b"C", at)


JSON_EVENT = '{"process": %(p)d, "type": "TYPE", "f": "%(f)s",\n "value": VALUE}'
JSON_EVENTS = events(
    JSON_EVENT.replace("TYPE", "invoke").replace("VALUE", "%(arg)s"),
    JSON_EVENT.replace("TYPE", "ok").replace("VALUE", "%(v)d"),
)
JEPSEN_TEXT = events("%(p)d\t:invoke\t:%(f)s\t%(arg)s", "%(p)d\t:ok\t:%(f)s\t%(v)d").replace("null", "nil")
CASES: dict[str, Files] = {
    "capsize": {"h.jsonl": '{"capsize": "history", "version": 1}\n' + events(
        '{"process":%(p)d,"type":"invoke","f":"%(f)s","value":%(arg)s,"time_ns":%(t)d}',
        '{"process":%(p)d,"type":"ok","f":"%(f)s","result":%(v)d,"time_ns":%(t)d}',
    )},
    "operations": {"h.csv": "client,op,value,result,start,end\n" + each(
        lambda at, p, f, v: f"{p},{f},{f'{v},' if f == 'write' else f',{v}'},{2 * at},{2 * at + 1}", NUMBERED[::-1]
    )},
    "json": {"h.json": "\n" + JSON_EVENTS},
    "json on one line": {"h.json": "\n" + re.sub(r"@\d+@|\n", "", JSON_EVENTS)},
    "edn": {"h.edn": "; a comment\n" + events(
        "{:process %(p)d, :type :invoke, :f :%(f)s,\n :value %(arg)s}",
        "{:process %(p)d, :type :ok, :f :%(f)s, :value %(v)d}",
    ).replace("null", "nil")},
    "jepsen-text": {"h.txt": "\n" + JEPSEN_TEXT},
    "etcd-log": {"h.log": re.sub(r"(?m)^(?=.)", "INFO  jepsen.util - ", JEPSEN_TEXT)},
    "etcd-report": {f"client-{n}/operations.json": each(etcd_record, session) for n, session in enumerate(SESSIONS)},
    "etcd-report of one file": {"all.json": each(etcd_record, NUMBERED[::-1])},
    "sessions": {"h.txt": each(lambda at, p, f, v: f"{f[0]}(0,{v},{p},{at})\nr(1,0,{p},{at})", between="\n\n")},
    "sessions with dashes": {"h.txt": "=====\n".join(
        each(lambda at, p, f, v: f"{f[0]} 0 {v}\nr 1 ?", session, "\n\n-----\n") for session in SESSIONS
    )},
    "dbcop": {"h.json": dbcop_json("\n")},
    "dbcop on one line": {"h.json": dbcop_json("")},
    "dbcop as text": {"h.hist": "// a comment\n" + "---\n".join(
        each(lambda at, p, f, v: f"[x{':=' if f == 'write' else '=='}{v}]", session) for session in SESSIONS
    )},
    "dbcop as bytes": {"h.bincode": dbcop_binary()},
    "cobra": {f"T{n}.log": b"".join(cobra_log(session)) for n, session in enumerate(SESSIONS)},
    "bench": {"h.txt": "# kind=reg\n" + each(
        lambda at, p, f, v: f"{p} {f[0]} 0 {v if f == 'write' else '-'} - {2 * at} {2 * at + 1} o {v}",
        NUMBERED[::-1], "\n\n",
    )},
}  # fmt: skip


def reported(folder: Path, case: str) -> tuple[Path, dict[int, str]]:
    """Save the files of a case; return their report, and the true place of each operation by its value."""
    files, places = CASES[case], dict.fromkeys((value for _, _, value in OPERATIONS), "")
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_bytes(text if isinstance(text, bytes) else re.sub(r"@\d+@", "", text).encode())
        for value in places:
            if isinstance(text, str) and CALL.format(value) in text:
                line = len(text.partition(CALL.format(value))[0].split("\n"))
                places[value] = f"line {line}" + f" of {name}" * (len(files) > 1)
            elif isinstance(text, bytes) and len(files) > 1 and struct.pack(">Q", value) in text:
                places[value] = name
    form = case.split()[0]
    level = ["--level", "serializable"] * (form in ("sessions", "dbcop", "cobra"))
    page = folder / "report.html"
    assert invoke(["check", str(folder / next(iter(files))), "--format", form, *level, "--report", str(page)]) == 1
    return page, places


def test_every_format_has_a_case() -> None:
    assert FORMATS.keys() <= CASES.keys()


@pytest.mark.parametrize("case", CASES)
def test_the_place_that_the_report_names_holds_the_operation(tmp_path: Path, case: str) -> None:
    page, places = reported(tmp_path, case)
    text = page.read_text()
    data = json.loads(re.findall(r'<script type="application/json"[^>]*>(.*?)</script>', text, re.DOTALL)[0])
    columns, named = data["columns"], {}
    for row in range(len(OPERATIONS)):
        shown = [data["values"][code] for name in ("argument", "result") if (code := columns[name][row]) >= 0]
        line = [f"line {columns['line'][row]}"] if "line" in columns else []
        file = [data["words"][columns["file"][row]]] if "file" in columns else []
        named[int(re.findall(r"7\d{3}", str(shown))[0])] = " of ".join(line + file)
    assert named == places, "the timeline"
    proof = html.unescape(re.sub(r"<pre.*?</pre>|<[^>]*>", "", text[text.index("<body>") :], flags=re.DOTALL))
    assert re.search(rf"\bp0 · {places[7999] and places[7999] + ' · '}ok", proof), "the bar of the wrong read"
    assert any(places.values()) or not re.search(r"\bline \d", proof)


def test_lines_are_counted_across_the_blocks_of_a_large_file(tmp_path: Path) -> None:
    lines = ["# kind=reg", *(f"0 w 0 {n} - {2 * n} {2 * n + 1} o -" if n % 7 else "" for n in range(2, 25_000))]
    (tmp_path / "h.txt").write_text("\n".join(lines))
    assert (tmp_path / "h.txt").stat().st_size > 2 * BLOCK_BYTES
    history = read_history(tmp_path / "h.txt")
    assert history.first_lines.tolist() == [op.value for op in history]


@pytest.mark.browser
@pytest.mark.parametrize("case", ["etcd-report", "cobra"])
def test_the_details_name_one_of_several_files(tmp_path: Path, open_page: Callable[..., Any], case: str) -> None:
    report, places = reported(tmp_path, case)
    page = open_page(report)
    page.evaluate("location.hash = '#op-2'")
    details = page.locator("dt:text-is('in the file') + dd")
    assert details.inner_text() == places[7003 if case == "etcd-report" else 7001]
