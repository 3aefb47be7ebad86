"""Only a `realtime` test is retried: once, after UNKNOWN or a failed start, and each retry is printed."""

import os
import subprocess
import sys
from collections import Counter
from pathlib import Path
from xml.etree import ElementTree

import pytest
import retry

SUITE = """
import pytest
from capsize.errors import AdapterError
from retry import expect_exit, expect_verdict

realtime = pytest.mark.realtime

def first_attempt(name):
    with open("attempts", "a+") as file:
        file.seek(0)
        earlier = file.read().split()
        print(name, file=file)
    return name not in earlier

@pytest.fixture
def first(request):
    return first_attempt(request.node.name)

@pytest.fixture(scope="module")
def cluster():
    if first_attempt("test_shared_fixture"):
        raise AdapterError("n1 did not start")

@pytest.fixture
def leak():
    yield
    raise AssertionError("a node is left")

@realtime
def test_shared_fixture(cluster): pass
@realtime
def test_passes(first): pass
@realtime
def test_unknown_once(first, tmp_path):
    (tmp_path / "store").mkdir()
    expect_verdict("unknown" if first else True, True)
@realtime
def test_failed_start_once(first): expect_exit(255 if first else 0, 0)
@realtime
def test_unknown_twice(first): expect_exit(2, 0)
@realtime
def test_false_alarm(first): expect_exit(1 if first else 0, 0)
@realtime
def test_missed_bug(first): expect_verdict(first, False)
@realtime
def test_crash(first): expect_exit(255 if first else 0, 0, "Traceback (most recent call last):")
@realtime
def test_assertion(first): assert not first
@realtime
def test_unknown_with_leak(first, leak): expect_exit(2 if first else 0, 0)
def test_not_realtime(first): expect_exit(2 if first else 0, 0)
"""
PASS = {"test_shared_fixture", "test_passes", "test_unknown_once", "test_failed_start_once"}
RETRIED = {"test_shared_fixture", "test_unknown_once", "test_failed_start_once", "test_unknown_twice"}


@pytest.mark.slow
@pytest.mark.parametrize("workers", [[], ["-p", "xdist.plugin", "-n", "1"]], ids=["alone", "xdist"])
def test_only_an_inconclusive_realtime_test_is_retried_and_only_once(workers: list[str], tmp_path: Path) -> None:
    (tmp_path / "test_suite.py").write_text(SUITE)
    (tmp_path / "pytest.ini").write_text("[pytest]\nmarkers = realtime\n")
    env = {**os.environ, "PYTHONPATH": str(Path(retry.__file__).parent), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    env["CAPSIZE_RETRIES"] = str(tmp_path / "retries")
    argv = [sys.executable, "-m", "pytest", "-p", "retry", "--junitxml", "junit.xml", "--basetemp", "temp", *workers]
    done = subprocess.run(argv, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)

    assert done.returncode == 1, done.stdout + done.stderr
    attempts = Counter((tmp_path / "attempts").read_text().split())
    assert len(attempts) == SUITE.count("def test_"), done.stdout
    assert {name: count for name, count in attempts.items() if count > 1} == dict.fromkeys(RETRIED, 2)
    cases = ElementTree.parse(tmp_path / "junit.xml").iter("testcase")
    assert {case.get("name") for case in cases if len(case)} == set(attempts) - PASS
    printed = {line.split()[1] for line in done.stdout.splitlines() if line.startswith("RETRIED ")}
    assert printed == {f"test_suite.py::{name}" for name in RETRIED}
    assert len((tmp_path / "retries").read_text().splitlines()) == len(RETRIED)
