"""What a run could test on its backend. run.json keeps it, and `analysis/coverage_gaps.py` subtracts what it did."""

import shlex

from capsize.analysis.coverage_gaps import FAULT_CATEGORIES
from capsize.cluster.system import library_arguments
from capsize.nemesis.families import TYPICAL_FAULTS
from capsize.test.plan.facts import Facts
from capsize.test.plan.why_not import why_not


def list_possible_faults(plan: Facts) -> list[str]:
    """Return those faults of `FAULT_CATEGORIES` that are possible here, and fair to the system."""
    names = list(FAULT_CATEGORIES)
    if "restarts" in plan.system.unfair:  # its state is in memory, so its disks do not matter
        names.remove("pause-disk")
    return [name for name in names if not why_not(name, plan)]


def explain_families(plan: Facts) -> dict[str, str | None]:
    """Return for each family of faults why default runs cannot have it here; None if they can."""
    return {
        family: f"{names[0]}: {why_not(names[0], plan)}" if all(why_not(name, plan) for name in names) else None
        for family, names in TYPICAL_FAULTS.items()
    }


def build_simulate_command(plan: Facts) -> str:
    """Return the command that simulates the Raft library of the system alone; "" if its adapter has none."""
    if "library" not in plan.hooks:
        return ""
    return shlex.join(["capsize", "simulate", *library_arguments(plan.config.system, plan.system), "--runs", "200"])
