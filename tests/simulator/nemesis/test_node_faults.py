"""Overlapping faults in the simulator, and faults without an effect, as a core sees them."""

import json

import pytest

from capsize.history.cluster.timeline import Timeline
from capsize.nemesis.schedule import parse
from capsize.simulator.batch import SideBySide
from capsize.simulator.drivers.core import MAX_NODES, about_from
from capsize.simulator.drivers.reference import ReferenceRaft
from capsize.simulator.generator import generate_run, settings_from
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings

HELLO = {"protocol": 1, "name": "witness", "requests": ["read", "write", "transfer"], "kinds": ["x"]}
LONG_ENDS_S = 2.5


class Witness:
    """Its nodes sync at each tick, and note their events with the true time. n3 leads, and accepts a transfer to n1."""

    about = about_from(HELLO)

    def __init__(self):
        self.run, self.events = None, []

    def exchange(self, events):
        return [self._answer(node % MAX_NODES, *rest) for node, *rest in events]

    def _answer(self, number, now, word, *given):
        if number == 1:
            self.events.append((word, self.run.now / 1e6, now / 1e6))
        answer = {"wake": now + 50_000}
        if word == "boot":
            answer["state"] = {"role": "leader" if number == 3 else "follower", "term": 1}
        elif word == "tick":
            answer["do"] = [["write", {"at": str(now)}], ["sync", now]]
        elif word == "request":
            answer["do"] = [["reply", given[0], "fail" if given[1:] == ("transfer", "", 2) else "ok", None]]
        return answer


def step(at_s, duration_s, fault, target="n1", **fields):
    return {"at_s": at_s, "duration_s": duration_s, "fault": {"fault": fault, "target": target, **fields}}


def simulate(*steps):
    core, schedule = Witness(), parse(json.dumps({"steps": steps}), where="test")
    settings = Settings(1, 3, 3.0, load=Load(clients=0), schedule=schedule)

    def start(handle):
        core.run = Run(settings, core.about, handle=handle)
        return core.run

    list(SideBySide(lambda: core).execute([start]))
    return core


def first_after_the_start(core, word):
    return min(at_s for event, at_s, _ in core.events if event == word and at_s > 0.6)


@pytest.mark.parametrize(
    ("long", "short", "word"),
    [
        ("kill", "kill", "boot"),
        ("pause-process", "pause-process", "tick"),
        ("pause-disk", "slow-disk", "synced"),
        ("pause-disk", "pause-disk", "synced"),
    ],
)
def test_a_short_fault_leaves_a_long_one_in_force(long, short, word):
    steps = step(0.5, 2, long), step(0.8, 0.2, short)
    assert first_after_the_start(simulate(*steps), word) == pytest.approx(LONG_ENDS_S, abs=0.1)


def test_a_node_that_stopped_by_itself_does_not_boot_while_a_kill_holds_it():
    core = simulate(step(0.2, 0.1, "fail-fsync"), step(0.5, 2, "kill"))
    assert first_after_the_start(core, "boot") == pytest.approx(LONG_ENDS_S)


def test_a_clock_returns_to_the_rate_of_the_fault_that_lasts():
    core = simulate(step(0.5, 2, "time-rate", rate=2.0), step(0.8, 0.2, "time-rate", rate=1.5))
    times = [(at_s, own_s) for _, at_s, own_s in core.events if 1.2 < at_s < 2.3]
    (first_s, first_own_s), (last_s, last_own_s) = times[0], times[-1]
    assert (last_own_s - first_own_s) / (last_s - first_s) == pytest.approx(2.0, abs=0.01)


@pytest.mark.parametrize(
    "idle",
    [
        *(step(1, 0.5, fault) for fault in ("pause-process", "bit-flip", "torn-tail", "power-loss", "pause-disk")),
        step(1, 0.5, "snapshot", "n2"),  # the core lacks the request
        step(1, 0.5, "transfer-leader", "n2"),  # the core refuses
        step(1, 0.5, "transfer-leader", "leader"),
    ],
    ids=lambda idle: "{fault} {target}".format(**idle["fault"]),
)
def test_a_fault_without_an_effect_has_not_landed_and_is_no_coverage(idle):
    run = simulate(step(0.5, 2, "kill"), idle).run
    assert (run.nemesis.landed, run.nemesis.log.landed, len(run.nemesis.situations)) == (1, 1, 1)
    assert [fault.name for fault in Timeline.of(run.history()).landed()] == ["kill"]


def test_a_fault_lands_on_the_targets_that_it_affects():
    run = simulate(step(0.5, 1, "kill"), step(1, 0.2, "pause-process", "all"), step(2, 0.1, "transfer-leader")).run
    landed = [(fault.name, fault.targets) for fault in Timeline.of(run.history()).landed()]
    assert landed == [("kill", ("n1",)), ("pause-process", ("n2", "n3")), ("transfer-leader", ("n1",))]
    assert len(run.nemesis.situations) == 3


def test_without_faults_no_run_has_one():
    about = ReferenceRaft().about
    for seed in range(40):
        options, schedule = generate_run(seed, about, words=())
        settings = settings_from(seed, options, schedule)
        assert not any((schedule.steps, settings.spare, settings.minority, settings.claim)), seed
        assert not any((settings.voters, settings.echoes, settings.load.lost)), seed
