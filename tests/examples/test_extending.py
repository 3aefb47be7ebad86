"""The page on extending holds: its files, written as they stand there, do what its commands say."""

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from fake_cluster import World, cluster_of
from retry import expect_exit, expect_verdict

from capsize.cluster.agent.polling import wait_until
from capsize.config import RunConfig
from capsize.test import runner
from capsize.test.phases.load_phase import LoadPhase
from capsize.test.plan.planner import CreatedCluster

PAGE = (Path(__file__).resolve().parents[2] / "docs" / "how-to" / "extend.md").read_text()
SECTIONS = dict(re.findall(r"^## (.+?)\n(.*?)(?=^## |\Z)", PAGE, re.DOTALL | re.MULTILINE))


@pytest.mark.slow
@pytest.mark.parametrize("title", SECTIONS)
@pytest.mark.realtime
@pytest.mark.long
def test_what_a_section_adds_runs_as_it_stands_there(title: str, tmp_path: Path) -> None:
    for name, text in re.findall(r"^`(\S+\.py)`.*?```python\n(.*?)```", SECTIONS[title], re.DOTALL | re.MULTILINE):
        (tmp_path / name).write_text(text)
    commands = re.findall(r"^capsize .+", SECTIONS[title], re.MULTILINE)
    assert commands
    for command in commands:
        words = [sys.executable, "-c", "from capsize.cli import main; main()", *shlex.split(command)[1:]]
        words += ["--backend", "local", "--nodes", "3"] if "capsize run" in command else []
        done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=180, check=False)
        expect_exit(done.returncode, 0, done.stdout + done.stderr)
        assert done.stdout.startswith("VALID"), done.stdout + done.stderr
    for verdict in tmp_path.glob("store/*/*/verdict.json"):  # what the page adds has been seen to land
        assert "never landed" not in json.dumps(json.loads(verdict.read_text()))


@pytest.mark.slow
@pytest.mark.parametrize("bugs", [(), ("lossy",)])
@pytest.mark.realtime
def test_the_workload_of_the_page_is_green_on_a_sound_map_and_finds_transfers_that_are_gone(
    bugs: tuple[str, ...], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files = dict(re.findall(r"^`(\S+\.py)`:\n+```python\n(.*?)```", PAGE, re.DOTALL | re.MULTILINE))
    (tmp_path / "bank.py").write_text(files["bank.py"])
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    monkeypatch.delitem(sys.modules, "bank", raising=False)
    world = World()
    world.bugs = set(bugs)
    # The map loses each tenth write, so the time limit counts from when there have been enough.
    monkeypatch.setattr(LoadPhase, "_wait_for_first_write", lambda *_: wait_until(lambda: world.writes >= 30, 60.0))
    config = RunConfig(
        seed=7, system="fake_cluster:FakeSystem", workload="bank:Bank", faults=(), time_limit_s=2.0, timeout_s=0.5
    )
    finished = runner.run(
        config, Path("store"), open_backend=lambda made, _: CreatedCluster(cluster_of(world, made.system), "a fake")
    )
    expect_verdict(finished.verdict.valid, not bugs, finished.verdict)
    assert {anomaly.name for anomaly in finished.verdict.anomalies} == ({"wrong-books"} if bugs else set())
    assert finished.report is not None
    assert ("Money was made or lost" in finished.report.read_text()) is bool(bugs)
