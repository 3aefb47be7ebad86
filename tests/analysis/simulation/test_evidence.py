"""A stored simulated run has all that its verdict depends on."""

import json
import shutil
import sys
from pathlib import Path

import pytest
from again import expect_same_verdict

from capsize.analysis.analyze import check_stored_run
from capsize.cli import invoke
from capsize.errors import StoreError
from capsize.history.verdict import Verdict
from capsize.run.alarms import anomaly_names
from capsize.run.testbeds.scripts import plain_trials
from capsize.run.testbeds.simulated import close, simulated_testbed
from capsize.run.trial import Trial
from capsize.simulator.scripts.parser import named_script

TESTS = Path(__file__).parents[2]
CORE = """
import json, sys
def answer(node, now, word, *more):
    if word == "hello":
        return {"protocol": 1, "name": "broken", "requests": ["read", "write"], "kinds": ["None"]}
    return json.loads(sys.argv[1]) if word == "request" else {}
for line in sys.stdin:
    print(json.dumps([answer(*event) for event in json.loads(line)]), flush=True)
"""
ANSWERS = {
    "violation": {"do": [["violation", "own-rule", "It broke its own rule."]]},
    "crashed": {"died": "panic: index out of range"},
    "did-not-recover": {},
}


def expect_same_as_in_the_hunt(testbed, trial: Trial, folder: Path) -> Verdict:
    """Store a trial; the hunt's result, verdict.json and a new check must agree."""
    result = testbed.execute(trial)
    testbed.keep(trial, folder, testbed.command(trial, folder))
    verdict = Verdict.from_json(expect_same_verdict(folder))
    assert (verdict.valid, set(anomaly_names(verdict))) == (result.valid, set(result.alarms))
    return verdict


def store_broken_core(name: str, folder: Path, *, shrunk: bool = False) -> Verdict:
    (folder / "core.py").write_text(CORE)
    core = f"{sys.executable} {folder / 'core.py'} '{json.dumps(ANSWERS[name])}'"
    try:
        testbed = simulated_testbed(core, faults=[], nodes=3, operations=5)
        trial = testbed.generate(1)
        if shrunk:
            trial = testbed.shrink(trial, testbed.execute(trial).alarms[0]).trial
        return expect_same_as_in_the_hunt(testbed, trial, folder / "run")
    finally:
        close(core)


@pytest.fixture(scope="module")
def violation(tmp_path_factory) -> Path:
    folder = tmp_path_factory.mktemp("violation")
    assert [anomaly.name for anomaly in store_broken_core("violation", folder).anomalies] == ["violation"]
    return folder / "run"


@pytest.fixture
def run(violation: Path, tmp_path: Path) -> Path:
    return shutil.copytree(violation, tmp_path / "run")


@pytest.mark.slow
@pytest.mark.parametrize("shrunk", [False, True])
@pytest.mark.parametrize("name", ANSWERS)
def test_what_only_the_simulator_saw_is_found_again(name: str, shrunk: bool, tmp_path: Path) -> None:
    assert name in [anomaly.name for anomaly in store_broken_core(name, tmp_path, shrunk=shrunk).anomalies]


@pytest.mark.slow
@pytest.mark.parametrize("mutant", ["clean", "sm.map_order", "stall.no_snapshot_sent"])
def test_a_generated_run_keeps_its_verdict(mutant: str, tmp_path: Path) -> None:
    testbed = simulated_testbed("raft", fixed={"mutant": mutant.removeprefix("clean")})
    trial = Trial.from_json(json.loads((TESTS / "golden" / "trials" / f"{mutant}.json").read_text()))
    assert expect_same_as_in_the_hunt(testbed, trial, tmp_path).valid is (mutant == "clean")


@pytest.mark.slow
@pytest.mark.parametrize("mutant", ["", "vote.twice"])
def test_a_scripted_run_keeps_its_verdict(mutant: str, tmp_path: Path) -> None:
    testbed = simulated_testbed("raft", fixed={"mutant": mutant})
    trial = plain_trials(testbed, named_script("split-votes", "script"))[0]
    assert expect_same_as_in_the_hunt(testbed, trial, tmp_path).valid is (not mutant)


@pytest.mark.slow
@pytest.mark.parametrize("mistake", ["commits-with-minority", pytest.param("", marks=pytest.mark.long)])
def test_a_run_of_a_core_without_a_trace_keeps_its_verdict(mistake: str, tmp_path: Path) -> None:
    core = f"{sys.executable} {TESTS / 'fakes' / 'sloppy_core.py'}"
    try:
        testbed = simulated_testbed(core, fixed={"mistake": mistake}, nodes=3, operations=150)
        results = (testbed.execute(testbed.generate(seed)) for seed in range(50))
        trial = next(result.trial for result in results if result.valid is (not mistake))
        expect_same_as_in_the_hunt(testbed, trial, tmp_path)
    finally:
        close(core)


def test_readers_of_version_1_refuse_a_simulated_run(violation: Path) -> None:
    assert json.loads((violation / "run.json").read_text())["version"] == 2


@pytest.mark.slow
def test_replay_repeats_a_simulated_run_with_its_driver(violation: Path, tmp_path: Path, capsys) -> None:
    assert invoke(["replay", str(violation), "--store", str(tmp_path)]) == 1
    assert "violation-own-rule reproduced" in capsys.readouterr().out


def test_the_verdict_follows_from_the_facts_and_not_from_the_stored_one(run: Path) -> None:
    stored = (run / "verdict.json").read_text()
    (run / "verdict.json").unlink()
    assert invoke(["check", str(run), "--write"]) == 1
    assert (run / "verdict.json").read_text() == stored


@pytest.mark.parametrize("name", ["history.jsonl", "nodes/n1/trace.jsonl", "simulation.json"])
def test_a_run_with_a_shortened_file_is_refused(name: str, run: Path) -> None:
    lines = (run / name).read_text().splitlines(keepends=True)
    (run / name).write_text(lines[0] if name == "history.jsonl" else "".join(lines[1:]) or "{}")
    with pytest.raises(StoreError, match=name):
        check_stored_run(run)


def test_a_run_without_its_facts_keeps_its_verdict(run: Path, capsys) -> None:
    stored = json.loads((run / "verdict.json").read_text())
    (run / "simulation.json").unlink()
    assert invoke(["check", str(run), "--write"]) == 1
    assert "this is its stored verdict" in capsys.readouterr().out
    written = json.loads((run / "verdict.json").read_text())
    assert {**written, "figures": None} == {**stored, "figures": None}
    (run / "verdict.json").unlink()
    with pytest.raises(StoreError, match="simulates it again"):
        check_stored_run(run)
