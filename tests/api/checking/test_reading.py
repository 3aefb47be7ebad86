"""`capsize check --read`, `capsize init --reader`, and what a refusal and a verdict show of a log."""

import json
import re
from pathlib import Path

import pytest

from capsize.cli import invoke

Capture = pytest.CaptureFixture[str]
IMPORT = "import re\nfrom capsize.history.logs import answer, call, operation\n"
TABLE = "who,verb,val,t0,t1\nann,save,red,1,2\nann,save,blue,3,4\nbo,load,red,5,6\n"
BY_ROW = """
def convert(row):
    part = {"result": row["val"]} if row["verb"] == "load" else {"value": row["val"]}
    op = {"save": "write", "load": "read"}[row["verb"]]
    return operation(op, client=row["who"], start=row["t0"], end=row["t1"], **part)
"""


@pytest.fixture(autouse=True)
def _in_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def read(log: str, function: str, *options: str) -> int:
    Path("log").write_text(log)
    Path("mine.py").write_text(IMPORT + function)
    return invoke(["check", "log", "--read", "mine.py:convert", *options])


KINDS = {
    "rows": (TABLE, BY_ROW),
    "lines of text, joined by client": (
        "starting up\nc1 > set red\nc1 < done\nc1 > set blue\nc1 < done\nc2 > get\nc2 < red\n",
        """
def convert(line):
    if match := re.match(r"(\\w+) > (\\w+) ?(\\w+)?", line):
        return call(match[2], client=match[1], value=match[3])
    if match := re.match(r"(\\w+) < (\\w+)", line):
        return answer(client=match[1], result=match[2])
""",
    ),
    "lines with an end and a duration": (
        "10:00:01 write red 5ms\n10:00:02 write blue 900us\n10:00:03 read red 0.5s\n",
        """
def convert(line):
    end, op, value, took = line.split()
    return operation(op, end=end, duration=took, value=value, result=value)
""",
    ),
    "EDN maps, joined by id": (
        '{:n 1 :ask {:put "red"}}\n{:n 2 :ask {:put "pink"}}\n{:n 1}\n{:n 2}\n{:n 3 :ask {:put "blue"}}\n{:n 3}\n'
        '{:n 4 :ask {:get nil}}\n{:n 4 :got "red"}\n',
        """
def convert(event):
    for op, value in event.get("ask", {}).items():
        return call(op, id=event["n"], value=value)
    return answer(id=event["n"], result=event.get("got"))
""",
    ),
    "several for one JSON value": (
        '[[1, "red", "blue"], [5, "red"]]',
        """
def convert(batch):
    at, *values = batch
    if at == 5:
        yield operation("read", result=values[0], start=5, end=6)
        return
    for step, value in enumerate(values):
        yield operation("write", value=value, start=2 * step, end=2 * step + 1)
""",
    ),
}


@pytest.mark.parametrize("kind", KINDS)
def test_a_function_reads_each_kind_of_record(kind: str) -> None:
    log, function = KINDS[kind]
    assert read(log, function) == 1
    assert read("blue".join(log.rsplit("red", 1)), function) == 0


@pytest.mark.parametrize("keyword", ["return", "yield"])
def test_an_exception_names_the_record_and_the_line_of_the_function(keyword: str, capsys: Capture) -> None:
    assert read(TABLE.replace("load", "drop"), BY_ROW.replace("return", keyword)) == 255
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith(
        'capsize: log:4: the function raised KeyError: \'drop\' (mine.py:6) for the record {"who": "bo"'
    )


@pytest.mark.parametrize(
    ("function", "code", "message"),
    [
        ("def convert(row): return row", 255, "log:2: the function returned {"),
        ("def convert(row): pass", 255, "returned nothing for all 3 records"),
        ("def convert(row): return next(iter(()))", 255, "log:2: the function raised StopIteration"),
        ("def convert(row): return answer(client=1)", 255, "log:2: 1 has an answer without a call"),
        ("def convert(row): return operation('read', start=1, end=2, reslt=3)", 255, "unexpected keyword argument"),
        ("def other(row): pass", 254, "mine.py has no function 'convert'"),
        ("def convert(row)", 254, "mine.py cannot be loaded: SyntaxError"),
    ],
)
def test_a_wrong_function_gets_one_line(function: str, code: int, message: str, capsys: Capture) -> None:
    assert read(TABLE, function) == code
    (line,) = capsys.readouterr().err.splitlines()
    assert message in line


