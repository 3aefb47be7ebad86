"""--aim stands for scenarios."""

import pytest
from fake_cluster import World, cluster_of

from capsize.checker.cases.script import Event
from capsize.cluster.backends.backend import CAPABILITIES
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.nemesis.scenario import SCENARIOS
from capsize.run.plan.aim import ACROSS_UPGRADE, SCENARIOS_OF
from capsize.run.plan.planner import plan_for_backend, plan_run


def planned(aim, **options):
    plan = plan_run(RunConfig(seed=1, aim=aim, **{"faults": ("none",), **options}))
    return plan_for_backend(plan, cluster_of(World(), plan.system, tuple(CAPABILITIES)).backend)


def test_every_event_has_a_scenario():
    assert SCENARIOS_OF.keys() == set(Event)
    assert {name for names in SCENARIOS_OF.values() for name in names} <= {*SCENARIOS, ACROSS_UPGRADE}


@pytest.mark.parametrize(
    ("aim", "faults", "events"),
    [
        ("", "partition", {}),
        ("restart:cas#2.1", "kill", {"restart": ("restart",)}),
        ("restart", "power-loss", {"restart": ("restart",), "restart:power": ("restart",)}),
        ("collision,deadline", "none", {"no-fault": ("collision", "deadline")}),
    ],
)
def test_an_event_gets_its_first_scenario_and_those_like_the_faults_of_the_run(aim, faults, events):
    assert planned(aim, faults=(faults,)).aimed.events == events


def test_no_power_is_cut_in_place_of_a_scenario_that_is_impossible():
    assert planned("lost-answer", nodes=1, faults=("kill",)).aimed.events == {"restart:all": ("lost-answer",)}


def test_the_scenarios_are_no_steps_but_the_backend_prepares_for_them():
    plan = planned("lagging-follower")
    assert (plan.schedule.steps, plan.has_scenarios, plan.needs) == ((), True, {"network"})


@pytest.mark.parametrize(
    ("aim", "options", "reason"),
    [
        ("deposed-leader", {"nodes": 1}, "needs 3 nodes"),
        ("upgrade", {}, "--then"),
        ("snapshot-restart", {"skip_faults": "kill"}, "--skip-faults names kill"),
    ],
)
def test_an_event_that_cannot_be_arranged_has_a_reason(aim, options, reason):
    aimed = planned(aim, **options).aimed
    assert not aimed.events
    assert reason in aimed.unplayable[aim]


@pytest.mark.parametrize(("aim", "workload"), [("restart:renew", "register"), ("restart", "set")])
def test_an_impossible_aim_is_refused(aim, workload):
    with pytest.raises(UsageError, match="--aim"):
        planned(aim, workload=workload)
