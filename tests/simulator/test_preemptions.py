"""Preemptions are generated, end with the faults, are shrunk, and are named in the diagnosis."""

import json
import shlex
import sys
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest
import racy_core
from racy_core import HARMLESS, RACE

from capsize.nemesis.faults.preemption import Preempt
from capsize.nemesis.schedule import parse
from capsize.run.testbeds.simulated import SimulatedCore, close, driver
from capsize.run.trial import Trial
from capsize.simulator.batch import SideBySide
from capsize.simulator.drivers.core import About
from capsize.simulator.generator import generate_run, words_for

OPTIONS = {"nodes": 1, "time_limit_s": 1.0, "options": {}, "load": {"clients": 4, "rate": 100.0}}


@pytest.fixture(scope="module")
def testbed() -> Iterator[SimulatedCore]:
    command = shlex.join([sys.executable, racy_core.__file__])
    yield SimulatedCore(command, driver(command).core.about, ("preempt",))
    close(command)


def preempt(at_s: float, site: int, duration_s: float = 0.5) -> dict[str, Any]:
    fault = {"fault": "preempt", "target": "n1", "site": site - 5, "sites": 20}
    return {"at_s": at_s, "duration_s": duration_s, "fault": fault}


def trial_with(*steps: dict[str, Any]) -> Trial:
    return Trial(1, OPTIONS, parse(json.dumps({"steps": steps}), where="test"))


def test_preemptions_are_generated_only_for_a_core_that_accepts_them_and_change_nothing_else() -> None:
    plain, accepting = About("plain"), About("accepting", accepts=("preempted",))
    counts: set[int] = set()
    for seed in range(20):
        options, schedule = generate_run(seed, plain, words=words_for(plain))
        same, longer = generate_run(seed, accepting, words=words_for(accepting))
        assert same == options
        assert tuple(step for step in longer.steps if step.kind != "preempt") == schedule.steps
        counts.add(len(longer.steps) - len(schedule.steps))
    assert min(counts) == 0 < max(counts)


def test_healing_resumes_every_goroutine_and_disarms_every_site(testbed: SimulatedCore) -> None:
    core, trial = racy_core.Racy(), trial_with(preempt(0.2, RACE, duration_s=60), preempt(0.2, 5000))
    (run,) = SideBySide(lambda: core).execute([testbed.start(trial)])
    assert [preempted.site for preempted in run.nemesis.preemptions.landed] == [RACE]
    assert run.nemesis.landed == 1
    assert not core.armed
    assert not core.held


def test_a_site_that_waits_for_a_paused_node_is_disarmed_after_it_is_armed(testbed: SimulatedCore) -> None:
    pause = {"at_s": 0.1, "duration_s": 60, "fault": {"fault": "pause-process", "target": "n1"}}
    core, trial = racy_core.Racy(), trial_with(pause, preempt(0.2, RACE, duration_s=60))
    list(SideBySide(lambda: core).execute([testbed.start(trial)]))
    assert not core.armed
    assert not core.held


@pytest.mark.slow
def test_shrinking_keeps_the_preemption_that_is_needed_and_the_diagnosis_names_it(testbed: SimulatedCore) -> None:
    needless = [preempt(0.1, HARMLESS), preempt(0.15, 5000), preempt(0.3, HARMLESS)]
    assert testbed.execute(trial_with(*needless)).valid is True
    trial = trial_with(*needless, preempt(0.2, RACE))
    shrunk = testbed.shrink(trial, testbed.execute(trial).alarms[0])
    assert shrunk is not None
    assert [step.fault for step in shrunk.trial.schedule.steps] == [Preempt("n1", RACE, 1)]
    assert testbed.execute(Trial.from_json(shrunk.trial.to_json())).valid is False
    (named,) = [line for line in testbed.diagnose(shrunk.trial, "").verdict.added_diagnosis if line.kind == "preempted"]
    assert named.details["stack"] == racy_core.STACKS[RACE]
    assert "kv.(*Map).Put map.go:41" in named.text


def test_a_core_that_does_not_accept_preemptions_gets_none(testbed: SimulatedCore) -> None:
    refusing = replace(testbed, hello=replace(testbed.hello, accepts=()))
    assert refusing.execute(trial_with(preempt(0.2, RACE))).valid is True


@pytest.mark.parametrize(("stale_until_us", "followers_serve"), [(400_000, False), (900_000, True)])
def test_a_stale_role_during_a_preemption_does_not_show_that_followers_serve(
    testbed: SimulatedCore, stale_until_us: int, followers_serve: bool
) -> None:
    class Stale(racy_core.Racy):
        def _answer(self, number: int, now: int, word: str, *given: Any) -> dict[str, Any]:
            role = "follower" if 300_000 < now < stale_until_us else "leader"
            return {**super()._answer(number, now, word, *given), "state": {"role": role, "term": 1}}

    trial = trial_with(preempt(0.2, HARMLESS, 0.3))
    (run,) = SideBySide(Stale).execute([testbed.start(trial)])
    assert run.clients.followers_serve == followers_serve
