"""What a run could test on its backend. run.json keeps it, and `analysis/coverage_gaps.py` subtracts what it did."""

import shlex
from collections.abc import Mapping

from capsize.analysis.coverage_gaps import FAULT_CATEGORIES
from capsize.cluster.backends.backend import Backend
from capsize.cluster.system import library_arguments
from capsize.nemesis.families import TYPICAL_FAULTS
from capsize.nemesis.faults import FAULTS
from capsize.run.plan.planner import RunPlan, explain_left_out


def list_possible_faults(plan: RunPlan, backend: Backend) -> list[str]:
    """Return those faults of `FAULT_CATEGORIES` that are possible here, and fair to the system."""
    names = list(FAULT_CATEGORIES)
    if "restarts" in plan.system.unfair:  # its state is in memory, so its disks do not matter
        names.remove("pause-disk")
    return [name for name in names if not explain_left_out(name, plan, backend)]


def explain_families(plan: RunPlan, backend: Backend, refused: Mapping[str, str]) -> dict[str, str | None]:
    """Return for each family of faults why default runs cannot have it here; None if they can.

    `refused` has the capabilities that do not work with the running servers, each with the reason.
    """

    def explain(name: str) -> str:
        while_running = (why for need, why in refused.items() if need in FAULTS[name].needs)
        return next(while_running, "") or explain_left_out(name, plan, backend)

    reasons = {family: [explain(name) for name in names] for family, names in TYPICAL_FAULTS.items()}
    return {family: whys[0] if all(whys) else None for family, whys in reasons.items()}


def build_simulate_command(plan: RunPlan) -> str:
    """Return the command that simulates the Raft library of the system alone; "" if its adapter has none."""
    if "library" not in plan.system.capabilities():
        return ""
    return shlex.join(["capsize", "simulate", *library_arguments(plan.config.system, plan.system), "--runs", "200"])
