"""Faults at failpoints, for a system that has only some of them."""

import pytest

from capsize.cluster.systems.raft import ReferenceRaft
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.run.plan.planner import plan_run


def planned_places(monkeypatch, fault, offered):
    monkeypatch.setattr(ReferenceRaft, "failpoints", lambda self: dict.fromkeys(offered, ""))
    plans = [plan_run(RunConfig(seed=seed, faults=(fault,), time_limit_s=60.0)) for seed in range(3)]
    return {step.when.place for plan in plans for step in plan.schedule.steps if step.kind == fault}


def test_crash_in_write_uses_the_failpoints_that_the_system_has(monkeypatch):
    offered = ("after_append", "before_reply", "after_snapshot")
    assert planned_places(monkeypatch, "crash-in-write", offered) == {"after_append", "before_reply"}


@pytest.mark.parametrize(
    ("fault", "offered"), [("crash-in-write", "after_snapshot"), ("crash-after-append", "before_reply")]
)
def test_a_fault_without_a_fitting_failpoint_is_refused(monkeypatch, fault, offered):
    with pytest.raises(UsageError, match="unknown failpoint"):
        planned_places(monkeypatch, fault, (offered,))
