"""What a run could test on its backend. run.json keeps it, and `analysis/coverage_gaps.py` subtracts what it did."""

from __future__ import annotations

import shlex

from capsize.analysis.coverage_gaps import FAULT_CATEGORIES
from capsize.cluster.backends.backend import Backend
from capsize.cluster.system import library_arguments
from capsize.run.plan.planner import RunPlan, explain_left_out


def list_possible_faults(plan: RunPlan, backend: Backend) -> list[str]:
    """Return those faults of `FAULT_CATEGORIES` that are possible here, and fair to the system."""
    names = list(FAULT_CATEGORIES)
    if "restarts" in plan.system.unfair:  # its state is in memory, so its disks do not matter
        names.remove("pause-disk")
    return [name for name in names if not explain_left_out(name, plan, backend)]


def build_simulate_command(plan: RunPlan) -> str:
    """Return the command that simulates the Raft library of the system alone; "" if its adapter has none."""
    if "library" not in plan.system.capabilities():
        return ""
    return shlex.join(["capsize", "simulate", *library_arguments(plan.config.system, plan.system), "--runs", "200"])
