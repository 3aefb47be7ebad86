"""Which steps of a schedule the simulator supports."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import fields
from pathlib import Path

from capsize.errors import UsageError
from capsize.history.store import read_given
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.schedule import Schedule, Step, parse
from capsize.nemesis.trigger import Failpoint, LogMatches, Serving
from capsize.raft.runtime.network_conditions import NetworkConditions
from capsize.simulator.node import FAILPOINTS

FAULTS = (
    "kill", "power-loss", "power-loss:reordered", "partition", "shape", "messages", "pause-process", "pause-disk",
    "slow-disk", "fail-fsync", "full-disk", "dead-disk", "bit-flip", "torn-tail", "time-rate", "snapshot",
    "remove-member", "transfer-leader", "hand-over", "preempt",
)  # fmt: skip
"""The generator samples from these: another order would change the run of every seed."""
SUPPORTED_FIELDS = {
    "partition": {"target", "shape"},
    "shape": {"target", "delay_ms", "jitter_ms", "loss", "reorder", "duplicate"},
    "messages": {"target", "type", "delay_ms", "jitter_ms", "loss", "reorder", "duplicate"},
    "time-rate": {"target", "rate"},
    "power-loss:reordered": {"target", "seed"},
    "hand-over": {"target", "behind_s"},
    "preempt": {"target", "site", "sites"},
}
"""All other faults support only `target`."""


def load(path: Path, names: Sequence[str], core_failpoints: Sequence[str] = ()) -> Schedule:
    """Return the schedule in a file. Raises UsageError for steps that the simulator does not support."""
    schedule = parse(read_given(path, "--schedule"), where=str(path), nodes=names)
    for step in schedule.steps:
        if reason := why_not(step, core_failpoints):
            raise UsageError(f"{path}: {step.fault.word} at {step.at_s:g} s: {reason}")
    return schedule


def why_not(step: Step, core_failpoints: Sequence[str] = ()) -> str | None:
    """Return why the simulator does not support a step, or None if it does."""
    failpoints = (*FAILPOINTS, *core_failpoints)
    if step.fault.word not in FAULTS:
        return f"the simulator supports only {', '.join(FAULTS)}"
    if isinstance(step.when, LogMatches) or isinstance(step.until, LogMatches):
        return "it waits for a log line; simulated nodes write no logs"
    if step.queue or any(isinstance(trigger, Serving) for trigger in step.triggers):
        return "the simulator has no queues and no trigger serving"
    if isinstance(step.when, Failpoint) and step.when.place not in failpoints:
        return f"the simulator has no failpoint {step.when.place}, only {', '.join(failpoints)}"
    if step.quorum:
        return "the simulator supports no quorum, only targets"
    supported = SUPPORTED_FIELDS.get(step.fault.word, {"target"})
    for item in fields(step.fault):
        if item.name not in supported and getattr(step.fault, item.name) != item.default:
            return f"the simulator does not support {item.name}"
    return None


def conditions_of(fault: Shaping) -> NetworkConditions:
    """Return how a shaping fault treats single messages. As in netem, the `reorder` share skips the delay."""
    late = 1.0 - fault.reorder if fault.delay_ms or fault.jitter_ms else 0.0
    min_ms, max_ms = max(0, int(fault.delay_ms - fault.jitter_ms)), int(fault.delay_ms + fault.jitter_ms)
    return NetworkConditions(fault.loss, fault.duplicate, late, (min_ms, max_ms) if max_ms else (20, 400))
