"""Simulated runs of the reference Raft with quirks."""

from dataclasses import replace

import pytest

from capsize.cli import invoke
from capsize.errors import UsageError
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.simulator.generator import FIRST_QUIRK_SEED

SEEDS = range(FIRST_QUIRK_SEED - 20, FIRST_QUIRK_SEED + 100)


def quirk_of(trial):
    return trial.options["options"].get("quirk")


def test_some_runs_get_a_quirk_and_the_others_stay_as_they_are():
    testbed = simulated_testbed("raft")
    settings = {name: values for name, values in testbed.hello.settings.items() if name != "quirk"}
    without = replace(testbed, hello=replace(testbed.hello, quirks=(), settings=settings))
    trials = [testbed.generate(seed) for seed in SEEDS]
    odd = [trial.seed for trial in trials if quirk_of(trial)]
    assert odd == [trial.seed for trial in trials if trial != without.generate(trial.seed)]
    assert 0 < len(odd) < len(trials) / 4
    assert min(odd) >= FIRST_QUIRK_SEED


def test_naming_the_quirk_of_a_seed_gives_the_same_trial():
    for trial in filter(quirk_of, map(simulated_testbed("raft").generate, SEEDS)):
        assert simulated_testbed("raft", fixed={"quirk": quirk_of(trial)}).generate(trial.seed) == trial


def test_an_empty_name_gives_no_run_a_quirk():
    assert not any(map(quirk_of, map(simulated_testbed("raft", fixed={"quirk": ""}).generate, SEEDS)))


def test_a_slow_quirk_gets_a_longer_run_with_as_many_faults():
    usual, slow = (simulated_testbed("raft", fixed={"quirk": name}).generate(1) for name in ("", "start.slow"))
    assert slow.options["time_limit_s"] == 15 * usual.options["time_limit_s"]
    assert [step.fault for step in slow.schedule.steps] == [step.fault for step in usual.schedule.steps]


@pytest.mark.slow
def test_the_repeat_command_names_the_quirk_that_was_drawn(capsys):
    trials = map(simulated_testbed("raft", operations=1).generate, SEEDS)
    trial = next(trial for trial in trials if quirk_of(trial))
    invoke(["simulate", "--seed", str(trial.seed), "--operations", "1", "--mutant", "quorum.minority"])
    assert f"--opt quirk={quirk_of(trial)}" in capsys.readouterr().out


@pytest.mark.parametrize(("name", "message"), [("status.none", "needs real nodes"), ("nope", "unknown quirk 'nope'")])
def test_a_quirk_that_cannot_be_simulated_is_refused(name, message):
    with pytest.raises(UsageError, match=message):
        simulated_testbed("raft", fixed={"quirk": name})
