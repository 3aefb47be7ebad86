"""What each release stored still opens, whole. The expectations are read from the files, without capsize's help.

A release adds an archive of a store and of findings, without reports. Never change an archive.
"""

import json
from collections import Counter

import pytest
from specimens import RELEASES, unpack

from capsize import api
from capsize.finding.sources import read_finding
from capsize.history import store
from capsize.nemesis.schedule import parse
from capsize.report.serve.confined import Confined
from capsize.report.serve.hunts import hunt_page
from capsize.run.trial import read_trial
from capsize.version import __version__

pytestmark = pytest.mark.slow


@pytest.fixture(params=RELEASES)
def folder(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return unpack(request.param, tmp_path)


def read(path):
    return json.loads(path.read_text())


def invocations(run):
    lines = (run / "history.jsonl").read_text().split("\n")[1:-1]  # a killed run may end with half a line
    return Counter(event["f"] for event in map(json.loads, lines) if event["type"] == "invoke")


def names(verdict):
    return {anomaly.name for anomaly in verdict.anomalies}


def test_the_last_release_has_an_archive():
    major, minor, _ = __version__.split(".")
    assert f"{major}.{int(minor) - 1}" in RELEASES


def test_each_run_keeps_its_verdict_and_its_operations(folder):
    runs = sorted(path.parent for path in folder.rglob("run.json"))
    assert runs
    for run in runs:
        stored = {"valid": "unknown", "anomalies": []}
        if (run / "verdict.json").exists():
            stored, opened = read(run / "verdict.json"), api.open_run(run)
            assert opened.verdict.valid == stored["valid"], run
            assert names(opened.verdict) == {anomaly["name"] for anomaly in stored["anomalies"]}, run
            assert Counter(op.f for op in opened.operations()) == invocations(run), run

        workload = read(run / "run.json")["config"]["workload"]
        result = api.check(run, checker=workload if ":" in workload else "", report=folder / "page.html")
        assert (result.verdict.valid, result.files[0].operations) == (stored["valid"], invocations(run).total()), run
        page = (folder / "page.html").read_text()
        for anomaly in stored["anomalies"]:
            assert anomaly["name"] in names(result.verdict), run
            assert anomaly["name"] in page, run


def test_each_other_file_opens(folder):
    for path in sorted(folder.rglob("*.json")):
        data = store.read_json(path, name="finding.json" if "anomaly" in read(path) else "trial.json")
        if path.name == "finding.json" or data.get("capsize") == "finding":
            assert read_finding(path).anomaly, path
        elif path.name == "hunt.json":
            page = hunt_page(Confined(folder / "store"), path.parent.name)
            assert len(page["findings"]) == len(list(path.parent.glob("findings/*/issue.md"))), path
        elif "steps" in data:
            assert len(parse(path.read_text(), where=str(path)).steps) == len(data["steps"]), path
        elif "schedule" in data and "options" in data:
            assert read_trial(path).seed == data["seed"], path
