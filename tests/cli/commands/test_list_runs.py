"""`capsize list runs`: one line for each run."""

import json

from capsize.cli import invoke
from capsize.history.store import link_latest, write_json
from capsize.history.suite_record import Result, ResultRow, SuiteRecord


def listed(store, capsys):
    assert invoke(["list", "runs", "--json", "--store", str(store)]) == 0
    return json.loads(capsys.readouterr().out)["runs"]


def stored_test(store, name, **facts):
    (folder := store / "register" / name).mkdir(parents=True)
    write_json(folder / "run.json", facts)
    link_latest(folder)
    return f"register/{name}"


def test_a_run_is_one_row_with_the_folder_of_its_verdict(tmp_path, capsys):
    name = "20260102T000000Z-s1"
    good, bad, _earlier_try = (stored_test(tmp_path, f"{name}-{test}", suite=name) for test in "abc")
    rows = ResultRow("a", Result.PASSED, folder=good), ResultRow("b", Result.FAILED, folder=bad, anomaly="stale-read")
    SuiteRecord(name, "raft", "register", 1, "capsize run", "", "", tests=rows, exit_code=1, folder=bad).write(tmp_path)
    tests = [str(tmp_path / good), str(tmp_path / bad)]
    assert listed(tmp_path, capsys) == [{"name": tests[1], "says": "INVALID", "more": "capsize run", "tests": tests}]


def test_runs_are_listed_once_each_oldest_first(tmp_path, capsys):
    later, earlier = (stored_test(tmp_path, f"20260101T00000{second}Z-s1") for second in (5, 3))
    assert [row["name"] for row in listed(tmp_path, capsys)] == [str(tmp_path / earlier), str(tmp_path / later)]
    assert listed(tmp_path / "nowhere", capsys) == []
