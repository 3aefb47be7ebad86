"""From a failed run to a confirmed repair, by the commands."""

import json
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest
from retry import Inconclusive, expect_exit

from capsize.cli import invoke
from capsize.finding.sources import read_finding

TOP = Path(__file__).parents[3]
BUG, REPAIR = re.search(r"```diff\n-(.*)\n\+(.*)", (TOP / "docs" / "tutorial.md").read_text()).groups()


def capsize(line, cwd):
    return subprocess.run(
        [sys.executable, "-m", "capsize", *line.split()], cwd=cwd, capture_output=True, text=True, check=False
    )


def shrink_until_frequent(folder):
    """Shrink the latest run into tests/bug.json, interrupt that once the rate is high, and return the answer."""
    shrink = "shrink store/latest --out tests/bug.json --workers 1"
    argv = [sys.executable, "-m", "capsize", *shrink.split()]
    with subprocess.Popen(argv, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        for line in process.stderr:
            if line.startswith("measure") and read_finding(folder / "tests" / "bug.json").tally.lower_bound > 0.5:
                process.send_signal(signal.SIGINT)
                break
        out, err = process.communicate()
    expect_exit(process.returncode, 0, out + err)
    return out


@pytest.mark.slow
@pytest.mark.long
def test_a_simulated_failure_takes_the_same_way(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("capsize.run.testbeds.simulated_shrinker.MAX_TRIES", 10)
    trial = TOP / "tests" / "golden" / "trials" / "vote.no_fsync.json"
    assert invoke(["simulate", "--trial", str(trial), "--store", "store"]) == 1
    assert invoke(["shrink", "store/latest", "--out", "tests/bug.json"]) == 0
    (tmp_path / "store/index.html").unlink()  # shrink has written it
    assert invoke(["replay", "tests", "--junit", "junit.xml"]) == 1
    assert (tmp_path / "store/index.html").is_file()
    assert len(ElementTree.parse("junit.xml").findall(".//failure")) == 1
    capsys.readouterr()
    assert invoke(["replay", "tests/bug.json", "--opt", "mutant=", "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["findings"][0]["clean_runs"] >= 24


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.timeout(900)
def test_the_bug_of_pebble_is_found_shrunk_repaired_and_confirmed(tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    shutil.copytree(TOP / "examples" / "pebble", first)
    run = "run --system pebble_system:PebbleSystem --backend local --disk plain -n 3 -c 4"
    run += " --timeout 0.3 -f isolate-leader -t 12"
    if not any(capsize(f"{run} -s {seed} --stop-at-anomaly", first).returncode == 1 for seed in (1, 2, 3)):
        raise Inconclusive("no client read from the old leader")

    out = shrink_until_frequent(first)
    finding = read_finding(first / "tests" / "bug.json")
    assert {step.kind for step in finding.reproducer.schedule.steps} == {"isolate-leader"}
    issue = next(line.split()[1] for line in out.splitlines() if line.startswith("  issue"))
    assert f"reproduces in {finding.tally}" in (first / issue).read_text()

    first.rename(second)
    before = capsize("replay second/tests --json", tmp_path)
    expect_exit(before.returncode, 1, before.stderr)
    assert json.loads(before.stdout)["findings"][0]["changed"] is False

    source = (second / "pebble.py").read_text()
    assert BUG in source
    (second / "pebble.py").write_text(source.replace(BUG, REPAIR))
    (second / "tests" / "test_bugs.py").write_text(
        "from capsize.testing import replay_test\ntest_bug = replay_test('bug.json')\n"
    )
    after = subprocess.run(
        [sys.executable, "-m", "pytest", "second/tests"], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert "unchanged" not in after.stdout
    if "UNKNOWN" in after.stdout:
        raise Inconclusive(after.stdout)
    assert "1 passed" in after.stdout


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.realtime
@pytest.mark.download
@pytest.mark.program("go")
@pytest.mark.timeout(900)
def test_the_failure_of_a_scenario_is_shrunk_to_it_and_its_fix_is_confirmed(tmp_path):
    (tmp_path / "raftkv").symlink_to(TOP / "bench" / "planted" / "raftkv")
    run = "run --system raftkv/system.toml --backend local --disk plain -n 3 --opt bug=leader-local-read"
    run += " -f restart,old-leader:paused --stop-at-anomaly"
    if not any(capsize(f"{run} -s {seed}", tmp_path).returncode == 1 for seed in (1, 2, 3)):
        raise Inconclusive("no client read from the old leader")

    shrink_until_frequent(tmp_path)
    finding = read_finding(tmp_path / "tests" / "bug.json")
    assert {step.kind for step in finding.reproducer.schedule.steps} == {finding.shown_in}

    before = capsize("replay tests/bug.json --workers 1", tmp_path)
    expect_exit(before.returncode, 1, before.stdout + before.stderr)
    after = capsize("replay tests/bug.json --workers 1 --opt bug=none", tmp_path)
    expect_exit(after.returncode, 0, after.stdout + after.stderr)
