"""A workload whose checkers do not know what a rollback may lose is never combined with one."""

import pytest
from generated_tests import space_of, swarm

from capsize.config import RunConfig
from capsize.errors import Refused
from capsize.test.plan.facts import workload_of
from capsize.test.plan.planner import plan_test


@pytest.mark.parametrize("workload", ["register", "kv", "set", "append", "bank", "txn-append", "txn-register"])
def test_the_usual_workloads_take_rollbacks(workload: str) -> None:
    assert workload_of(RunConfig(seed=1, system="raft", workload=workload)).takes_rollbacks()


@pytest.mark.parametrize("fault", ["restore", "recover-quorum"])
def test_another_workload_is_refused_before_the_run(fault: str) -> None:
    with pytest.raises(Refused, match=f"{fault} may lose writes.* lock"):
        plan_test(RunConfig(seed=1, system="raft", workload="lock", faults=(fault,)))


@pytest.mark.slow
def test_a_hunt_leaves_rollbacks_out_of_the_tests_of_such_a_workload() -> None:
    tests = swarm(space_of(faults=("restore", "kill"), workload="lock,kv"), 20)
    assert {test.config.workload for test in tests for step in test.schedule.steps if step.kind == "restore"} == {"kv"}