def test_the_verdict_shows_each_kind_of_operation_and_what_was_skipped(capsys: Capture) -> None:
    function = BY_ROW.replace("    part =", "    print(row)\n    if row['who'] == 'cy': return None\n    part =")
    assert read(TABLE + "cy,ping,,7,8\nbo,load,,9,10\n", function, "--json") == 1
    (file,) = json.loads(capsys.readouterr().out)["files"]
    kinds = [(each["count"], each["f"], each["answer"], each["line"]) for each in file["read_as"]]
    assert kinds == [(2, "write", "", 2), (1, "read", "", 4), (1, "read", "nothing", 6)]
    assert file["read_as"][1]["example"] == 'client bo, result "red", 5 → 6'
    assert any(re.search(r"returned nothing\D*1 of 5\b.*\bline 5$", note) for note in file["notes"])


def test_a_refusal_shows_the_fields_and_leaves_the_meanings_blank(capsys: Capture) -> None:
    Path("log").write_text(
        "client,op,item,start,end,status\n1,put,a,1,2,OK\n1,peek,b,3,4,HIT\n2,put,c,5,6,OK\n2,put,d,7,8,OK\n"
    )
    assert invoke(["check", "log"]) == 255
    lines = [" ".join(line.split()) for line in capsys.readouterr().err.splitlines()]
    assert {'item not read "a", "b", "c"', 'status outcome "OK", "HIT"'} <= set(lines)
    options = [line for line in lines if line.startswith("--")]
    assert options == ["--word peek=<OPERATION>", "--word HIT=<ok|fail|info|nothing|false>"]
    assert lines[-1].endswith("capsize init --reader log")


def test_init_writes_a_function_with_the_fields_of_the_log_and_keeps_it(capsys: Capture) -> None:
    Path("my log.csv").write_text(
        "client,op,key,item,start,end\n1,save,x,red,1,2\n1,save,x,blue,3,4\n2,get,x,red,5,6\n"
    )
    assert invoke(["init", "--reader", "my log.csv"]) == 0
    assert "then   capsize check 'my log.csv' --read read_my_log.py:convert" in capsys.readouterr().out
    file, command = Path("read_my_log.py"), ["check", "my log.csv", "--read", "read_my_log.py:convert"]
    source = file.read_text()
    assert re.search(r'#   item +"red", "blue"', source)
    assert invoke(command) == 254
    assert "FILL_IN" in capsys.readouterr().err
    for meaning in ('"put"', 'record["item"]', 'record["item"]', '"ok"'):
        source = source.replace("FILL_IN", meaning, 1)
    file.write_text(source)
    assert invoke(["init", "--reader", "my log.csv"]) == 0
    assert invoke(command) == 1


def test_the_functions_of_the_manual_read_its_logs() -> None:
    page = (Path(__file__).parents[3] / "docs" / "reference" / "log-format.md").read_text()
    enums, versions = re.findall(r"```json\n(.*?)```\n```python\n(.*?)```", page, re.DOTALL)
    assert [read(*enums), read(*versions)] == [0, 0]
    assert read(enums[0].replace('{"ReadOk": "red"}', '{"ReadOk": null}'), enums[1]) == 1
    again = '{"op": "put", "key": "a", "value": "blue", "version": 0, "err": "", "t0": 50, "t1": 60}'
    assert read(versions[0] + again, versions[1]) == 1


def test_a_word_that_no_file_has_gets_a_warning(capsys: Capture) -> None:
    head = "op,value,start,end,status\nwrite,1,1,2,ok\nread,1,3,4,"
    Path("one").write_text(f"{head}ok\n")
    Path("two").write_text(f"{head}HIT\n")
    assert invoke(["check", "one", "two", "--word", "HIT=ok"]) == 0
    assert invoke(["check", "one", "two", "--word", "HIT=ok", "--word", "MISS=nothing"]) == 0
    assert "--word MISS=nothing: matched nothing in any file" in capsys.readouterr().err


@pytest.mark.parametrize(
    "log",
    [
        "op,value,start,end,request_id\nwrite,1,1,2,r-17\nwrite,2,3,4,r-18\nread,1,5,6,r-19\n",
        "".join(
            f'{{:process 0, :type :{kind}, :f :{f}, :value {value}, :request_id "r-{number}"}}\n'
            for number, (f, value) in enumerate([("write", 1), ("write", 2), ("read", 1)], 17)
            for kind in ("invoke", "ok")
        ),
    ],
)
def test_the_report_shows_the_own_fields_of_an_operation(log: str) -> None:
    Path("log").write_text(log)
    assert invoke(["check", "log", "--report", "page.html"]) == 1
    assert re.search(r'class="evidence">[^<]*request_id &#34;r-19&#34;', Path("page.html").read_text())
