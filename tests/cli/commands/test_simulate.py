"""`capsize simulate`: output, schedules, trials and errors."""

import json
import re
import shlex
import signal
import sys
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from capsize.api.simulation.results import Results
from capsize.cli import invoke
from capsize.history.verdict import Validity, Verdict
from capsize.nemesis.schedule import Schedule, parse
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.run.trial import Reason, Trial, TrialResult, read_trial

STORED = Path(__file__).parents[2] / "golden" / "trials"
OWN = Path(__file__).with_name("trials")
SEEDS = range(1, 21)
"""Searched for a run that shows a bug, so that no test depends on what one seed generates."""
SMALL = ["simulate", "--seed", "3", "--nodes", "3", "--operations", "60"]


@pytest.mark.slow
def test_it_prints_the_sums_and_saves_a_schedule_that_it_can_follow(
    capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    path = tmp_path / "schedule.json"
    assert invoke([*SMALL, "--runs", "2", "--faults", "slow-disk", "--save-schedule", str(path)]) == 0
    line = capsys.readouterr().out
    assert re.match(r"2 simulated runs\b.*reference Raft.*all valid.*seeds 3 to 4\b", line)
    assert invoke([*SMALL, "--schedule", str(path), "--json"]) == 0
    answer = json.loads(capsys.readouterr().out)
    assert answer["found"] == []
    assert 60 < answer["operations"] < 100, "the load, and what is sent after all faults were healed"


@pytest.mark.slow
def test_a_planted_bug_is_printed_with_the_command_that_repeats_it(capsys: pytest.CaptureFixture[str]) -> None:
    for seed in SEEDS:
        command = f"simulate --seed {seed} --nodes 3 --operations 60 --mutant quorum.minority"
        code = invoke(command.split())
        lines = capsys.readouterr().out.splitlines()
        if code == 1:
            break
    assert code == 1
    first, *_, last = lines
    assert first.startswith("INVALID  ")
    assert len(lines) <= 15
    assert last == f"  repeat  capsize {command} --report report.html"


@pytest.mark.slow
def test_a_stale_read_is_printed_with_its_own_reason_and_the_broken_rule(capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["simulate", "--trial", str(OWN / "quorum.minority--stale-read.json")]) == 1
    first, second, *rest = capsys.readouterr().out.splitlines()
    assert re.fullmatch(r"INVALID .* old value.* seed 8", first)
    assert second.startswith("  stale-read  key ")
    assert any(re.match(r"  possible cause .*leader", line) for line in rest)


@pytest.mark.slow
def test_the_terminal_json_and_the_stored_run_have_the_same_diagnosis(
    capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    path = STORED / "vote.no_fsync.json"
    trial = read_trial(path)
    simulated_testbed("raft").keep(trial, tmp_path / "run", "capsize simulate")
    stored = json.loads((tmp_path / "run" / "verdict.json").read_text())
    added = Verdict.from_json(stored).added_diagnosis
    assert added
    assert invoke(["simulate", "--trial", str(path), "--json"]) == 1
    assert json.loads(capsys.readouterr().out)["diagnosis"] == stored["diagnosis"]
    assert invoke(["simulate", "--trial", str(path)]) == 1
    assert added[0].text in " ".join(capsys.readouterr().out.split())


def result(seed: int, *alarms: str, valid: Validity = False) -> TrialResult:
    reasons = (Reason(alarms[0], "it is wrong", key=f"k{seed}"),) if alarms else ()
    trial = Trial(seed, {}, Schedule((), seed))
    return TrialResult(trial, valid, alarms, (), 0.1, missing="" if alarms else "only 9 of 176", reasons=reasons)


def test_each_kind_of_finding_has_one_line_with_its_first_seeds() -> None:
    suspects = [result(seed, "stale-read") for seed in range(8)]
    suspects += [result(8, "lost-write", "stale-read"), result(9, "crashed"), result(10, valid="unknown")]
    results = Results("my-raft")
    for one in suspects:
        results.add(replace(one, figures={"operations": 100}))
    first, second, sums, *_, note = results.as_text()
    assert first == "INVALID  9 runs, seeds 0, 1, 2, 3, 4, …: stale-read on key k0: it is wrong (also lost-write)"
    assert second == "INVALID  seed 9: crashed on key k9: it is wrong"
    assert sums == "11 simulated runs of my-raft, 10 invalid, 1 unknown (seeds 0 to 10): 1,100 operations"
    assert re.fullmatch(r"  note +1 of 11 runs\b.*too little.*\bfirst\b.*seed 10\b.*only 9 of 176", note)


@pytest.mark.parametrize(("weak", "code"), [(1, 0), (2, 2), (3, 2)])
def test_single_runs_that_proved_too_little_do_not_change_the_exit_code(
    weak: int, code: int, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def executed(testbed: object, trials: Sequence[Trial], *_: object, waits: bool) -> Iterator[TrialResult]:
        for number, trial in enumerate(trials):
            sums = {"operations": 9, "faults": 0, "events": 0}
            valid: Validity = "unknown" if number < weak else True
            yield replace(result(trial.seed, valid=valid), figures=sums)

    monkeypatch.setattr("capsize.api.simulation.runs.in_groups", executed)
    assert invoke(["simulate", "--runs", "4", "--seed", "0"]) == code
    assert ("UNKNOWN" in capsys.readouterr().out) is (code == 2)


@pytest.mark.parametrize("valid", [True, False])
def test_after_ctrl_c_the_finished_runs_are_printed(
    valid: Validity, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    def executed(testbed: object, trials: Sequence[Trial], *_: object, waits: bool) -> Iterator[TrialResult]:
        sums = {"operations": 9, "faults": 0, "events": 0}
        for trial in trials[:2]:
            found = result(trial.seed, *([] if valid else ["stale-read"]), valid=valid)
            yield replace(found, figures=sums)
        signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr("capsize.api.simulation.runs.in_groups", executed)
    assert invoke(["simulate", "--runs", "9", "--seed", "0"]) == (2 if valid else 1)
    out = capsys.readouterr().out
    assert "2 simulated runs of the reference Raft, " in out
    assert "  note    interrupted by SIGINT after 2 of 9 runs" in out


@pytest.mark.parametrize(
    ("words", "problem"),
    [
        (["--mutant", "quorum.minorty"], "--mutant: unknown mutant 'quorum.minorty'; did you mean 'quorum.minority'?"),
        (["--mutant", "quorum.minority", "--core", "./driver"], "--mutant: works only with the reference Raft"),
        (["--opt", "pre_vote=maybe"], "--opt pre_vote: expected a value like"),
        (["--faults", "kil"], "--faults: unknown fault of the simulator 'kil'; did you mean 'kill'"),
    ],
)
def test_a_usage_error_is_explained_in_one_line(
    words: list[str], problem: str, capsys: pytest.CaptureFixture[str]
) -> None:  # fmt: skip
    assert invoke(["simulate", *words]) == 254
    assert problem in capsys.readouterr().err


@pytest.mark.slow
def test_a_migrated_trial_still_shows_its_bug(capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    steps = [
        {"at_s": 1, "duration_s": 1, "fault": {"fault": "partition", "target": "leader", "shape": "isolate"}},
        {"at_s": 3, "duration_s": 1, "fault": {"fault": "wipe-rejoin", "target": "one"}},
    ]
    options = {
        "nodes": 3, "calms": [4500], "spares": 2, "clients": 2, "operations": 100, "workload": "kv",
        "settings": {"pre_vote": True, "snapshot_every": 5}, "habits": {"timeout_ms": 200, "tries": 3, "rereads": 0.8},
    }  # fmt: skip
    path = tmp_path / "trial.json"
    path.write_text(json.dumps(Trial(7, options, parse(json.dumps({"steps": steps}), where="test")).to_json()))
    assert invoke(["simulate", "--trial", str(path), "--mutant", "read.leader_local"]) == 1
    output = capsys.readouterr()
    assert "I19" in output.out


@pytest.mark.slow
def test_a_finding_is_a_failed_test_case_unless_it_is_ignored(tmp_path: Path, capsys) -> None:
    junit, summary = tmp_path / "results.xml", tmp_path / "results.md"
    for seed in SEEDS:
        words = ["simulate", "--seed", str(seed), "--mutant", "read.follower_local", "--junit", str(junit)]
        code = invoke([*words, "--summary", str(summary)])
        if re.findall(r'<failure type="(.*?)"', junit.read_text()) == ["stale-read"]:
            break
    assert code == 1
    assert '<failure type="stale-read"' in junit.read_text()
    assert f"capsize simulate --seed {seed} --mutant read.follower_local" in summary.read_text()
    assert invoke([*words, "--ignore", "stale-read"]) == 0
    assert 'tests="1" failures="0" errors="0"' in junit.read_text()
    assert "1 ignored" in capsys.readouterr().out


@pytest.mark.slow
def test_a_rule_that_the_core_reports_is_a_finding_that_can_be_ignored(capsys: pytest.CaptureFixture[str]) -> None:
    core = shlex.join([sys.executable, str(Path(__file__).parents[2] / "fakes" / "primary_core.py")])
    command = [*SMALL, "--core", core, "--opt", "mistake=rule", "--faults", "none", "--json"]
    assert invoke(command) == 1
    (anomaly,) = json.loads(capsys.readouterr().out)["found"][0]["anomalies"]
    assert (anomaly["name"], anomaly["nodes"], anomaly["advice"]) == ("violation-too-much", ["n1"], "Send fewer.")
    assert [invoke([*command, "--ignore", name]) for name in ("violation-too-much", "violation")] == [0, 0]


@pytest.mark.slow
def test_the_summary_counts_the_runs_of_each_check_and_says_what_the_driver_lacks(capsys) -> None:
    core = shlex.join([sys.executable, str(Path(__file__).parents[2] / "fakes" / "primary_core.py")])
    command = [*SMALL, "--core", core, "--opt", "mistake=", "--faults", "none", "--runs", "2"]
    assert invoke([*command, "--json"]) == 0
    checks = json.loads(capsys.readouterr().out)["checks"]
    assert checks["recovery"] == {"judged": 2, "skipped": {}}
    assert checks["one-vote"] == {"judged": 0, "skipped": {"no-votes": 2}}
    assert invoke(command) == 0
    assert re.search(r"judged .*recovery 2\b.*skipped one vote a term 2\b[^\n]*`vote`", capsys.readouterr().out, re.S)


def test_a_short_budget_plays_every_script(capsys: pytest.CaptureFixture[str]) -> None:
    assert invoke(["simulate", "--scripts", "reads,disk,figure-8", "--runs", "3"]) == 0
    assert "(reads, disk, figure-8)" in capsys.readouterr().out


def test_a_list_of_scripts_may_be_longer_than_a_file_name() -> None:
    assert invoke(["simulate", "--scripts", ",".join(["first_election"] * 20), "--runs", "1"]) == 0


@pytest.mark.parametrize("command", [["check"], ["replay"], ["simulate", "--scripts"], ["simulate", "--system"]])
def test_a_name_that_is_too_long_for_a_file_is_refused_in_one_line(
    command: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    assert invoke([*command, "a" * 300]) > 2
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("capsize: ")
