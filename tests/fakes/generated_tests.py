"""Generates the tests of a hunt on local nodes, without playing them."""

from dataclasses import replace

from capsize.cluster.backends.local import LocalBackend
from capsize.config import RunConfig
from capsize.run.generator.deck import Slot
from capsize.run.generator.space import Space
from capsize.run.generator.swarm_tests import swarm_test
from capsize.run.generator.turns import TestGenerator
from capsize.test.plan.planner import plan_for_backend, plan_test


def space_of(system="raft", **given):
    options = given.pop("options", {"bin": "echo"} if system == "maelstrom" else {})
    config = RunConfig(seed=1, system=system, backend="local", options=options, given=tuple(given), **given)
    return Space.of(config, LocalBackend("test-generator"))


def generator_of(system="raft", **given):
    return TestGenerator(space_of(system, **given), LocalBackend("test-generator"))


def swarm(space, number):
    return [swarm_test(space, Slot(f"random#{index}", index, 1)) for index in range(number)]


def plan_of(test, folder):
    """Return the plan with which the test would be played; raises if it is refused."""
    (folder / "schedule.json").write_text(test.schedule.to_text())
    plan = plan_test(replace(test.config, schedule=str(folder / "schedule.json")), test.setup)
    return plan_for_backend(plan, LocalBackend("test-generator"))
