"""Each kind of file states one version, and a newer one is refused."""

import json

import pytest

from capsize.errors import HistoryError, StoreError
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.recorder import Recorder
from capsize.history.store import read_json
from capsize.history.versions import VERSIONS
from capsize.nemesis.schedule import Schedule
from capsize.run.trial import Trial, read_trial


def test_a_recorded_history_and_its_copy_state_the_version(tmp_path):
    recorder = Recorder(tmp_path / "history.jsonl", MonotonicClock())
    recorder.close()
    write_jsonl(load_history(recorder.path), copy := tmp_path / "copy.jsonl")
    assert [json.loads(path.read_text())["version"] for path in (recorder.path, copy)] == [9, 9]


def test_a_trial_states_its_version_under_any_name(tmp_path):
    trial = Trial(1, {}, Schedule((), 1))
    (path := tmp_path / "renamed.json").write_text(json.dumps(trial.as_file()))
    assert (trial.as_file()["version"], read_trial(path)) == (4, trial)


def test_a_newer_history_is_refused(tmp_path):
    (tmp_path / "mine.jsonl").write_text('{"capsize":"history","version":10}\n')
    with pytest.raises(HistoryError, match=r"version 10 is newer than this capsize reads \(9\)"):
        load_history(tmp_path / "mine.jsonl")


@pytest.mark.parametrize("name", ["finding.json", "run.json", "trial.json", "verdict.json", "schedule.json"])
def test_a_newer_file_is_refused(name, tmp_path):
    (tmp_path / name).write_text(json.dumps({"version": VERSIONS.get(name, 1) + 1}))
    with pytest.raises(StoreError, match="install a newer capsize"):
        read_json(tmp_path / name)
