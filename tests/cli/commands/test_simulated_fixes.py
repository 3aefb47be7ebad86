"""Which edits of a simulated driver `capsize replay` takes for a fix, and what a second `capsize shrink` keeps."""

import json
import random
import shutil
from itertools import islice
from pathlib import Path
from unittest.mock import Mock

import pytest

from capsize.api.replaying import replay
from capsize.cli import invoke
from capsize.finding.fresh_seeds import fresh_trials
from capsize.finding.reproducer import SimulatedReproducer
from capsize.finding.sources import read_finding
from capsize.hunt.session import Hunt
from capsize.hunt.supply import Limits, run_hunt
from capsize.run.testbeds.scripts import load_scripts, trials_of
from capsize.run.testbeds.simulated import close_drivers, simulated_testbed
from capsize.test.interrupts import EndedEarly

pytestmark = pytest.mark.slow

PRIMARY = (Path(__file__).parents[2] / "fakes" / "primary_core.py").read_text()
SOUND = PRIMARY.replace('["", "no-sync", "clock", "panic", "exit"]', '[""]')
BROKEN = SOUND.replace("return [[], old]", "return [[], -7]")
REFUSES_READS = BROKEN.replace('"ok", result', '"fail" if request[1] == "read" else "ok", result')
DRIVER = "python3 main.py"
SHRINK = ["shrink", "store/latest", "--out", "tests/", "--workers", "1"]


def broken_except_with(seed):
    first = random.Random(f"{seed} 1 1").getrandbits(32)  # what n1 gets at its first boot
    source = SOUND.replace("self.data, self.done =", "self.seed = boot['seed']; self.data, self.done =")
    return source.replace("return [[], old]", f"return [[], old if self.seed == {first} else -7]")


def simulate(seed):
    small = ["--faults", "none", "--nodes", "1", "--operations", "40", "--workers", "1"]
    assert invoke(["simulate", "--core", DRIVER, *small, "--seed", str(seed), "--store", "store"]) == 1


@pytest.fixture(scope="module")
def shrunk(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder := tmp_path_factory.mktemp("driver"))
        patch.setenv("PYTHONDONTWRITEBYTECODE", "1")
        Path("main.py").write_text('import runpy\nrunpy.run_module("primary", run_name="__main__")\n')
        Path("primary.py").write_text(BROKEN)
        simulate(1)
        assert invoke(SHRINK) == 0
        close_drivers()
        shutil.copytree(folder, copy := tmp_path_factory.mktemp("copy") / "driver", symlinks=True)
    return folder, copy


@pytest.fixture
def path(shrunk, monkeypatch):
    """The finding, in a folder that is as `shrink` left it. A stored run knows the path of that folder."""
    folder, copy = shrunk
    shutil.rmtree(folder)
    monkeypatch.chdir(shutil.copytree(copy, folder, symlinks=True))
    monkeypatch.setenv("PYTHONDONTWRITEBYTECODE", "1")
    yield next(Path("tests").iterdir())
    close_drivers()


def replay_with(source, **more):
    Path("primary.py").write_text(source)
    (answer,) = replay("tests", workers=1, **more).findings
    return answer


def test_a_fix_in_an_imported_module_is_confirmed_by_fresh_seeds(path, capsys):
    capsys.readouterr()
    answer = replay_with(SOUND)
    assert (answer.exit_code, answer.clean_runs) == (0, 24)
    assert tuple(capsys.readouterr()) == ("", "")


@pytest.mark.parametrize("has_rate", [True, False])
def test_a_bug_that_has_only_moved_to_other_seeds_is_found(path, has_rate):
    if not has_rate:
        data = json.loads(path.read_text()) | {"version": 1, "came_back": 1, "tries": 1}
        del data["unshrunk"]
        path.write_text(json.dumps(data))
    answer = replay_with(broken_except_with(1))
    assert answer.reproduced
    assert json.loads((answer.folder / "trial.json").read_text())["seed"] != 1


def test_a_driver_that_refuses_all_reads_is_not_fixed(path):
    answer = replay_with(REFUSES_READS)
    assert (answer.is_valid, answer.clean_runs) == (False, 0)


def test_a_change_outside_the_fingerprint_is_proved_by_the_trial_or_declared(path, monkeypatch):
    known = read_finding(path).fingerprint
    monkeypatch.setattr("capsize.run.testbeds.fingerprint.fingerprint_of_command", lambda command: known)
    assert replay_with(SOUND).is_valid
    monkeypatch.setattr("capsize.run.testbeds.fingerprint.digest", lambda: "a later capsize")
    assert "--changed" in replay_with(SOUND).because[1]
    assert invoke(["replay", "tests", "--changed", "--workers", "1"]) == 0


