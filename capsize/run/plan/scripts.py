"""Decides whether the load of a run has scripts."""

from __future__ import annotations

from capsize.checker.cases.aim import NO_AIM
from capsize.cluster.cluster import Cluster
from capsize.history.cluster.fault_table import fault_facts
from capsize.run.plan.planner import RunPlan
from capsize.workloads.framework.spec_workload import SpecWorkload
from capsize.workloads.framework.workload import ROLES_FROM
from capsize.workloads.register import Registers

REGISTER_CLIENTS = 2


def script_clients(plan: RunPlan, cluster: Cluster) -> int:
    """Return how many clients the scripts have on each node; 0 without scripts.

    A subclass of `Registers` gets none: it may have other values or checkers.
    """
    workload, config = plan.workload, plan.config
    if isinstance(workload, SpecWorkload):
        return workload.script_clients
    if type(workload) is not Registers or config.aim == NO_AIM:
        return 0
    leaves_behind = config.nodes > 1 and any(fault_facts(step.fault.word).state for step in plan.schedule.steps)
    is_useful = leaves_behind and config.concurrency >= ROLES_FROM and not cluster.groups.are_named
    return REGISTER_CLIENTS if config.aim or is_useful else 0
