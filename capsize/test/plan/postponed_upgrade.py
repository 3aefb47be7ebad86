"""Leaves most of an upgrade to the idle cluster, if only there its effects can be checked."""

from dataclasses import replace

from capsize.nemesis.faults.upgrade import Downgrade, Upgrade
from capsize.test.plan.planner import TestPlan


def with_upgrade_postponed(plan: TestPlan) -> TestPlan:
    """Return a plan that upgrades only one node during the load, if some query has no model.

    Nothing checks the answers to such a query under load, so the other nodes are upgraded when the cluster is idle.
    """
    steps = plan.schedule.steps
    if all(rule.is_checked_under_load for rule in plan.workload.query_rules.values()) or plan.config.schedule:
        return plan
    if any(isinstance(step.fault, Downgrade) for step in steps):
        return plan
    kept = tuple(step for step in steps if not isinstance(step.fault, Upgrade) or step.nth == 0)
    return replace(plan, schedule=replace(plan.schedule, steps=kept))
