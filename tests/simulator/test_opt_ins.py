"""Ranges of settings, rare answers, learners and addresses reach the cores that ask for them, and no others."""

import random
from typing import Any

import pytest
from simulated import executed
from timed_core import HELLO, Timed, simulate

from capsize.errors import AdapterError, UsageError
from capsize.nemesis.faults import FAULTS
from capsize.nemesis.faults.rare import Rare
from capsize.nemesis.schedule import Schedule, Step
from capsize.nemesis.trigger import Failpoint
from capsize.simulator.drivers.core import REQUESTS, About, about_from
from capsize.simulator.drivers.reference import ReferenceRaft
from capsize.simulator.generator import generate_run, words_for
from capsize.simulator.opt_ins import large_size
from capsize.simulator.run import Run
from capsize.simulator.settings import Load, Settings


def generated(about: About, **arguments: Any) -> list[tuple[dict[str, Any], Schedule]]:
    return [generate_run(seed, about, **{"words": words_for(about), **arguments}) for seed in range(40)]


def step(word: str, target: str, at_s: float, duration_s: float, when: Failpoint | None = None) -> Step:
    return Step(at_s, duration_s, word, 0, FAULTS[word](target), when)


def received(core: Timed, node: int, kind: str) -> list[Any]:
    return [event[3] for event in core.events if (event[0] % 64, event[2]) == (node, kind)]


def probes(run: Run) -> list[tuple[str, bool]]:
    return [
        (each["f"], each["value"]["landed"]) for each in run.history().faults if each["value"].get("phase") == "probe"
    ]


def test_only_a_core_that_asks_gets_the_further_options_and_faults() -> None:
    further = {"varied", "deadlines", "drills", "whole_configurations", "learners", "addresses"}
    for about, asks in ((About("plain", REQUESTS), False), (Timed().about, True)):
        runs = generated(about)
        assert further & {name for options, _ in runs for name in options} == (further if asks else set())
        for word in ('"rare"', "members_changed"):
            assert any(word in schedule.to_text() for _, schedule in runs) == asks


def test_a_run_without_faults_has_no_drills_and_no_rare_answers() -> None:
    assert not any(options["drills"] or schedule.steps for options, schedule in generated(Timed().about, words=()))


def test_some_runs_get_all_the_settings_of_a_promise() -> None:
    needs = {f"switch_{number}": True for number in range(12)}
    settings = {name: {"values": [False, True], "varies": "node"} for name in needs}
    runs = generated(Timed(settings=settings, promises={"step-down": needs}).about)
    assert 0 < sum(options["options"] == needs and "varied" not in options for options, _ in runs) < len(runs)


def test_a_run_has_no_drill_for_a_promise_that_its_core_does_not_make() -> None:
    for promises in ({}, {"no-timers": True}):
        drills = {name for options, _ in generated(Timed(promises=promises).about) for name, _ in options["drills"]}
        assert ("stopped-clocks" in drills) == bool(promises)


def test_few_runs_of_a_core_with_guarantees_have_more_than_seven_nodes() -> None:
    sizes = [large_size(random.Random(seed), Timed().about) for seed in range(500)]
    assert set(sizes) == {None, 8, 9}
    assert sizes.count(None) > 475
    assert not any(large_size(random.Random(seed), About("plain")) for seed in range(500))


def test_an_unknown_drill_is_refused() -> None:
    with pytest.raises(UsageError, match="fire"):
        simulate(Timed(), {}, drills=[["fire", 1]])


def test_a_range_gives_its_default_its_ends_and_numbers_between() -> None:
    values = {options["options"]["append_entries_max"] for options, _ in generated(Timed().about)}
    assert {2, 128, 500} < values <= set(range(2, 501))


def test_a_fixed_setting_does_not_vary() -> None:
    runs = generated(Timed().about, fixed={"pre_vote": True})
    assert {name for options, _ in runs for name in options.get("varied", ())} == {"append_entries_max"}


def test_each_boot_gets_its_own_settings() -> None:
    core = Timed()
    simulate(core, {}, step("kill", "all", 0.5, 0.1), varied={"append_entries_max": [[3, 4], [5]]})
    values = [[boot["settings"]["append_entries_max"] for boot in received(core, node, "boot")] for node in (1, 2, 3)]
    assert values == [[3, 4], [5, 5], [3, 4]]


