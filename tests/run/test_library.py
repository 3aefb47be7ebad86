"""The test `library`."""

import json

import pytest
from fake_cluster import FakeWithLibrary

from capsize.cli import invoke
from capsize.cluster.system import Library
from capsize.config import RunConfig
from capsize.run.library import PlayLibrary
from capsize.run.test import Test
from capsize.test.plan.setup import Setup


def simulate(root, ignore=(), **options):
    config = RunConfig(system="fake_cluster:FakeWithLibrary", seed=5, options=options)
    return PlayLibrary(root, ignore).execute(Test("library", config, Setup()))


@pytest.mark.slow
def test_a_bug_of_the_library_is_a_stored_run_whose_command_repeats_it(tmp_path):
    played = simulate(tmp_path)
    assert (played.result, played.exit_code) == ("failed", 1)
    assert played.anomaly.startswith("library-")
    assert played.finished.report.is_file()
    assert invoke(json.loads((played.finished.folder / "run.json").read_text())["repeat"].split()[1:]) == 1


def test_a_library_that_cannot_be_built_is_skipped(tmp_path):
    played = simulate(tmp_path, broken="yes")
    assert (played.result, played.reason, played.exit_code) == ("skipped", "this machine has no compiler", 0)


@pytest.mark.slow
def test_a_run_of_nothing_but_a_sound_library_is_valid(tmp_path, monkeypatch):
    monkeypatch.setattr(FakeWithLibrary, "library", lambda system: Library("raft"))
    monkeypatch.setattr("capsize.run.library.SCRIPTED_RUNS", 0)
    monkeypatch.setattr("capsize.run.library.RANDOM_RUNS", 1)
    words = "run --system fake_cluster:FakeWithLibrary -k library --seed 1 --backend local --disk plain --store"
    assert invoke([*words.split(), str(tmp_path)]) == 0
    assert (tmp_path / "latest/report.html").is_file()
