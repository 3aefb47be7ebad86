"""A scenario's old name works wherever its current one does, and the results use the name that was given."""

import pickle
from dataclasses import replace

import pytest
from fake_cluster import World, cluster_of

from capsize.cluster.backends.backend import CAPABILITIES
from capsize.config import FaultProfile, RunConfig
from capsize.nemesis.faults import FAULTS, fault_from_json, find
from capsize.nemesis.old_names import OLD_NAMES
from capsize.nemesis.scenario import SCENARIOS
from capsize.run.plan.planner import plan_for_backend, plan_run

pytestmark = pytest.mark.parametrize(("old", "current"), OLD_NAMES.items())


def on_a_backend(plan):
    return plan_for_backend(plan, cluster_of(World(), plan.system, tuple(CAPABILITIES)).backend)


def test_an_old_name_is_the_same_scenario_and_is_stored_as_given(old, current):
    assert old not in {*FAULTS, *SCENARIOS}
    assert issubclass(find(old), SCENARIOS[current])
    (step,) = plan_run(RunConfig(faults=(old,), seed=1)).schedule.steps
    assert step.kind == step.fault.to_json()["fault"] == old
    assert fault_from_json(step.fault.to_json()) == pickle.loads(pickle.dumps(step.fault)) == step.fault


@pytest.mark.slow
@pytest.mark.parametrize("how", ["--skip-faults", "without"])
def test_an_old_name_leaves_the_scenario_out_of_a_default_run(old, current, how):
    plan = plan_run(RunConfig(faults=("default",), seed=1))
    assert current in {step.kind for step in on_a_backend(plan).schedule.steps}
    if how == "without":
        plan.system.default_faults = FaultProfile((), without=(old,))
    else:
        plan = replace(plan, config=replace(plan.config, skip_faults=old))
    plan = on_a_backend(plan)
    assert {old, current}.isdisjoint(step.kind for step in plan.schedule.steps)
    assert how in plan.unplayable[old]
    assert current not in plan.unplayable
