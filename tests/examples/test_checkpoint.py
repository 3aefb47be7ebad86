"""Walks docs/how-to/crash-at-every-step.md."""

import json
import re
import shutil
import signal
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
from retry import expect_exit

from capsize.finding.sources import read_finding

ROOT = Path(__file__).resolve().parents[2]
GUIDE = (ROOT / "docs" / "how-to" / "crash-at-every-step.md").read_text()
RUN, SHRINK, REPLAY = re.findall(r"^\$ capsize (.+)", GUIDE, re.MULTILINE)
CAPSIZE = (sys.executable, "-m", "capsize")
POINT = "after rename applied.tmp"
NAMED_IN_A_TEST = f"""
import pytest

@pytest.mark.capsize(system="system.toml", nodes=1, backend="local")
def test_checkpoint(capsize):
    capsize.client("n1").write("x", 1, within_s=30)
    with capsize.load(), capsize.nemesis("kill", at="{POINT}"):
        pass
"""


@pytest.fixture(autouse=True)
def example(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(ROOT / "examples" / "checkpoint", tmp_path / "checkpoint"))


def output_of(argv, exit_code):
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    expect_exit(done.returncode, exit_code, done.stdout + done.stderr)
    return done.stdout


def find_bug(argv):
    """New writes can replace all the lost ones before a client reads them.

    So one run may miss the bug, or see it only at a later point between the two files.
    """
    for _ in range(4):
        done = subprocess.run(argv, capture_output=True, text=True, check=False)
        if done.returncode > 1 or f"n1 was killed `{POINT}`" in done.stdout:
            break
    expect_exit(done.returncode, 1, done.stdout + done.stderr)
    return done.stdout


def apply_fix():
    source = Path("server.py").read_text()
    for diff in re.findall(r"```diff\n(.*?)```", GUIDE, re.DOTALL):
        old, new = ("\n".join(line[1:] for line in diff.splitlines() if line[0] == sign) for sign in "-+")
        assert old in source
        source = source.replace(old, new)
    Path("server.py").write_text(source)


def shrink(path):
    """Shrink until a few runs of the finding can confirm a fix."""
    argv = [*CAPSIZE, *SHRINK.split(), "--workers", "1"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        for line in process.stderr:
            if line.startswith("measure") and read_finding(path).tally.lower_bound > 0.45:
                process.send_signal(signal.SIGINT)
                break
        out, err = process.communicate()
    expect_exit(process.returncode, 0, out + err)


def test_the_guide_shows_the_example():
    code = re.search(r"```python\n(.*?)```", GUIDE, re.DOTALL)[1]
    assert textwrap.indent(code, "    ") in Path("server.py").read_text()


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.fuse
class TestOnARealDisk:
    @pytest.mark.timeout(900)
    @pytest.mark.long
    def test_the_bug_is_found_and_shrunk_to_its_point_and_the_fix_is_confirmed_at_the_new_points(self):
        screen = find_bug([*CAPSIZE, *RUN.split(), "--stop-at-anomaly"])
        assert POINT in screen
        assert "sync applied.tmp, rename applied.tmp" in screen
        assert "<td>before sync applied.tmp</td>" in Path("store/latest/report.html").read_text()
        path = Path(SHRINK.split()[-1])
        shrink(path)
        finding = json.loads(path.read_text())
        assert [step["when"]["point"] for step in finding["faults"]] == [POINT]
        apply_fix()
        answer = output_of([*CAPSIZE, *REPLAY.split()], 0)
        assert re.search(r"crashed at \d+ of 1[46] known points", answer)

    def test_a_pytest_test_names_the_point(self):
        Path("test_point.py").write_text(NAMED_IN_A_TEST)
        assert f"n1 was killed `{POINT}`" in find_bug([sys.executable, "-m", "pytest", "test_point.py"])
