"""`capsize check` on files, folders and runs: output, error lines and exit codes."""

import json
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import orjson
import pytest

from capsize.api.checking.paths import parse_budget
from capsize.checker.budget import Budget
from capsize.cli import invoke
from capsize.errors import UsageError
from capsize.history.columns import History
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Operation
from capsize.history.verdict import Verdict

GOOD = """\
{:process 0, :type :invoke, :f :write, :value 4}
{:process 0, :type :ok, :f :write, :value 4}
{:process 1, :type :invoke, :f :read, :value nil}
{:process 1, :type :ok, :f :read, :value 4}
"""
BAD = GOOD.replace(":f :read, :value 4", ":f :read, :value 5")
NOTHING = "{:process 0, :type :invoke, :f :write, :value 4}\n"


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    (tmp_path / "good.edn").write_text(GOOD)
    (tmp_path / "bad.edn").write_text(BAD)
    (tmp_path / "nothing.edn").write_text(NOTHING)
    (tmp_path / "rubbish.edn").write_bytes(b"\x00\x01\x02")
    (tmp_path / "notes.md").write_text("not looked at")
    return tmp_path


def check(*words: object) -> int:
    return invoke(["check", *map(str, words)])


def test_a_valid_history_says_so_first_and_the_command_last(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert check(folder / "good.edn") == 0
    first, *_, last = capsys.readouterr().out.splitlines()
    assert first.startswith(f"VALID    {folder / 'good.edn'} · register · 2 operations on 1 key")
    assert last == f"  repeat  capsize check {folder / 'good.edn'}"


def test_an_invalid_history_says_why(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert check(folder / "bad.edn") == 1
    out = capsys.readouterr().out
    assert out.startswith("INVALID")
    assert "read 5" in out


def test_a_note_suggests_an_initial_value_if_reads_show_one(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "zero.edn"
    path.write_text("{:process 2, :type :invoke, :f :read}\n{:process 2, :type :ok, :f :read, :value 0}\n" + GOOD)
    assert check(path) == 1
    assert "if keys start as 0, not empty, use --model register=0" in capsys.readouterr().out
    assert check(path, "--model", "register=0") == 0
    path.write_text(BAD)
    assert check(path) == 1
    assert "keys start as" not in capsys.readouterr().out


def test_a_history_with_keys_in_only_some_operations_is_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    asked = [Operation(0, "write", "x", 1, 0, 1, "ok"), Operation(0, "read", None, None, 2, 3, "ok", 1)]
    write_jsonl(History.of(asked), tmp_path / "mixed.jsonl")
    assert check(tmp_path / "mixed.jsonl") == 254
    assert re.search(r"\b1 of 2 operations\b.*\bno key", capsys.readouterr().err)


def test_the_verdict_is_printed_before_it_is_explained(
    folder: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    printed: list[str] = []

    def explained(verdict: Verdict, *_: object, **__: object) -> Verdict:
        printed.append(capsys.readouterr().out)
        return verdict

    monkeypatch.setattr("capsize.checker.explain.explanation.explained", explained)
    assert check(folder / "bad.edn") == 1
    assert len(printed) == 1
    assert printed[0].startswith("INVALID  ")
    assert printed[0].count("\n") == 1


def test_nothing_invisible_reaches_the_terminal_and_nothing_endless(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    evil = "\x1b[2J\u202e" + "x" * 100_000
    events = [
        {"process": 0, "type": "invoke", "f": "write", "value": "fine", "time_ns": 1},
        {"process": 0, "type": "ok", "f": "write", "time_ns": 2},
        {"process": 1, "type": "invoke", "f": "read", "time_ns": 3},
        {"process": 1, "type": "ok", "f": "read", "result": evil, "time_ns": 4},
    ]
    lines = [orjson.dumps(event) for event in ({"capsize": "history", "version": 1}, *events)]
    (tmp_path / "evil.jsonl").write_bytes(b"\n".join(lines) + b"\n")
    assert check(tmp_path / "evil.jsonl") == 1
    out = capsys.readouterr().out
    assert "\x1b" not in out
    assert "\u202e" not in out
    assert "\\u001b[2J" in out
    assert max(map(len, out.splitlines())) < 5_000


def test_a_history_in_which_nothing_succeeded_is_unknown(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert check(folder / "nothing.edn") == 2
    assert "no operation succeeded: the history proves nothing" in capsys.readouterr().out


def test_a_history_of_adds_alone_is_unknown(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "adds.edn"
    path.write_text("".join(f"{{:process 0, :type {kind}, :f :add, :value 1}}\n" for kind in (":invoke", ":ok")))
    assert check(path) == 2
    assert re.search(r"\bno read\b.*written value", capsys.readouterr().out)


def test_transactions_are_judged_by_the_level_that_is_asked_for(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "list-append.edn"
    path.write_text(
        "{:process 0, :type :invoke, :f :txn, :value [[:append 5 1] [:r 5 nil]]}\n"
        "{:process 0, :type :ok, :f :txn, :value [[:append 5 1] [:r 5 [1]]]}\n"
    )
    assert check(path) == 2
    assert "no isolation level was given (--level)" in capsys.readouterr().out
    assert check(path, "--level", "strict-serializable") == 0
    assert check(path, "--level", "serialisable") == 254
    assert "did you mean 'serializable'?" in capsys.readouterr().err


def test_a_missing_level_is_reported_before_anomalies_that_only_some_levels_forbid(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    lines = [
        f"{{:process {n}, :type {kind}, :f :txn, :value [[:r 5 nil] [:w 5 {n}]]}}\n"
        for kind in (":invoke", ":ok")
        for n in (1, 2)
    ]
    (tmp_path / "lost.edn").write_text("".join(lines))
    assert check(tmp_path / "lost.edn") == 2
    first, reason, anomaly, *_ = capsys.readouterr().out.splitlines()
    assert first.startswith("UNKNOWN")
    assert "no isolation level was given (--level)" in reason
    assert anomaly.startswith("  lost-update")


def test_a_spent_budget_is_unknown_and_names_what_would_help(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    lines = [f"{{:process {n}, :type :invoke, :f :enqueue, :value {n or 1}}}\n" for n in range(9)]
    lines += [f"{{:process {n}, :type :ok, :f :enqueue, :value {n or 1}}}\n" for n in range(9)]
    for n in (4, 8):
        lines += [f"{{:process 0, :type {kind}, :f :dequeue, :value {n}}}\n" for kind in (":invoke", ":ok")]
    path = tmp_path / "queue.edn"
    path.write_text("".join(lines))
    assert check(path, "--budget", "20") == 2
    assert re.search(r"budget\b.*\bsteps\b.*\bpositions", capsys.readouterr().out)


def test_a_folder_is_judged_although_one_file_is_unreadable(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert check(folder) == 1
    output = capsys.readouterr()
    assert [line.split()[0] for line in output.out.splitlines() if str(folder) in line][:4] == [
        "INVALID", "VALID", "UNKNOWN", "ERROR",
    ]  # fmt: skip
    assert "4 histories: 1 valid, 1 invalid, 1 unknown, 1 error" in output.out
    errors = [line for line in output.err.splitlines() if line.startswith("capsize:")]
    (error,) = errors
    assert error.startswith(f"capsize: {folder / 'rubbish.edn'}:1: ")
    assert "b'\\x00\\x01\\x02'" in error
    assert re.search(r"capsize, Jepsen, Porcupine, etcd.*dbcop.*docs/reference/history-format\.md", error)


def test_an_error_is_graver_than_unknown(folder: Path) -> None:
    assert check(folder / "nothing.edn", folder / "rubbish.edn", folder / "nowhere.edn") == 255


def test_a_path_that_does_not_exist_exits_254(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert check(folder / "nowhere.edn") == 254
    assert capsys.readouterr().err.endswith("nowhere.edn: there is no such file or folder\n")


def test_a_model_that_a_run_would_not_be_judged_by_is_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "run.json").write_text('{"model": "cas-register", "config": {"workload": "register"}}')
    assert check(tmp_path, "-m", "kv") == 254
    output = capsys.readouterr().err
    assert output.startswith(f"capsize: --model: {tmp_path} ")
    assert re.search(r"\ba run\b.*own workload", output)
    assert check(tmp_path, "--format", "edn") == 254
    assert capsys.readouterr().err.startswith("capsize: --format: ")


def test_the_headline_of_a_run_has_its_operations_and_keys(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "run.json").write_text('{"model": "set", "config": {"workload": "set", "seed": 1}}')
    added = [Operation(0, "add", number % 3, number, 2 * number, 2 * number + 1, "ok") for number in range(7)]
    write_jsonl(History.of(added), tmp_path / "history.jsonl")
    assert check(tmp_path) == 2
    assert "set · 7 operations on 3 keys" in capsys.readouterr().out


def test_json_has_every_file_and_nothing_else_on_stdout(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert check(folder, "--json") == 1
    data = json.loads(capsys.readouterr().out)
    assert [Path(one["file"]).name for one in data["files"]] == ["bad.edn", "good.edn", "nothing.edn", "rubbish.edn"]
    assert [one["exit_code"] for one in data["files"]] == [1, 0, 2, 255]
    assert data["files"][0]["verdict"]["valid"] is False
    assert data["exit_code"] == 1


def test_an_unknown_model_and_unknown_operations_are_one_line(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert check(folder / "good.edn", "--model", "registre") == 254
    assert "unknown model 'registre'; did you mean 'register'?" in capsys.readouterr().err
    (folder / "odd.edn").write_text(GOOD.replace(":read", ":jump"))
    assert check(folder / "odd.edn") == 254
    assert "no model has the operations jump, write" in capsys.readouterr().err
    assert check(folder / "good.edn", "--format", "end") == 254


def test_a_folder_without_histories_is_one_line(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert check(tmp_path) == 254
    assert "no history in this folder" in capsys.readouterr().err


def run_folder(tmp_path: Path) -> Path:
    """Return a run of the store, in which 5 was read, which nobody wrote."""
    run = tmp_path / "store" / "register" / "20260101T000000Z-s7"
    run.mkdir(parents=True)
    (run / "run.json").write_text(json.dumps({"config": {"seed": 7, "workload": "register", "faults": []}}))
    events: list[dict[str, Any]] = [
        {"process": 0, "type": "invoke", "f": "write", "key": 1, "value": 4, "time_ns": 1},
        {"process": 0, "type": "ok", "f": "write", "key": 1, "time_ns": 2},
        {"process": 1, "type": "invoke", "f": "read", "key": 1, "time_ns": 3},
        {"process": 1, "type": "ok", "f": "read", "key": 1, "result": 5, "time_ns": 4},
    ]
    lines = [orjson.dumps(event) for event in ({"capsize": "history", "version": 1}, *events)]
    (run / "history.jsonl").write_bytes(b"\n".join(lines) + b"\n")
    return run


def test_a_run_of_the_store_is_judged_with_its_workload_even_when_it_was_cut(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run = run_folder(tmp_path)
    with (run / "history.jsonl").open("ab") as file:
        file.write(b'{"process":1,"ty')
    assert check(tmp_path / "store") == 1
    assert f"INVALID  {run} · register" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("text", "budget"),
    [
        ("", None),
        ("none", Budget(None, None)),
        ("50M", Budget(steps=50_000_000)),
        ("2GB", Budget(bytes=2_000_000_000)),
        ("1k,64mb", Budget(steps=1_000, bytes=64_000_000)),
    ],
)
def test_a_budget_is_steps_bytes_or_both(text: str, budget: Budget | None) -> None:
    assert parse_budget(text) == budget


@pytest.mark.parametrize("text", ["lots", "0", "1,2", "-3", "5MB,", "10s"])
def test_an_invalid_budget_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match="is not a budget; use"):
        parse_budget(text)


@pytest.mark.slow
def test_a_thousand_operations_are_judged_in_a_fresh_process_without_waiting_for_a_compiler(tmp_path: Path) -> None:
    lines: list[str] = []
    for number in range(500):
        for f, asked, output in (("write", number, number), ("read", "nil", number)):
            lines.append(f"{{:process 0, :type :invoke, :f :{f}, :value {asked}}}\n")
            lines.append(f"{{:process 0, :type :ok, :f :{f}, :value {output}}}\n")
    path = tmp_path / "thousand.edn"
    path.write_text("".join(lines))
    script = (
        "import sys\nfrom capsize.cli import main\ntry:\n    main()\n"
        "finally:\n    print('COMPILER', [name for name in ('numba', 'llvmlite') if name in sys.modules])"
    )
    command = [sys.executable, "-c", script, "check", str(path)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    assert "COMPILER []" in done.stdout


@pytest.mark.slow
@pytest.mark.parametrize(("text", "code"), [(GOOD, 0), (GOOD + BAD, 1)])
def test_a_small_history_is_judged_without_numba(tmp_path: Path, text: str, code: int) -> None:
    (tmp_path / "small.edn").write_text(text)
    program = (
        "import sys; from capsize.cli import invoke\n"
        "code = invoke(sys.argv[1:])\n"
        "print(code, *{'numba', 'llvmlite', 'rich'} & sys.modules.keys())"
    )
    words = [sys.executable, "-c", program, "check", str(tmp_path / "small.edn")]
    done = subprocess.run(words, capture_output=True, text=True, check=True)
    assert done.stdout.splitlines()[-1] == str(code)
