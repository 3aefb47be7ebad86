"""A file states a later version only if an earlier capsize would misjudge it."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from capsize.campaign.trial import Trial, read_trial
from capsize.errors import HistoryError, UsageError
from capsize.history import load_history
from capsize.history.clock import MonotonicClock
from capsize.history.cluster.rollbacks import Rollback, record_rollback
from capsize.history.formats.jsonl import write_jsonl
from capsize.history.operation import Invocation
from capsize.history.recorder import Recorder
from capsize.nemesis.schedule import Schedule
from capsize.simulator import generator
from capsize.simulator.drivers.core import About


def version_of(path: Path) -> int:
    return json.loads(path.read_text().splitlines()[0])["version"]


def fault(name: str, phase: str, kind: str | None = None):
    return lambda recorder: recorder.nemesis(kind or name, {"id": 0, "fault": {"fault": name}, "phase": phase})


def delete(recorder: Recorder) -> None:
    recorder.invoke(1, Invocation("delete", "x"), "n1")


def answer(f: str, result):
    def record(recorder: Recorder) -> None:
        recorder.invoke(1, Invocation(f, "x"), "n1")
        recorder.complete(1, Invocation(f, "x"), "n1", "ok", result=result)

    return record


LINES = {
    "a write that answers its revision": ("kv", answer("put", {"revision": 7}), 1),
    "a read of an object": ("kv", answer("get", {"previous": 7}), 1),
    "a write that answers the previous value": ("kv", answer("put", {"previous": None}), 2),
    "a delete that found its key": ("kv", answer("delete", (("found", True),)), 2),
    "moving votes": ("kv", lambda recorder: recorder.nemesis("voters", {"moves_votes": True}), 2),
    "a kill": ("cas-register", fault("kill", "intend"), 1),
    "a skipped restore": ("cas-register", fault("restore", "skip"), 1),
    "a delete in a map": ("kv", delete, 1),
    "a delete in a register": ("cas-register", delete, 2),
    "a restore that has only begun": ("kv", fault("restore", "intend"), 2),
    "a renamed recovery": ("kv", fault("recover-quorum", "intend", "mine"), 2),
    "a rollback": ("kv", lambda recorder: record_rollback(recorder.nemesis, Rollback("restore", 1, 2, 3, 4)), 2),
    "a shortage": (None, lambda recorder: recorder.nemesis("shortage", {}), 3),
    "a duty that is not served": (None, lambda recorder: recorder.nemesis("unserved", {}), 3),
    "liveness mode": (None, lambda recorder: recorder.nemesis("liveness-mode", {}), 2),
    "a key that refused the last write": (None, lambda recorder: recorder.nemesis("key-probe", {}), 2),
}


@pytest.mark.parametrize("name", LINES)
def test_a_history_has_its_version_as_soon_as_it_has_the_line(name: str, tmp_path: Path) -> None:
    model, record, version = LINES[name]
    recorder = Recorder(path := tmp_path / "history.jsonl", MonotonicClock(), model=model)
    recorder.invoke(0, Invocation("write", "x", 1), "n1")
    assert version_of(path) == 1
    record(recorder)
    assert version_of(path) == version, "capsize may be killed now"
    recorder.complete(0, Invocation("write", "x", 1), "n1", "ok")
    recorder.close()
    assert load_history(path).operation(0).outcome == "ok"


@pytest.mark.parametrize("name", ["a rollback", "a write that answers the previous value", "moving votes"])
def test_a_copy_of_a_history_keeps_its_version(name: str, tmp_path: Path) -> None:
    recorder = Recorder(tmp_path / "history.jsonl", MonotonicClock())
    recorder.invoke(0, Invocation("write", "x", 1), "n1")
    write_jsonl(load_history(recorder.path), copy := tmp_path / "copy.jsonl")
    assert version_of(copy) == 1
    LINES[name][1](recorder)
    recorder.close()
    write_jsonl(load_history(recorder.path), copy)
    assert version_of(copy) == 2
    assert len(load_history(copy)) == len(load_history(recorder.path))


@pytest.mark.parametrize(
    ("options", "version"), [({}, 1), ({"waits_for_checks": 0}, 1), ({"waits_for_checks": True}, 2)]
)
def test_a_trial_has_version_2_only_with_an_option_that_needs_it(options: dict, version: int, tmp_path: Path) -> None:
    trial = Trial(1, options, Schedule((), 1))
    (path := tmp_path / "renamed.json").write_text(json.dumps(trial.as_file()))
    assert (trial.as_file()["version"], read_trial(path)) == (version, trial)


def test_a_history_of_a_later_version_is_refused(tmp_path: Path) -> None:
    (tmp_path / "mine.jsonl").write_text('{"capsize":"history","version":9}\n')
    with pytest.raises(HistoryError, match=r"version 9 is newer than this capsize reads \(8\)"):
        load_history(tmp_path / "mine.jsonl")


def test_a_trial_keeps_its_revision_and_an_earlier_simulator_refuses_it(monkeypatch: pytest.MonkeyPatch) -> None:
    current, about = generator.REVISION, About("mine")
    old = generator.generate_run(1, about, words=())
    with monkeypatch.context() as later:
        later.setattr(generator, "REVISION", current + 1)
        new = generator.generate_run(1, about, words=())
        assert [generator.settings_from(1, *run).revision for run in (old, new)] == [0, current + 1]
    assert Trial(1, *new).as_file()["version"] == 3
    with pytest.raises(UsageError, match="newer capsize"):
        generator.settings_from(1, *new)
