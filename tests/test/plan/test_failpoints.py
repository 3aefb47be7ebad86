"""Faults at failpoints, for a system that has only some of them."""

import json

import pytest

from capsize.cluster.systems.raft import ReferenceRaft
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.test.plan.crash_points import fit_crashes
from capsize.test.plan.planner import plan_test


def planned_places(monkeypatch, fault, offered):
    monkeypatch.setattr(ReferenceRaft, "failpoints", lambda self: dict.fromkeys(offered, ""))
    plans = [plan_test(RunConfig(seed=seed, faults=(fault,), time_limit_s=60.0)) for seed in range(3)]
    return {step.when.place for plan in plans for step in plan.schedule.steps if step.kind == fault}


def test_crash_in_write_uses_the_failpoints_that_the_system_has(monkeypatch):
    offered = ("after_append", "before_reply", "after_snapshot")
    assert planned_places(monkeypatch, "crash-in-write", offered) == {"after_append", "before_reply"}


def test_the_disk_stands_in_for_the_failpoints_around_an_append(monkeypatch):
    assert planned_places(monkeypatch, "crash-after-append", ["before_reply"]) == {"after write <log>"}
    on_disk = {"before write <log>", "after write <log>", "after sync <log>"}
    assert planned_places(monkeypatch, "crash-in-write", ["after_snapshot"]) == on_disk
    assert "fuse" in plan_test(RunConfig(seed=1, system="nats", faults=("power-loss-after-append",))).needs


def test_a_fault_without_a_fitting_failpoint_is_refused(monkeypatch):
    with pytest.raises(UsageError, match="unknown failpoint"):
        planned_places(monkeypatch, "crash-before-reply", ["after_append"])


@pytest.mark.parametrize("fault", ["kill", "crash-point"])
def test_a_mistyped_crash_point_is_refused_with_its_syntax(tmp_path, fault):
    step = {"duration_s": 1, "when": {"failpoint": "after fsync log"}, "fault": {"fault": fault}}
    (tmp_path / "mine.json").write_text(json.dumps({"steps": [step]}))
    with pytest.raises(UsageError, match="create, write, sync"):
        plan_test(RunConfig(seed=1, system="nats", schedule=str(tmp_path / "mine.json")))


def test_skipped_transfers_do_not_follow_a_crash():
    plan = plan_test(RunConfig(seed=1, faults=("crash-point",)))
    assert {step.fault.then_lead for step in plan.schedule.steps} == {True}
    fitted = fit_crashes(plan.schedule, RunConfig(seed=1, skip_faults="transfer-leader"), plan.system, optional=True)
    assert {(step.fault.then_lead, step.optional) for step in fitted.steps} == {(False, True)}
