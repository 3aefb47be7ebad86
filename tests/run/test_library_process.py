"""A run whose faults nobody chose also simulates the Raft library of its system, and is judged by what that shows."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import psutil
import pytest
from again import expect_same_verdict
from by_hand import without_last_elections

from capsize.analysis import library_verdict
from capsize.campaign import library_runs
from capsize.cli import invoke
from capsize.config import RunConfig
from capsize.history import store
from capsize.history.verdict import Verdict
from capsize.report.text import render
from capsize.run.plan.planner import CreatedCluster, RunPlan, check_backend
from capsize.run.runner import run

FAKES = str(Path(__file__).resolve().parents[1] / "fakes")
SYSTEM = "fake_cluster:FakeWithLibrary"


def simulated(folder: Path, monkeypatch: pytest.MonkeyPatch, **options: str) -> Verdict:
    """Simulate the library of a run in `folder` until there is nothing left to do, and return what that shows."""
    monkeypatch.syspath_prepend(FAKES)
    config = RunConfig(system=SYSTEM, seed=5, options=options).to_json()
    (folder / store.RUN).write_text(json.dumps({"config": config}))
    # A process cannot raise its priority again, so all later tests of this worker would starve.
    monkeypatch.setattr(library_runs, "_lower_priority", lambda testbed: None)
    library_runs.simulate(folder)
    return library_verdict.check_library(folder)


@pytest.mark.slow
def test_a_mistake_of_the_library_is_a_finding_with_the_command_that_repeats_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    verdict = simulated(tmp_path, monkeypatch)
    assert verdict.valid is False
    (found,) = verdict.anomalies
    assert found.name.startswith("library-")
    assert (tmp_path / library_verdict.FOLDER / store.REPORT).is_file()
    expect_same_verdict(tmp_path / library_verdict.FOLDER)
    sums = json.loads((tmp_path / library_verdict.SUMS).read_text())
    assert sums["repeat"] in found.because[-1]
    assert found.name in render(verdict, workload="register", seed=5, report=None, repeat="")
    assert invoke([*sums["repeat"].split()[1:], "--json"]) == 1
    (again,) = json.loads(capsys.readouterr().out)["found"]
    assert again in sums["found"]


def test_a_library_that_cannot_be_built_changes_no_verdict(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    verdict = simulated(tmp_path, monkeypatch, broken="yes")
    assert (verdict.axes, verdict.figures) == ({}, {"error": "this machine has no compiler"})


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize("faults", [("default",), ("kill",)])
def test_only_a_run_with_usual_faults_simulates_the_library(
    faults: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.syspath_prepend(FAKES)
    from fake_cluster import World, cluster_of  # type: ignore[import-not-found]

    def place(made: RunPlan, label: str) -> CreatedCluster:
        cluster = cluster_of(World(), made.system, ("processes", "network", "disks"))
        check_backend(made, cluster.backend)
        return CreatedCluster(cluster, "fake: this is a test")

    class Counted:
        def __init__(self, module: str, folder: Path) -> None:
            begun.append(folder)

        def finish(self, waiter) -> None:
            (begun[0] / library_verdict.SUMS).write_text(sums(runs=64))

        def end(self) -> None:
            pass

    begun: list[Path] = []
    monkeypatch.setattr("capsize.run.cluster_run.LibrarySimulation", Counted)
    config = RunConfig(system=SYSTEM, nodes=3, seed=5, backend="local", time_limit_s=1.0, faults=faults)
    with without_last_elections():
        finished = run(config, tmp_path, open_backend=place, library_module=library_runs.__name__)
    assert bool(begun) is (faults == ("default",))
    assert ("runs" in finished.verdict.figures["library"]) is bool(begun)
    expect_same_verdict(finished.folder)


@pytest.mark.slow
@pytest.mark.realtime
def test_the_simulation_ends_with_a_run_that_is_killed(tmp_path: Path) -> None:
    config = RunConfig(system=SYSTEM, seed=5).to_json()
    (tmp_path / store.RUN).write_text(json.dumps({"config": config}))
    script = (
        "import sys, time; from pathlib import Path; from capsize.run.library_process import LibrarySimulation;"
        f"simulation = LibrarySimulation({library_runs.__name__!r}, Path({str(tmp_path)!r}));"
        "print(simulation._process.pid, flush=True); time.sleep(60)"
    )
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join([FAKES, *filter(None, sys.path)])}
    running = subprocess.Popen([sys.executable, "-c", script], env=environment, stdout=subprocess.PIPE, text=True)
    assert running.stdout is not None
    simulation = psutil.Process(int(running.stdout.readline()))
    time.sleep(1.0)
    running.send_signal(signal.SIGKILL)
    running.communicate()
    simulation.wait(120)


def sums(*found: dict[str, Any], runs: int) -> str:
    return json.dumps({"version": 1, "core": "my-raft 2", "first_seed": 3, "runs": runs, "found": found, "repeat": "…"})


def test_runs_that_prove_too_little_are_no_finding(tmp_path: Path) -> None:
    assert library_verdict.check_library(tmp_path).figures == {}
    weak = {"seed": 4, "valid": "unknown", "alarms": [], "because": ["no write succeeded"]}
    (tmp_path / library_verdict.SUMS).write_text(sums(weak, runs=64))
    judged = library_verdict.check_library(tmp_path)
    assert (judged.axes, library_verdict.was_simulated(tmp_path)) == ({}, True)
    wrong = {"seed": 5, "valid": False, "alarms": ["I1"], "because": ["n1 led twice."]}
    (tmp_path / library_verdict.SUMS).write_text(sums(weak, wrong, runs=16))
    (anomaly,) = library_verdict.check_library(tmp_path).anomalies
    assert anomaly.name == "library-two-leaders-in-a-term"
    assert anomaly.because[0].endswith("without the servers: n1 led twice.")