def test_each_finding_of_a_folder_runs_on_its_own_driver(path, tmp_path):
    for name, source in {"a": SOUND, "b": BROKEN + "# edited\n"}.items():
        shutil.copytree(Path.cwd(), tmp_path / name, ignore=shutil.ignore_patterns("store"))
        (tmp_path / name / "primary.py").write_text(source)
    assert [answer.exit_code for answer in replay(tmp_path, workers=1).findings] == [0, 1]


def test_a_second_shrink_continues_and_loses_nothing(path):
    first = read_finding(path)
    assert invoke(SHRINK) == 0
    second, text = read_finding(path), path.read_text()
    assert second.tally.tries > first.tally.tries
    assert second.reproducer.trial.size == first.reproducer.trial.size
    Path("primary.py").write_text(SOUND)
    assert invoke(SHRINK) == 2
    assert path.read_text() == text


def hunt_with(source, seconds=600, runs=6):
    """Start a hunt, or continue it without any further run."""
    close_drivers()
    Path("primary.py").write_text(source)
    hunt = Hunt(Path("hunt"), simulated_testbed(DRIVER, faults=[], nodes=1, operations=40), seed=1, asked={})
    run_hunt(hunt, Limits(seconds, runs=runs))
    return hunt


def test_a_continued_hunt_finds_a_bug_that_has_only_moved_to_other_seeds(path):
    seed = hunt_with(BROKEN).findings[0].simulated.seed
    (finding,) = hunt_with(broken_except_with(seed)).confirmed
    assert finding.simulated.seed != seed


def test_a_continued_hunt_is_unknown_until_fresh_seeds_confirm_the_fix(path):
    hunt_with(BROKEN)
    assert hunt_with(SOUND, seconds=0).exit_code == 2
    assert hunt_with(REFUSES_READS).exit_code != 0
    assert hunt_with(SOUND).exit_code == 0


def test_a_hunt_measures_the_rate_of_its_simulated_finding(path):
    hunt = hunt_with(BROKEN, runs=50)  # it measures between its groups of runs
    finding = read_finding(hunt.findings[0].folder)
    assert finding.tally.came_back >= 8
    assert finding.reproducer.unshrunk.name == finding.origin != finding.reproducer.trial.name


def test_fresh_runs_of_a_script_differ_in_their_timing_or_their_fault():
    testbed = simulated_testbed("raft")
    plain, *_, with_fault = islice(trials_of(testbed, load_scripts("figure-8")[0]), 3)
    for trial in (plain, with_fault):
        fresh = list(islice(fresh_trials(SimulatedReproducer(trial, unshrunk=trial), testbed), 3))
        assert len({(each.timing_seed, *each.injected.items()) for each in fresh}) == 3
        assert [result.valid for result in testbed.execute_all(fresh)] == [True] * 3


def test_shrink_improves_the_file_of_a_finding_without_its_run(path):
    shutil.rmtree("store")
    before = json.loads(path.read_text())
    assert invoke(["shrink", str(path), "--workers", "1"]) == 0
    after = json.loads(path.read_text())
    assert list(path.parent.iterdir()) == [path]
    assert after["came_back"] > before["came_back"]
    assert (after["origin"], after["unshrunk"]) == (before["origin"], before["unshrunk"])


def test_shrink_leaves_the_file_of_a_fixed_bug_as_it_is(path, capsys):
    before = path.read_text()
    Path("primary.py").write_text(SOUND)
    capsys.readouterr()
    assert invoke(["shrink", str(path), "--workers", "1", "--json"]) == 2
    assert json.loads(capsys.readouterr().out)["finding"] == str(path)
    assert path.read_text() == before


def test_shrink_says_whether_it_has_tried_a_bug_that_did_not_show(path, capsys, monkeypatch):
    Path("primary.py").write_text(SOUND)
    capsys.readouterr()
    assert invoke(["shrink", str(path), "--workers", "1"]) == 2
    assert "did not reproduce in " in capsys.readouterr().out
    monkeypatch.setattr("capsize.finding.replay._Session.run_simulated", Mock(side_effect=EndedEarly))
    assert invoke(["shrink", str(path), "--workers", "1"]) == 2
    assert "had no try before the replay ended" in capsys.readouterr().out
