"""A finding of an earlier release is accepted, and never confirms a fix that was not made."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from capsize.finding.confirmation import Replay
from capsize.finding.outcome import Outcome
from capsize.finding.rate import Tally
from capsize.finding.replay_output import replay_as_result, replay_as_text
from capsize.finding.sources import read_finding

KILL = {"at_s": 1, "duration_s": 1, "fault": {"fault": "kill", "target": "one"}}
STORED = {"capsize": "finding", "version": 6, "anomaly": "stale-read", "came_back": 10, "tries": 10, "seed": 1}
STORED |= {"fingerprint": "before", "directory": ".", "system": "raft", "workload": "register", "faults": [KILL]}


@pytest.fixture
def stored(tmp_path):
    def read(**keys):
        (tmp_path / "f.json").write_text(json.dumps(STORED | keys))
        return read_finding(tmp_path / "f.json")

    return read


def after_clean_runs(finding, fingerprint="after"):
    replay = Replay(finding)
    for _ in range(20):
        replay.add(Outcome(fingerprint=fingerprint))
    return replay


@pytest.mark.parametrize(
    "keys",
    [
        {"aim": ""},
        {"aim": "none", "version": 4},
        {"aim": "", "version": 5, "operations": ["read"]},
        {"aim": "", "version": 5, "scenario": "restart"},
    ],
)
def test_a_finding_whose_load_still_exists_confirms_a_fix(stored, keys):
    assert after_clean_runs(stored(**keys)).valid is True


@pytest.mark.parametrize(
    "keys", [{"aim": "restart:write"}, {"aim": "", "version": 5, "script": "restart"}, {"version": 3}]
)
def test_a_finding_whose_load_is_gone_passes_but_confirms_no_fix(stored, keys):
    replay = after_clean_runs(stored(**keys))
    assert (replay.valid, replay.exit_code) == ("unknown", 0)
    assert replay_as_text(replay, Path()).startswith("NOT SEEN")
    assert replay_as_result(replay, Path(), Path("f.json")).verdict.valid is True
    assert after_clean_runs(stored(**keys), "before").exit_code == 2


@pytest.mark.parametrize(
    ("aim", "scenario"), [("lagging-follower:read", "lagging-follower"), ("collision:cas", "no-fault")]
)
def test_a_finding_of_one_script_plays_its_scenario(stored, aim, scenario):
    assert {step.kind for step in stored(aim=aim, faults=[]).reproducer.schedule.steps} == {scenario}


def test_a_new_measurement_replaces_an_outdated_one(stored):
    outdated, new = stored(aim="restart"), stored(came_back=1)
    assert new.supersedes(outdated)
    assert not replace(new, tally=Tally(0, 10)).supersedes(outdated)


@pytest.mark.parametrize("keys", [{"version": 1}, {"version": 2}, {"fingerprint": "after/other"}])
def test_another_form_of_the_fingerprint_is_no_change_of_the_program(stored, keys):
    assert after_clean_runs(stored(**keys)).exit_code == 2


def test_a_renamed_scenario_has_its_new_name_in_all_conditions(stored):
    old = "crash-points"
    finding = stored(
        scenario=old, scenario_faults=[f"kill in {old}"], landed={old: 1}, faults=[{"fault": {"fault": old}}]
    )
    assert old not in finding.to_text(Path())
    assert (finding.shown_in, finding.scenario_faults) == ("snapshot-crash", ("kill in snapshot-crash",))
