"""Whole runs that take several clusters, in this process: their files, their text, and their JUnit cases."""

from __future__ import annotations

import json
import signal
from xml.etree import ElementTree

import pytest
from again import expect_same_verdict
from fake_cluster import World, cluster_of
from retry import expect_verdict

from capsize.analysis.scenario_results import results_of
from capsize.api import ci_output
from capsize.cli.commands.run import as_data, as_text
from capsize.config import RunConfig
from capsize.errors import NotReady
from capsize.report.junit import junit_xml
from capsize.run.plan.planner import CreatedCluster
from capsize.run.runner import run

pytestmark = [pytest.mark.slow, pytest.mark.realtime]

SCENARIOS = """
from fake_cluster import FakeSystem

def sound(session):
    session.objects(2).fill().query()

def forgets(session):
    objects = session.objects(2).fill()
    objects.add()
    FakeSystem.world.values.clear()
    objects.query()

def last(session):
    sound(session)
"""


def execute(tmp_path, monkeypatch, *names, before_start=lambda number: None, **more):
    (tmp_path / "mine.py").write_text(SCENARIOS)
    monkeypatch.chdir(tmp_path)
    faults, worlds = tuple(f"mine.py:{name}" for name in names), []

    def place(plan, label):
        assert all(world.destroyed for world in worlds)
        worlds.append(World(3))
        before_start(len(worlds))
        return CreatedCluster(cluster_of(worlds[-1], plan.system), "fake")

    config = RunConfig(seed=7, system="fake_cluster:FakeSystem", nodes=3, faults=faults)
    return run(config, tmp_path / "store", open_backend=place, **more)


def outcomes(finished):
    return {each.name.partition(":")[2]: each.outcome for each in results_of(finished.verdict)}


def test_a_failure_is_reported_at_once_and_hides_no_other_scenario(tmp_path, monkeypatch):
    events = []
    finished = execute(
        tmp_path, monkeypatch, "sound", "forgets", "last", before_start=events.append, on_failure=events.append
    )
    first, second = finished.clusters
    assert (events[0], events[1].folder, events[1].report.is_file(), events[2]) == (1, first.folder, True, 2)
    expect_verdict(second.verdict.valid, True, second.verdict.axes)
    assert outcomes(finished) == {"sound": "passed", "forgets": "failed", "last": "passed"}
    assert finished.folder == first.folder == (tmp_path / "store" / "latest").resolve()
    assert json.loads((first.folder / "verdict.json").read_text())["figures"]["scenarios"]["left"] == []
    expect_same_verdict(first.folder)

    data = as_data(finished)
    assert (data["exit_code"], [each["valid"] for each in data["clusters"]]) == (1, [False, True])
    lines = as_text(finished).splitlines()
    assert lines[0].startswith("INVALID")
    assert " --faults mine.py:forgets " in lines[-1]
    page = finished.report.read_text()
    assert lines[-1].split(maxsplit=1)[1] in page
    assert f'href="../{second.folder.name}/report.html"' in page
    cases = ElementTree.fromstring(junit_xml([ci_output.of_run(finished.config, finished, 1.0)], name="run"))
    failures = [(case.get("name"), case.find("failure") is not None) for case in cases.iter("testcase")]
    assert failures[1:] == [("mine.py:sound", False), ("mine.py:forgets", True), ("mine.py:last", False)]


def does_not_start(number):
    if number == 2:
        raise NotReady("n1 exited")


def is_interrupted(number):
    if number == 2:
        signal.raise_signal(signal.SIGINT)


@pytest.mark.parametrize("before_start", [does_not_start, is_interrupted])
def test_a_failure_is_kept_whatever_happens_to_the_next_cluster(tmp_path, monkeypatch, before_start):
    finished = execute(tmp_path, monkeypatch, "forgets", "last", before_start=before_start)
    assert outcomes(finished) == {"forgets": "failed", "last": "missed"}
    assert finished.interrupted == ("SIGINT" if before_start is is_interrupted else "")
    assert "cluster 2 did not run" in as_text(finished)
    assert finished.ignored([anomaly.name for anomaly in finished.verdict.anomalies]).exit_code == 2
    assert finished.folder == (tmp_path / "store" / "latest").resolve()
