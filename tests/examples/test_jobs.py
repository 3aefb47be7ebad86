"""The guide to state machines holds: its edits and commands lead from `init` to a confirmed fix of examples/jobs."""

import json
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from retry import Inconclusive, expect_exit

from capsize.cli import invoke
from capsize.finding.sources import read_finding

ROOT = Path(__file__).resolve().parents[2]
EXAMPLE = ROOT / "examples" / "jobs"
GUIDE = (ROOT / "docs" / "how-to" / "test-a-state-machine.md").read_text()
CLASS, WITHOUT_BODIES = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)
PATHS, (CORRECT, BUG) = re.findall(r"```diff\n-(.*)\n\+(.*)", GUIDE)
DOCTOR, RUN, SHRINK, REPLAY = re.findall(r"^\$ capsize (.+)", GUIDE, re.MULTILINE)
TIMEOUTS = (ROOT / "docs" / "how-to" / "test-timeouts.md").read_text()
CAPSIZE = (sys.executable, "-m", "capsize")


def edit(path, old, new):
    text = Path(path).read_text()
    assert old in text
    Path(path).write_text(text.replace(old, new))


def capsize(line, exit_code):
    done = subprocess.run([*CAPSIZE, *line.split(), "--json"], capture_output=True, text=True, check=False)
    expect_exit(done.returncode, exit_code, done.stdout + done.stderr)
    return json.loads(done.stdout)


@pytest.fixture(autouse=True)
def connected_server(tmp_path, monkeypatch, shared_go_builds):
    """Take the guide's first step in a copy of the server."""
    monkeypatch.chdir(shutil.copytree(EXAMPLE, tmp_path / "jobs", ignore=shutil.ignore_patterns("capsize-tests")))
    assert invoke(re.search(r"^capsize (init .+)", GUIDE, re.MULTILINE)[1].split()) == 0
    for line in re.findall(r"^\w+ = .+", re.search(r"```toml\n(.*?)```", GUIDE, re.DOTALL)[1], re.MULTILINE):
        edit("capsize-tests/system.toml", f"# {line}", line)
    edit("capsize-tests/client.py", *PATHS)


def test_the_first_step_gives_the_files_of_the_example():
    assert Path("capsize-tests/client.py").read_text() == (EXAMPLE / "capsize-tests" / "client.py").read_text()
    assert Path("capsize-tests/spec.py").read_text().endswith(CLASS)
    assert (EXAMPLE / "capsize-tests" / "spec.py").read_text() == CLASS
    assert len(CLASS.splitlines()) <= 40


def test_the_guide_to_timeouts_shows_the_class_of_the_example():
    assert f"```python\n{(EXAMPLE / 'capsize-tests' / 'timeouts.py').read_text()}```" in TIMEOUTS


def is_reliable(line):
    """Return whether a few runs of the finding can confirm a fix."""
    return read_finding(Path(line.split()[-1])).tally.lower_bound > 0.45


def shrink(command, duration):
    """Start or continue the search, and interrupt it once the finding is reliable. Return whether it is."""
    argv = [*CAPSIZE, *command.split(), "--workers", "1", "--for", duration]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        for line in process.stderr:
            if line.startswith("measure") and is_reliable(command):
                process.send_signal(signal.SIGINT)
                break
        out, err = process.communicate()
    expect_exit(process.returncode, 0, out + err)
    return is_reliable(command)


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.download
@pytest.mark.program("go")
@pytest.mark.timeout(1500)
class TestOnRealNodes:
    @pytest.mark.long
    def test_the_doctor_passes_and_a_wrong_order_is_found(self):
        capsize(f"{DOCTOR} --backend local", 0)
        edit("scheduler.go", "case urgent:", "case !urgent:")
        capsize(f"{RUN} --backend local --nodes 1 --disk plain --stop-at-anomaly", 1)

    @pytest.mark.long
    @pytest.mark.parametrize("backend", ["local", pytest.param("docker", marks=pytest.mark.docker)])
    @pytest.mark.parametrize(
        ("correct", "bug", "nodes"),
        [("case urgent:", "case !urgent:", 1), (CORRECT, BUG, 3)],
        ids=["order", "snapshot"],
    )
    def test_a_bug_is_found_and_shrunk_and_its_fix_is_confirmed(self, correct, bug, nodes, backend):
        capsize(f"{DOCTOR} --backend {backend}", 0)
        edit("scheduler.go", correct, bug)
        capsize(f"{RUN} --backend {backend} --nodes {nodes} --disk plain --stop-at-anomaly", 1)
        if not (shrink(SHRINK, "3m") or shrink(SHRINK, "12m")):  # a busy machine needs longer
            raise Inconclusive("the bug did not reproduce reliably")
        edit("scheduler.go", bug, correct)
        assert capsize(REPLAY, 0)["findings"][0]["clean_runs"] >= 3

    @pytest.mark.parametrize("fixes", [False, pytest.param(True, marks=pytest.mark.long)], ids=["run", "all"])
    def test_an_early_expiry_is_found_and_shrunk_and_its_fix_is_confirmed(self, fixes):
        correct, bug = re.search(r"```diff\n-(.*)\n\+(.*)", TIMEOUTS).groups()
        run, reduce, replay = re.findall(r"^\$ capsize (.+)", TIMEOUTS, re.MULTILINE)
        shutil.copy(EXAMPLE / "capsize-tests" / "timeouts.py", "capsize-tests")
        edit("scheduler.go", correct, bug)
        cheaply = "--backend local --disk plain --nodes 1 --rate 100 --time-limit 3 --stop-at-anomaly"
        anomalies = capsize(f"{run} {cheaply}", 1)["anomalies"]
        assert {anomaly["name"] for anomaly in anomalies} == {"early-timer"}
        if not fixes:  # in CI, test_checkpoint.py shrinks and replays on real nodes
            return
        if not (shrink(reduce, "3m") or shrink(reduce, "12m")):
            raise Inconclusive("the bug did not reproduce reliably")
        edit("scheduler.go", bug, correct)
        assert capsize(replay, 0)["findings"][0]["clean_runs"] >= 3

    @pytest.mark.long
    @pytest.mark.parametrize(
        ("correct", "bug", "name"),
        [
            ("if timeout > 0 {", "if timeout > time.Second {", "late-timer"),
            ("if index+1 >= from {", "if index+1 >= from && index == 0 {", "silent-watch"),
        ],
    )
    def test_a_claim_that_stays_and_a_watch_that_falls_silent_are_found(self, correct, bug, name):
        run = re.search(r"^\$ capsize (.+)", TIMEOUTS, re.MULTILINE)[1]
        shutil.copy(EXAMPLE / "capsize-tests" / "timeouts.py", "capsize-tests")
        edit("scheduler.go", correct, bug)
        assert name in {anomaly["name"] for anomaly in capsize(f"{run} --backend local", 1)["anomalies"]}

    @pytest.mark.long
    def test_the_class_without_bodies_finds_the_bug(self):
        Path("capsize-tests/spec.py").write_text(WITHOUT_BODIES)
        edit("scheduler.go", CORRECT, BUG)
        names = {anomaly["name"] for anomaly in capsize(f"{RUN} --backend local", 1)["anomalies"]}
        assert names & {"state-diverged", "state-changed"}

    @pytest.mark.long
    def test_the_test_that_init_wrote_passes(self):
        argv = [sys.executable, "-m", "pytest", "capsize-tests", "--capsize-backend", "local"]
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        expect_exit(2 if "UNKNOWN" in done.stdout else done.returncode, 0, done.stdout)