def test_the_election_timeout_may_follow_a_setting() -> None:
    core = Timed(election_timeout_ms={"setting": "append_entries_max", "times": 2})
    run, _ = simulate(core, {}, varied={"append_entries_max": [[100], [400]]})
    assert run.liveness.deadlines.guarantees.election_timeout_us == 800_000


@pytest.mark.parametrize("pre_vote", [False, True])
def test_drift_may_limit_only_the_runs_with_a_setting(pre_vote: bool) -> None:
    core = Timed(drift={"share": 0, "settings": {"pre_vote": True}})
    run, _ = simulate(core, {"pre_vote": pre_vote}, Step(0.5, 0.2, "time-rate", 0, FAULTS["time-rate"]("n1", 2.0)))
    assert run.nodes[1].skewed != pre_vote


def test_a_rare_answer_outlasts_a_restart_ends_with_the_faults_and_lands_only_if_given() -> None:
    core, busy, unused = Timed(), Rare("n1", "busy", 0.5), Rare("n2", "unused")
    steps = Step(0.1, 60, "rare", 0, busy), Step(0.1, 60, "rare", 1, unused), step("kill", "n1", 0.15, 0.01)
    run, _ = simulate(core, {}, *steps, time_limit_s=2.0)
    assert received(core, 1, "rare") == [{"busy": 0.5}, {"busy": 0.5}, {}]
    assert received(core, 3, "rare") == []
    assert probes(run) == [("kill", True), ("rare", True), ("rare", False)]


def test_a_leader_is_demoted_and_promoted_although_a_node_dies_in_the_middle() -> None:
    crash = step("kill", "n2", 0.9, 0.1, Failpoint(place="members_changed", node="n2"))
    run, findings = simulate(Timed(), {}, crash, step("remove-member", "leader", 1.0, 2.0), time_limit_s=3.5)
    assert findings == ()
    assert probes(run) == [("kill", True), ("demote-member", True)]
    assert all(node.configuration.voters == {1, 2, 3} for node in run.nodes.values())


def test_a_removed_node_returns_with_a_new_address() -> None:
    core = Timed()
    _, findings = simulate(core, {}, step("remove-member", "follower", 1.0, 0.5), time_limit_s=2.0, learners=0)
    assert findings == ()
    offsets = [[boot["addresses"][str(node)] - node for boot in received(core, node, "boot")] for node in (1, 2, 3)]
    assert sorted(offsets) == [[64], [64], [64, 128]]


@pytest.mark.slow
def test_bits_flip_only_on_a_minority_of_the_voters() -> None:
    flips = Schedule((step("bit-flip", "n1", 1.5, 0.1), step("bit-flip", "n2", 1.7, 0.1)), 1)
    settings = Settings(1, 5, 2.0, {"quirk": "members.learners"}, Load(3, 15), schedule=flips)
    assert executed(lambda handle: Run(settings, ReferenceRaft().about, handle=handle)).run.nemesis.damaged == {1}


@pytest.mark.parametrize(
    ("hello", "named"),
    [
        ({"settings": {"size": {"default": 1, "min": 5, "max": 2}}}, "size"),
        ({"settings": {"size": {"values": [1], "varies": "often"}}}, "often"),
        ({"rare": "busy"}, "rare must be a list"),
        ({"election_timeout_ms": None}, "promises needs election_timeout_ms"),
        ({"election_timeout_ms": 0}, "above 0"),
        ({"election_timeout_ms": {"setting": "ticks"}}, "ticks"),
        ({"bounds": {"reply": 3}}, "reply"),
        ({"promises": {"step-down": {"quorum": True}}}, "'quorum'"),
        ({"drops": [{"requests": ["read"], "when": ["busy"]}]}, "busy"),
        ({"drops": [{"when": ["always"]}]}, "requests must be a list"),
    ],
)
def test_a_wrong_declaration_is_refused(hello: dict[str, Any], named: str) -> None:
    with pytest.raises(AdapterError, match=named):
        about_from(HELLO | hello)
