"""Faults that limit a node's CPU or memory.

The probe reads the limit from the kernel. For CPU it also measures how much a busy process gets beside the system.
If a node needs more memory than the limit, the kernel kills it; it is restarted when the fault heals.
"""

import random
from abc import abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from capsize.cluster.agent.results import Limits
from capsize.cluster.node import Node
from capsize.errors import UsageError
from capsize.nemesis.active import STATES, ActiveFaults, Errors, State
from capsize.nemesis.fault import Plan, Probe, Situation, Skip, StateFault, probe_each

PROBE_WAIT_S = 3.0
PAGE_BYTES = 1 << 16
MB = 1 << 20


@dataclass
class Limited:
    """("cpu" or "memory", node) -> the limit, in CPUs or bytes."""

    limits: dict[tuple[str, str], float | None] = field(default_factory=dict[tuple[str, str], float | None])


def limit(active: ActiveFaults, node: Node, what: str, value: float | None) -> None:
    """Limit the "cpu" (CPUs) or "memory" (bytes) of a node, and keep its other limit. None removes a limit."""
    limits = active.notes(Limited).limits
    with active.changing[node.name]:
        limits[what, node.name] = value
        memory = limits.get(("memory", node.name))
        node.limit(cpus=limits.get(("cpu", node.name)), memory_bytes=None if memory is None else int(memory))


STATES["cpu"] = State(undo=lambda active, node: limit(active, node, "cpu", None), impairs=False, alone=True)
STATES["memory"] = State(
    undo=lambda active, node: limit(active, node, "memory", None), impairs=False, alone=True, ends=True
)


@dataclass(frozen=True)
class Pressure(StateFault):
    """Base of CPU and memory faults: one fault at a time may limit a resource of a node."""

    slack: ClassVar[float] = 0.0
    """By how much the kernel may round a limit."""

    needs = frozenset({"pressure"})
    impairs = False

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        taken = f"already has its {self.state} limited by another fault"
        return self.alone(super().plan(situation, rng, active), active, down="is down", taken=taken)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        def order(node: Node) -> None:
            limit(active, node, self.state, self.wanted(node))

        return active.hold(self.state, number, plan.targets, order)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return self._probe(plan.targets, active, limited=True)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        errors = super().heal(number, plan, active)
        return errors or active.start_again(plan.targets)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        free = [name for name in plan.targets if not active.held(self.state, name)]
        return self._probe(free, active, limited=False)

    @abstractmethod
    def wanted(self, node: Node) -> float:
        """Return the limit for this node."""

    @abstractmethod
    def shown(self, limits: Limits) -> float | None:
        """Return the limit that the kernel reports."""

    def obtained(self, node: Node, limit: float) -> dict[str, Any]:
        """Return what a process really gets, with "too_much" if that exceeds the limit."""
        return {}

    def _probe(self, names: Sequence[str], active: ActiveFaults, *, limited: bool) -> Probe:
        def observe(name: str) -> tuple[bool, Any]:
            node = active.node(name)
            shown = self.shown(node.agent.limits.read())
            wanted = active.notes(Limited).limits.get((self.state, name))
            if not limited:
                return shown is None, {"limit": shown, "as_it_should": shown is None}
            if shown is None or wanted is None or abs(shown - wanted) > max(0.02, wanted / 100, self.slack):
                return False, {"limit": shown, "as_it_should": False}
            obtained = self.obtained(node, wanted)
            good = not obtained.get("too_much")
            return good, {"limit": shown, "as_it_should": good} | obtained

        return probe_each(names, active, observe, PROBE_WAIT_S, every_s=0.05)


@dataclass(frozen=True)
class LimitCpu(Pressure):
    """Limit a node to a fifth of a CPU.

    Timers fire late, and every step takes longer.
    """

    cpus: float = 0.2

    word = "cpu-limit"
    hits = ("leader", "one", "minority")
    phase = 0.36
    state = "cpu"

    def __post_init__(self) -> None:
        if not 0.05 <= self.cpus <= 64:
            raise UsageError(f"cpus of the fault cpu-limit is {self.cpus!r}; expected 0.05 to 64")

    def wanted(self, node: Node) -> float:
        return self.cpus

    def shown(self, limits: Limits) -> float | None:
        return limits.cpus

    def obtained(self, node: Node, limit: float) -> dict[str, Any]:
        cpus = node.agent.limits.burn(0.3)
        return {"cpus_obtained": round(cpus, 3)} | ({"too_much": True} if cpus > 1.5 * limit + 0.05 else {})


@dataclass(frozen=True)
class LimitMemory(Pressure):
    """Limit a node's memory to slightly more than it uses.

    It may use `headroom_mb` more than now. The kernel drops caches, and kills a process that grows.
    """

    headroom_mb: float = 8.0

    word = "memory-limit"
    hits = ("leader", "one")
    phase = 0.84
    state = "memory"
    slack = float(PAGE_BYTES)

    def __post_init__(self) -> None:
        if self.headroom_mb < 1:
            raise UsageError(f"headroom_mb of the fault memory-limit is {self.headroom_mb!r}; expected 1 or more")

    def wanted(self, node: Node) -> float:
        used = node.agent.limits.read().memory_used or 0
        return float(used + int(self.headroom_mb * MB))

    def shown(self, limits: Limits) -> float | None:
        return None if limits.memory_bytes is None else float(limits.memory_bytes)
