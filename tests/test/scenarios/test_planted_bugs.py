"""Each scenario finds a planted bug of its kind, and so does the pytest guide's test of a class."""

import importlib
import os
import subprocess
import sys
from pathlib import Path

import pytest
from retry import expect_exit

from capsize.nemesis.rules import RULES, Caught
from capsize.nemesis.scenario import SCENARIOS
from capsize.test.scenarios.builtin import FUNCTIONS

ROOT = Path(__file__).resolve().parents[3]
GUIDES_TEST = ROOT / "bench" / "planted" / "brook" / "capsize-tests" / "test_second_term.py"
REAL = [pytest.mark.slow, pytest.mark.realtime, pytest.mark.fuse, pytest.mark.download, pytest.mark.program("go")]
TRIES = 5
WITH_MUTANT = {entry.scenario for rule in RULES for entry in rule.mutants if isinstance(entry, Caught)}
WITH_OWN_NAME = [name for name in SCENARIOS if "/" not in name]


@pytest.fixture
def bench(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "bench")
    return importlib.import_module("scenarios")


def test_every_scenario_has_a_function_and_all_that_have_a_name_of_their_own_have_a_planted_bug(bench):
    assert FUNCTIONS.keys() == {name for name, kind in SCENARIOS.items() if kind.parts is None}
    assert set(WITH_OWN_NAME) - WITH_MUTANT <= bench.PLANTED.keys() <= set(WITH_OWN_NAME)


@pytest.mark.long
@pytest.mark.parametrize("scenario", [pytest.param(name, marks=REAL) for name in WITH_OWN_NAME])
def test_a_scenario_finds_its_bug(bench, scenario, tmp_path):
    if scenario not in bench.PLANTED:
        pytest.skip("tests/selftest/test_rule_tests.py plays its mutant")
    assert any(bench.finds_its_bug(scenario, seed, tmp_path) for seed in range(1, TRIES + 1))


def test_the_guide_shows_the_test_of_a_class_in_twenty_lines():
    assert GUIDES_TEST.read_text() in (ROOT / "docs" / "how-to" / "pytest.md").read_text()
    assert len(GUIDES_TEST.read_text().splitlines()) <= 20


@pytest.mark.long
@pytest.mark.parametrize(
    ("bug", "exit_code"), [pytest.param("none", 0, marks=REAL), pytest.param("stale-cache", 1, marks=REAL)]
)
def test_the_guides_test_fails_only_with_the_bug(bug, exit_code, tmp_path):
    words = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", GUIDES_TEST.name]
    words += ["--capsize-backend", "local", "--capsize-store", str(tmp_path)]
    environment = {**os.environ, "BUG": bug}
    done = subprocess.run(words, cwd=GUIDES_TEST.parent, env=environment, capture_output=True, text=True, timeout=280)
    expect_exit(done.returncode, exit_code, done.stdout + done.stderr)
    assert ("INVALID  latest(" in done.stdout) == bool(exit_code), done.stdout
