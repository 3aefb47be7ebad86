"""A fault that the user named is never dropped: the run injects it, or has no valid verdict."""

from __future__ import annotations

from capsize.nemesis.faults.skip_time import SkipTime
from capsize.run.output.record import RunRecord
from capsize.run.plan.planner import RunPlan


def require_named_faults(first_plan: RunPlan, record: RunRecord) -> None:
    """Let the verdict require the faults of the first plan, also those that the running servers have ruled out."""
    steps, skipped = first_plan.schedule.steps, first_plan.config.skipped_faults
    named = [step.kind for step in steps if not step.optional and step.fault.word not in skipped]
    record.update(kinds=list(dict.fromkeys([*record.metadata["kinds"], *named])))


def keeps_skips(plan: RunPlan) -> bool:
    """Return whether the run keeps its time skips even if the server fails the trial skip before the load.

    It does if it follows a given schedule or a finding, because these say exactly what to inject.
    """
    return bool(plan.config.schedule) and any(isinstance(step.fault, SkipTime) for step in plan.schedule.steps)
