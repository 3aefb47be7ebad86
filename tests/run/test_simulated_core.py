"""Any Raft library on the simulator as the testbed of a hunt."""

import gc
import json
import shlex
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from capsize.cli import invoke
from capsize.errors import AdapterError, UsageError
from capsize.run.testbeds.simulated import SimulatedCore, close, simulated_testbed
from capsize.run.trial import Trial
from capsize.simulator.run import Run

PROGRAM = shlex.join([sys.executable, str(Path(__file__).parents[1] / "fakes" / "primary_core.py")])


@pytest.fixture(scope="module", autouse=True)
def _ended() -> object:
    yield
    close(PROGRAM)


@pytest.fixture(scope="module")
def testbed() -> SimulatedCore:
    return simulated_testbed(PROGRAM, fixed={"mistake": "no-sync"}, nodes=3, faults=["power-loss"])


@pytest.mark.slow
def test_a_seed_draws_the_same_trial_and_gives_the_same_result(testbed: SimulatedCore) -> None:
    trial = testbed.generate(7)
    assert trial == testbed.generate(7)
    assert trial != testbed.generate(8)
    again = Trial.from_json(json.loads(json.dumps(trial.to_json())))
    first, second = testbed.execute_all([trial, again])
    assert (first.valid, first.alarms) == (second.valid, second.alarms)


@pytest.mark.slow
def test_finished_runs_do_not_stay_in_memory(testbed: SimulatedCore) -> None:
    testbed.execute_all([testbed.generate(7001), testbed.generate(7002)])
    assert not [run for run in gc.get_objects() if type(run) is Run and run.seed in (7001, 7002)]


@pytest.mark.slow
def test_a_lost_write_is_shrunk_to_one_fault_and_few_requests(testbed: SimulatedCore) -> None:
    found = next(one for one in testbed.execute_all(list(map(testbed.generate, range(8)))) if one.alarms)
    small = testbed.shrink(found.trial, found.alarms[0])
    assert small is not None
    assert len(small.trial.schedule.steps) == 1
    assert len(small.trial.options["load"]["only"]) <= 12
    assert small.alarms[0] in ("lost-write", "stale-read")


@pytest.mark.slow
def test_a_run_that_breaks_only_an_invariant_ends_soon_after_the_violation() -> None:
    raft = simulated_testbed("raft", fixed={"mutant": "disk.ack_before_fsync"}, nodes=3, faults=[], operations=30)
    trial = raft.generate(11)
    small = raft.shrink(trial, "I14")
    assert small is not None
    assert small.trial.options["time_limit_s"] < 2 < trial.options["time_limit_s"]


@pytest.mark.slow
def test_a_shrunk_trial_has_every_setting_that_the_driver_named() -> None:
    named = simulated_testbed(PROGRAM, fixed={"mistake": "no-sync"}, nodes=3, faults=["power-loss"])
    named = replace(named, hello=replace(named.hello, settings={**named.hello.settings, "idle": ["first", "second"]}))
    found = next(one for one in named.execute_all(list(map(named.generate, range(8)))) if one.alarms)
    small = named.shrink(found.trial, found.alarms[0])
    assert small is not None
    assert small.trial.options["options"] == {"mistake": "no-sync", "idle": "first"}


SEEDED_BY_ID = f"""
import json, random, sys
sys.path.insert(0, {str(Path(__file__).parents[1] / "fakes")!r})
from primary_core import Primary
core, generators = Primary(), {{}}
def answer(event):
    if event[2] == "message" and generators.setdefault(event[0], random.Random(event[0])).random() < 0.2:
        return {{}}
    return core.exchange([event])[0]
for line in sys.stdin:
    print(json.dumps([answer(event) for event in json.loads(line)]), flush=True)
"""


@pytest.mark.slow
def test_a_core_that_seeds_itself_from_its_ids_repeats_alone_and_in_a_batch() -> None:
    command = shlex.join([sys.executable, "-S", "-c", SEEDED_BY_ID])
    try:
        seeded = simulated_testbed(command, fixed={"mistake": ""}, nodes=3, faults=[], operations=80)
        assert seeded.depends_on_ids
        trial = seeded.generate(7)
        in_batch = {result.figures["events"] for result in seeded.execute_all([trial] * 3)}
        assert in_batch == {seeded.run_unchecked(trial).asked}
    finally:
        close(command)


@pytest.mark.slow
def test_a_core_that_is_not_deterministic_is_refused() -> None:
    with pytest.raises(AdapterError, match="not deterministic, so nothing can be checked"):
        simulated_testbed(PROGRAM, fixed={"mistake": "clock"})


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ({"faults": ["kil"]}, "--faults: unknown fault of the simulator 'kil'; did you mean 'kill'"),
        ({"faults": ["remove-member"]}, "--faults: unknown fault of the simulator 'remove-member'"),
        ({"fixed": {"mistak": "x"}}, "--opt: unknown setting of the core 'mistak'; did you mean 'mistake'"),
    ],
)
def test_unknown_words_are_refused(given: dict[str, object], problem: str) -> None:
    with pytest.raises(UsageError) as error:
        simulated_testbed(PROGRAM, **given)  # type: ignore[arg-type]
    assert problem in str(error.value)


@pytest.mark.slow
def test_simulate_prints_a_failing_seed_and_the_command_that_repeats_it(
    capsys: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    words = ["simulate", "--core", PROGRAM, "--opt", "mistake=no-sync", "--faults", "power-loss"]
    assert invoke([*words, "--runs", "4", "--seed", "0"]) == 1
    first, *_, last = capsys.readouterr().out.splitlines()
    assert first.startswith("INVALID")
    assert "lost" in first
    assert last.startswith("  repeat  capsize simulate --core ")
    monkeypatch.chdir(tmp_path)
    assert invoke(shlex.split(last)[2:]) == 1
    again, *_, report, _ = capsys.readouterr().out.splitlines()
    assert again.split("  ")[1] in first
    assert report == "  report  report.html"
    assert "power-loss" in (tmp_path / "report.html").read_text()


@pytest.mark.slow
def test_what_the_driver_of_a_single_run_writes_to_stderr_is_shown(capsys: pytest.CaptureFixture[str]) -> None:
    words = ["simulate", "--core", PROGRAM, "--opt", "mistake=exit", "--faults", "none", "--seed", "0"]
    assert invoke(words) == 1
    assert capsys.readouterr().err.count("the disk is full of bees") == 1
    assert invoke([*words, "--runs", "2"]) == 1
    shown = capsys.readouterr()
    assert "the disk is full of bees" not in shown.err
    assert "the disk is full of bees" in " ".join(shown.out.split()), "its crash output"


@pytest.mark.slow
def test_a_hunt_writes_the_finding_up(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    words = ["hunt", "--core", PROGRAM, "--opt", "mistake=no-sync", "--faults", "power-loss,kill", "--seed", "1"]
    assert invoke([*words, "--runs", "4", "--store", str(tmp_path), "--json"]) == 1
    findings = json.loads(capsys.readouterr().out)["findings"]
    (finding,) = (one for one in findings if one["name"] != "majority-stalled")  # no node replaces its primary
    issue = (Path(finding["folder"]) / "issue.md").read_text()
    assert "primary 1.0" in issue
    assert "capsize replay finding.json" in issue
    report = tmp_path / "hunt-core-primary_core" / finding["name"] / "report.html"
    assert "power" in report.read_text()
