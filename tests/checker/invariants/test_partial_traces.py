"""A correct Raft is not accused because its traces leave something out, tell it twice, or count in another way."""

from dataclasses import replace

import pytest
from directed.manual import ManualSimulation
from mentions import mentions, mentions_only
from planted import planted
from simulated import followed, simulated

from capsize.checker.invariants import InvariantChecker, check_traces
from capsize.nemesis.faults.membership import RemoveMember
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step

from .late_configurations import LateConfigurations
from .partial_traces import judged, numbered

PARTIAL = 12
"""How often the traces of each run are judged with something left out."""


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, 1, 2, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(3, 12))])
def test_what_a_trace_does_not_say_accuses_nobody(seed: int) -> None:
    outcome = simulated([], seed, operations=100)
    assert outcome.verdict.anomalies == ()
    for number in range(PARTIAL):
        left_out, verdict = judged(outcome.recorded, f"{seed}/{number}")
        assert verdict.anomalies == (), left_out


@pytest.mark.slow
@pytest.mark.parametrize("seed", [0, pytest.param(1, marks=pytest.mark.slow)])
def test_a_configuration_may_count_when_it_is_applied(seed: int) -> None:
    faults = [Kill("leader"), Partition("one", "isolate"), RemoveMember("one"), RemoveMember("leader")] * 2
    steps = tuple(Step(0.6 + 1.3 * nth, 0.8, fault.word, nth, fault) for nth, fault in enumerate(faults))
    with planted(LateConfigurations) as bug:
        assert followed([bug], Schedule(steps, seed)).verdict.anomalies == ()


@pytest.mark.slow
def test_a_rule_says_on_which_node_it_was_not_judged_and_why() -> None:
    events = followed([], Schedule((), 1), nodes=3).recorded
    traces = {name: [event for event in events if event.node == name] for name in ("n1", "n2", "n3")}
    traces["n1"] = numbered([event for event in traces["n1"] if event.ev != "persist"])
    del traces["n2"][60]
    figures = check_traces(traces.values()).figures
    assert mentions(figures["partly_judged"]["I14"]["n1"], "no persist meta")
    assert "n1" not in figures["partly_judged"]["I1"]
    for reasons in figures["partly_judged"].values():
        assert mentions_only(reasons["n2"], "missing", "1.60", "1.62", "ignored", "recovers")


def test_a_server_alone_that_never_tells_of_its_disk_commits_by_rule() -> None:
    events = followed([], Schedule((), 1), nodes=1).recorded
    trace = numbered([event for event in events if event.ev != "persist"])
    assert check_traces([trace]).anomalies == ()


def test_a_lease_is_not_judged_if_the_members_are_unknown() -> None:
    sim = ManualSimulation(3, lease_reads=True, protect_leader=True, election_timeout_ms=(300, 600))
    sim.timeout("n1")
    sim.settle()
    sim.heartbeat("n1")
    sim.settle()
    assert sim.read("n1", "x").outcome == "ok"
    checker = InvariantChecker()
    for event in sim.recorded:
        checker.feed(replace(event, state=event.state._replace(cfg=None)))
    assert checker.verdict().anomalies == ()
