"""The faults of the simulator: what each one needs, and its action."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields
from functools import partial
from pathlib import Path

from capsize.errors import UsageError
from capsize.history.store import read_given
from capsize.nemesis.faults.shaping import Shaping
from capsize.nemesis.schedule import Schedule, Step, parse
from capsize.nemesis.trigger import Failpoint, LogMatches, Serving
from capsize.raft.runtime.network_conditions import NetworkConditions
from capsize.simulator.drivers.core import About
from capsize.simulator.members import MEMBERS_CHANGED
from capsize.simulator.nemesis.node_faults import FAILING, FROZEN, SLOW, Hit, NodeFaults
from capsize.simulator.node import FAILPOINTS


@dataclass(frozen=True, slots=True)
class SimulatedFault:
    """How the simulator executes a fault. What it means for checkers is in `history/cluster/fault_table.py`."""

    action: Callable[[NodeFaults, Hit], str | None] | None = None
    """What it does to each target; None for a fault of the network or a request."""
    fields: tuple[str, ...] = ()
    """The fields that it supports beside `target`."""
    request: str | None = None
    """The request that the operator sends; the core must have it."""
    accepts: str | None = None
    """What a core must accept, so that generated runs have this fault."""

    def suits(self, about: About) -> bool:
        """Return whether the fault makes sense for a core."""
        accepted = (*about.accepts, "rare") if about.rare else about.accepts
        return self.request in (None, *about.requests) and self.accepts in (None, *accepted)


_SHAPING = ("delay_ms", "jitter_ms", "loss", "reorder", "duplicate")
FAULTS: Mapping[str, SimulatedFault] = {
    "kill": SimulatedFault(NodeFaults.kill),
    "power-loss": SimulatedFault(partial(NodeFaults.kill, power=True)),
    "power-loss:reordered": SimulatedFault(
        partial(NodeFaults.kill, power=True, reordered=True), ("seed",), accepts="reordered"
    ),
    "partition": SimulatedFault(fields=("shape",)),
    "shape": SimulatedFault(fields=_SHAPING),
    "messages": SimulatedFault(fields=("type", *_SHAPING)),
    "pause-process": SimulatedFault(NodeFaults.pause),
    "pause-disk": SimulatedFault(partial(NodeFaults.hold_disk, state=FROZEN)),
    "slow-disk": SimulatedFault(partial(NodeFaults.hold_disk, state=SLOW)),
    "fail-fsync": SimulatedFault(partial(NodeFaults.hold_disk, state=FAILING)),
    "full-disk": SimulatedFault(partial(NodeFaults.hold_disk, state=FAILING)),
    "dead-disk": SimulatedFault(partial(NodeFaults.hold_disk, state=FAILING, replaced=True)),
    "bit-flip": SimulatedFault(NodeFaults.flip_bit, accepts="damaged"),
    "torn-tail": SimulatedFault(NodeFaults.tear_tail, accepts="damaged"),
    "time-rate": SimulatedFault(NodeFaults.change_rate, ("rate",)),
    "snapshot": SimulatedFault(request="snapshot"),
    "remove-member": SimulatedFault(request="members"),
    "transfer-leader": SimulatedFault(request="transfer"),
    "hand-over": SimulatedFault(NodeFaults.kill, ("behind_s",)),
    "preempt": SimulatedFault(fields=("site", "sites"), accepts="preempted"),
    "rare": SimulatedFault(fields=("answer", "probability"), accepts="rare"),
}
"""The generator samples from these: another order would change the run of every seed."""


def load(path: Path, names: Sequence[str], core_failpoints: Sequence[str] = ()) -> Schedule:
    """Return the schedule in a file. Raises UsageError for steps that the simulator does not support."""
    schedule = parse(read_given(path, "--schedule"), where=str(path), nodes=names)
    for step in schedule.steps:
        if reason := why_not(step, core_failpoints):
            raise UsageError(f"{path}: {step.fault.word} at {step.at_s:g} s: {reason}")
    return schedule


def why_not(step: Step, core_failpoints: Sequence[str] = ()) -> str | None:
    """Return why the simulator does not support a step, or None if it does."""
    failpoints = (*FAILPOINTS, MEMBERS_CHANGED, *core_failpoints)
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
    supported = ("target", *FAULTS[step.fault.word].fields)
    for item in fields(step.fault):
        if item.name not in supported and getattr(step.fault, item.name) != item.default:
            return f"the simulator does not support {item.name}"
    return None


def conditions_of(fault: Shaping) -> NetworkConditions:
    """Return how a shaping fault treats single messages. As in netem, the `reorder` share skips the delay."""
    late = 1.0 - fault.reorder if fault.delay_ms or fault.jitter_ms else 0.0
    min_ms, max_ms = max(0, int(fault.delay_ms - fault.jitter_ms)), int(fault.delay_ms + fault.jitter_ms)
    return NetworkConditions(fault.loss, fault.duplicate, late, (min_ms, max_ms) if max_ms else (20, 400))
