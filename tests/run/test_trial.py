"""The classes of trials, and trial.json."""

import json
import pickle
from pathlib import Path

import pytest

from capsize.nemesis.schedule import Schedule
from capsize.run.trial import ScriptTrial, Trial, read_trial

STORED = Path(__file__).parents[1] / "golden" / "trials"
NO_FAULTS = Schedule((), 1)


@pytest.mark.parametrize(
    "trial",
    [
        Trial(1, {"nodes": 3}, NO_FAULTS),
        ScriptTrial(1, {"script": "mine", "text": "lead 1", "wrong": {"4": 2}}, NO_FAULTS),
    ],
)
def test_a_trial_keeps_its_class_and_name_in_a_file_and_on_a_worker(trial: Trial) -> None:
    for again in (Trial.from_json(json.loads(json.dumps(trial.to_json()))), pickle.loads(pickle.dumps(trial))):
        assert type(again) is type(trial)
        assert again == trial
    assert trial.name == Trial(trial.seed, trial.options, trial.schedule).name


def test_stored_trials_are_written_again_with_the_same_options_in_the_same_order() -> None:
    classes = set()
    for path in STORED.glob("*.json"):
        trial, stored = read_trial(path), json.loads(path.read_text())
        classes.add(type(trial))
        assert trial.to_json() == {key: stored[key] for key in ("seed", "options", "schedule")}
        assert json.dumps(trial.to_json()["options"]) == json.dumps(stored["options"])
    assert classes == {Trial, ScriptTrial}
