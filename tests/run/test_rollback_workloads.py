"""A workload whose checkers do not know what a rollback may lose is never combined with one."""

from pathlib import Path

import pytest

from capsize.config import RunConfig
from capsize.errors import Refused
from capsize.run.plan.planner import plan_run, takes_rollbacks
from capsize.suite.testbeds.real_nodes import RealNodes


@pytest.mark.parametrize("workload", ["register", "kv", "set", "append", "bank", "txn-append", "txn-register"])
def test_the_usual_workloads_take_rollbacks(workload: str) -> None:
    assert takes_rollbacks(RunConfig(seed=1, system="raft", workload=workload))


@pytest.mark.parametrize("fault", ["restore", "recover-quorum"])
def test_another_workload_is_refused_before_the_run(fault: str) -> None:
    with pytest.raises(Refused, match=f"{fault} may lose writes.* lock"):
        plan_run(RunConfig(seed=1, system="raft", workload="lock", faults=(fault,)))


@pytest.mark.slow
def test_a_hunt_leaves_rollbacks_out_of_the_trials_of_such_a_workload(tmp_path: Path) -> None:
    testbed = RealNodes(
        RunConfig(seed=1, system="raft", faults=("restore", "kill")), {"workload": ("lock", "kv")}, tmp_path
    )
    trials = [testbed.generate(seed) for seed in range(20)]
    restored = {
        trial.options["workload"] for trial in trials for step in trial.schedule.steps if step.kind == "restore"
    }
    assert restored == {"kv"}
