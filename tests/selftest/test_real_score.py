"""The score on real nodes: every mutant has the same runs until it is caught, and an interrupted score goes on."""

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from capsize.config import RunConfig
from capsize.errors import AdapterError, BackendError, StoreError
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.nemesis.faults import choose
from capsize.selftest import real_score
from capsize.selftest.real_score import CLEAN, PROFILES, profile, read_record, score_on_nodes
from capsize.workloads import WORKLOADS

GOOD = Verdict("run", {axis: Finding(True) for axis in Axis})
TWO_LEADERS = Anomaly("two-leaders", ("x",), details={"invariant": "I1"})
BAD = Verdict("run", {Axis.SAFETY: Finding(False, ("x",))}, (TWO_LEADERS,))
TWO = (profile("low", 3, ("kill",)), profile("high", 4, ("halves",)))


@dataclass
class Done:
    """What a run leaves, as far as the score looks."""

    folder: Path
    verdict: Verdict
    interrupted: str = ""


class Runs:
    """Stands for the runner: `found` names (mutant, folder name) that are found out; all configs are noted."""

    def __init__(self, folder: Path, *found: tuple[str, str]) -> None:
        self.folder = folder
        self.found = set(found)
        self.configs: list[RunConfig] = []
        self.fails: Exception | None = None

    def __call__(self, config: RunConfig, root: Path, **_: Any) -> Done:
        self.configs.append(config)
        if self.fails is not None:
            raise self.fails
        folder = self.folder / str(len(self.configs))
        folder.mkdir()
        guilty = (config.options.get("mutant", CLEAN), config.folder_name.removeprefix("mutants-")) in self.found
        return Done(folder, BAD if guilty else GOOD)


def test_a_mutant_is_run_until_it_is_caught_and_all_have_the_same_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    runs = Runs(tmp_path, ("a", "low"), ("b", "high"))
    monkeypatch.setattr(real_score, "run", runs)
    scores = score_on_nodes([CLEAN, "a", "b", "c"], backend="local", store=tmp_path, record=None, profiles=TWO)
    assert {one.name: [attempt.profile for attempt in one.attempts] for one in scores} == {
        CLEAN: ["low", "high"], "a": ["low"], "b": ["low", "high"], "c": ["low", "high"],
    }  # fmt: skip
    assert [one.caught.profile if one.caught else None for one in scores] == [None, "low", "high", None]
    without = [{key: value for key, value in config.options.items() if key != "mutant"} for config in runs.configs]
    by_profile = {config.folder_name: options for config, options in zip(runs.configs, without, strict=True)}
    assert all(by_profile[config.folder_name] == options for config, options in zip(runs.configs, without, strict=True))
    assert len({(config.seed, config.faults, config.nodes, config.rate) for config in runs.configs}) == len(TWO)


def test_runs_that_found_nothing_are_not_kept(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(real_score, "run", Runs(tmp_path, ("a", "high")))
    (one,) = score_on_nodes(["a"], backend="local", store=tmp_path, record=None, profiles=TWO)
    assert [path.name for path in tmp_path.iterdir()] == ["2"]
    assert one.caught is not None
    assert one.caught.folder == str(tmp_path / "2")


def test_an_interrupted_score_goes_on_from_its_record(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    runs = Runs(tmp_path, ("a", "low"))
    monkeypatch.setattr(real_score, "run", runs)
    record = tmp_path / "tries.jsonl"
    score_on_nodes(["a", "b"], backend="local", store=tmp_path, record=record, profiles=TWO[:1])
    assert len(runs.configs) == 2
    scores = score_on_nodes(["a", "b"], backend="local", store=tmp_path, record=record, profiles=TWO)
    assert [config.folder_name for config in runs.configs[2:]] == ["mutants-high"]
    assert [len(one.attempts) for one in scores] == [1, 2]
    assert [attempt.name for attempt in read_record(record)] == ["a", "b", "b"]
    record.write_text("{}\n")
    with pytest.raises(StoreError, match=r"tries\.jsonl:1: not an attempt"):
        read_record(record)


def test_more_rounds_take_other_seeds_and_the_minutes_bound_them(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    runs = Runs(tmp_path)
    monkeypatch.setattr(real_score, "run", runs)
    score_on_nodes(["a"], backend="local", store=tmp_path, record=None, profiles=TWO, rounds=2, seed=5)
    assert [config.seed for config in runs.configs] == [5, 5, 6, 6]
    score_on_nodes(["a"], backend="local", store=tmp_path, record=None, profiles=TWO, minutes=0.0)
    assert len(runs.configs) == 4


@pytest.mark.parametrize("error", [BackendError("no engine"), AdapterError("raft was not ready within 30 s")])
def test_a_run_that_could_not_be_carried_out_says_nothing(
    error: Exception, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A cluster that never comes up is a machine that is too busy as often as anything else."""
    runs = Runs(tmp_path)
    monkeypatch.setattr(real_score, "run", runs)
    runs.fails = error
    (one,) = score_on_nodes(["a"], backend="docker", store=tmp_path, record=None, profiles=TWO[:1])
    assert one.caught is None
    assert one.attempts[0].error == str(error)


def test_what_only_time_told_counts_when_it_happens_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    slow = Verdict("run", {Axis.LIVENESS: Finding(False)})
    for verdicts, checks in (([slow, GOOD], ()), ([slow, slow], ("did-not-recover",)), ([slow, BAD], ("I1",))):
        told = [*verdicts]
        monkeypatch.setattr(real_score, "run", lambda *_, told=told, **__: Done(tmp_path / "none", told.pop(0)))
        (one,) = score_on_nodes(["a"], backend="docker", store=tmp_path, record=None, profiles=TWO[:1])
        assert one.attempts[0].checks == checks
        assert told == []


def test_every_profile_names_what_there_is(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(real_score, "run", runs := Runs(tmp_path))
    score_on_nodes(["vote.twice"], backend="local", store=tmp_path, record=None)
    for config in runs.configs:
        choose(config.faults)
        assert config.workload in WORKLOADS
        assert config.options["mutant"] == "vote.twice"
    assert len({config.name for config in runs.configs}) == len(PROFILES)
