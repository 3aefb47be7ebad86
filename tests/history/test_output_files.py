"""No option replaces a file that capsize did not write, and each replaces its own output."""

import json
from pathlib import Path

import pytest

from capsize import api
from capsize.cli import invoke
from capsize.errors import UsageError
from capsize.history import store
from capsize.history.output_files import Output

SIMULATE = "simulate --runs 1 --seed 1 --nodes 3 --operations 20 --workers 1"
CHEAP = [
    *(f"check h.jsonl {flag}" for flag in ("--junit", "--summary", "--report")),
    *(f"{SIMULATE} {flag}" for flag in ("--junit", "--summary", "--report", "--save-schedule")),
    "trace --script figure-8 --html",
]
REAL = ["run --junit", "run --summary", "campaign --junit", "campaign --summary", "replay . --junit"]


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("GITHUB_STEP_SUMMARY", raising=False)
    events = ({"process": 0, "type": kind, "f": "write", "key": 1, "value": 1} for kind in ("invoke", "ok"))
    Path("h.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))
    Path("mine.html").write_text("my work")


@pytest.mark.slow
@pytest.mark.parametrize("command", CHEAP + REAL)
def test_a_foreign_file_is_refused_and_kept(command, capsys):
    assert invoke([*command.split(), "mine.html"]) == 254
    assert "mine.html exists" in capsys.readouterr().err
    assert Path("mine.html").read_text() == "my work"
    assert not Path("store").exists()


@pytest.mark.slow
@pytest.mark.parametrize("command", CHEAP)
def test_an_empty_file_and_an_earlier_output_are_replaced(command):
    path = Path("out.html")
    path.touch()
    assert invoke([*command.split(), "out.html"]) in (0, 2)
    path.write_text(path.read_text() + "the earlier one")
    assert invoke([*command.split(), "out.html"]) in (0, 2)
    assert "the earlier one" not in path.read_text()


def test_the_api_refuses_too():
    with pytest.raises(UsageError, match="--summary"):
        api.check("h.jsonl", summary="h.jsonl")


def test_a_folder_of_reports_keeps_a_foreign_page():
    Path("mine.html").rename("h.jsonl.html")
    invoke(["check", "h.jsonl", "--report", "."])
    assert Path("h.jsonl.html").read_text() == "my work"


@pytest.mark.slow
def test_shrink_keeps_a_foreign_file():
    mutant = ["--mutant", "read.leader_local", "--runs", "30", "--workers", "1", "--seed", "1", "--store", "store"]
    assert invoke(["simulate", *mutant]) == 1
    assert invoke(["shrink", "store/latest", "--out", "mine.html"]) == 254
    assert Path("mine.html").read_text() == "my work"


def test_the_summary_of_a_github_step_only_grows(monkeypatch):
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", str(Path("mine.html").absolute()))
    for flags in ([], ["--summary", "mine.html"]):
        assert invoke(["check", "h.jsonl", *flags]) == 2
    text = Path("mine.html").read_text()
    assert text.startswith("my work")
    assert text.count("capsize check:") == 2


@pytest.mark.parametrize(
    ("kind", "text", "is_ours"),
    [
        (Output.JUNIT, '<?xml version="1.0" encoding="UTF-8"?>\n<testsuites name="capsize run kv" tests="1">', True),
        (Output.JUNIT, '<?xml version="1.0" encoding="utf-8"?><testsuites name="pytest tests">', False),
        (Output.SUMMARY, "## ⚠️ capsize campaign: 1 unknown\n", True),
        (Output.SUMMARY, "## How capsize run works\n", False),
        (Output.SCHEDULE, '{"version": 1, "steps": []}', False),
    ],
)
def test_similar_files_are_told_apart(kind, text, is_ours):
    Path("file").write_text(text)
    assert kind.may_replace(Path("file")) is is_ours


def test_a_users_link_called_latest_stays():
    Path("latest").symlink_to("mine.html")
    Path("kv/20270101T000000Z-s1").mkdir(parents=True)
    store.link_latest(Path("kv/20270101T000000Z-s1"))
    assert Path("latest").read_text() == "my work"
    assert Path("kv/latest").is_dir()
