"""Faults of clocks: a node's processes get a different time than their host has (`cluster/agent/clocks/`).

Only `time-rate` also changes timers and timeouts; the others change the wall clock, on which Raft must not depend.
The probe checks that a process of the node has read the changed clock. With libfaketime it can only check that all of
them have loaded the library, and reads the clock in a further process with the same settings.
"""

import random
from abc import abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, ClassVar

from capsize.cluster.agent.results import ClockReading
from capsize.cluster.node import Node
from capsize.errors import Declined, UsageError
from capsize.nemesis.active import STATES, ActiveFaults, Errors, State
from capsize.nemesis.fault import Fault, Plan, Probe, Situation, Skip, StateFault, probe_each
from capsize.nemesis.target import Target

PROBE_WAIT_S = 5.0
"""Leaves time for a restart if another fault has killed the node."""
OFF_S = 0.1
"""A clock with a smaller offset counts as right."""
RATE_OFF = 0.1

STATES["clock"] = State(undo=lambda _, node: node.agent.clock.set(), impairs=False, alone=True)


@dataclass(frozen=True)
class ClockFault(StateFault):
    """Base of clock faults: one at a time on each node, and the node must run."""

    if_preloaded: bool = field(default=False, kw_only=True)
    """Whether to spare a server that ignores libfaketime; see `test/plan/time_faults.py`."""

    state = "clock"
    needs = frozenset({"clock"})
    impairs = False
    hits: ClassVar[tuple[Target, ...]] = ("leader", "one")

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        down, taken = "is down", "already has its clock set by another fault"
        plan = self.alone(super().plan(situation, rng, active), active, down=down, taken=taken)
        if self.if_preloaded and isinstance(plan, Plan):
            for name in plan.targets:
                if why := active.node(name).agent.clock.why_not_preloaded():
                    return Skip(f"{why}; set time_may_jump, or name the fault")
        return plan

    def to_json(self) -> dict[str, Any]:
        return {key: value for key, value in super().to_json().items() if key != "if_preloaded" or value}

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        def order(node: Node) -> None:
            self.set(node, plan.targets.index(node.name), len(plan.targets))

        return active.hold(self.state, number, plan.targets, order)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        def good(name: str, seen: ClockReading) -> bool:
            return seen.preloaded and self.shows(seen, plan.targets.index(name), len(plan.targets))

        wrong, readings = _read(list(plan.targets), active, good, wait_s=PROBE_WAIT_S)
        down = [name for name in wrong if "down" in readings[name]]
        if down and len(down) == len(plan.targets):
            raise Declined(f"other faults kept {', '.join(down)} down, so no process read the clock")
        return Probe(len(down) == len(wrong), readings)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        free = [name for name in plan.targets if not active.held(self.state, name)]
        up = [name for name in free if not active.excused(name)]
        wrong, readings = _read(up, active, lambda name, seen: self.is_right(seen), wait_s=2.0)
        return Probe(all("down" in readings[name] for name in wrong), readings)

    @abstractmethod
    def set(self, node: Node, index: int, count: int) -> None:
        """Set the clock of the target number `index` of `count`."""

    @abstractmethod
    def shows(self, seen: ClockReading, index: int, count: int) -> bool:
        """Return whether a reading shows what `set` did."""

    def is_right(self, seen: ClockReading) -> bool:
        """Return whether a reading is that of a healed clock."""
        return abs(seen.offset_s) < OFF_S and seen.steps == 0 and abs(seen.rate - 1) < RATE_OFF


@dataclass(frozen=True)
class SkewClock(ClockFault):
    """Set wall clocks wrong by up to a second, each by a different amount.

    Offsets are spread evenly from `offset_s` ahead (first target) to `offset_s` behind (last target).
    """

    offset_s: float = 1.0

    word = "clock-skew"
    hits = ("all", "minority", "one")
    phase = 0.02

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls(rng.choice(cls.hits), round(rng.uniform(0.3, 1.0), 3))

    def _offset(self, index: int, count: int) -> float:
        return self.offset_s * (1.0 if count == 1 else 1.0 - 2.0 * index / (count - 1))

    def set(self, node: Node, index: int, count: int) -> None:
        node.agent.clock.set(offset_s=self._offset(index, count))

    def shows(self, seen: ClockReading, index: int, count: int) -> bool:
        return abs(seen.offset_s - self._offset(index, count)) < OFF_S


@dataclass(frozen=True)
class JumpClock(ClockFault):
    """Make a wall clock jump by seconds to a day, forwards or backwards.

    It jumps back when the fault heals.
    """

    offset_s: float = 60.0
    backwards: bool = False

    word = "clock-jump"
    phase = 0.32

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        target = rng.choice(cls.hits)
        return cls(target, float(rng.choice((5, 60, 3600, 86400))), rng.random() < 0.5)

    def set(self, node: Node, index: int, count: int) -> None:
        node.agent.clock.set(offset_s=-self.offset_s if self.backwards else self.offset_s)

    def shows(self, seen: ClockReading, index: int, count: int) -> bool:
        return abs(seen.offset_s - (-self.offset_s if self.backwards else self.offset_s)) < OFF_S


@dataclass(frozen=True)
class StrobeClock(ClockFault):
    """Make a wall clock jump ahead and back, again and again.

    It jumps ahead by `offset_s` and back again every `period_ms`.
    """

    offset_s: float = 10.0
    period_ms: float = 100.0

    word = "clock-strobe"
    phase = 0.62

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        target = rng.choice(cls.hits)
        return cls(target, float(rng.choice((1, 10, 100))), float(rng.choice((50, 100, 200))))

    def __post_init__(self) -> None:
        if self.period_ms < 5:
            raise UsageError(f"period_ms of the fault clock-strobe is {self.period_ms!r}; expected 5 or more")

    def set(self, node: Node, index: int, count: int) -> None:
        node.agent.clock.strobe(self.offset_s, self.period_ms / 1000)

    def shows(self, seen: ClockReading, index: int, count: int) -> bool:
        return seen.steps >= 1


@dataclass(frozen=True)
class RateClock(ClockFault):
    """Make a wall clock run too fast or too slow.

    When the fault heals, the clock jumps back to the right time.
    """

    rate: float = 2.0

    word = "clock-rate"
    phase = 0.86
    rates: ClassVar[tuple[float, ...]] = (0.5, 1.5, 3.0)
    """Possible speeds; each fault picks one."""

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls(rng.choice(cls.hits), rng.choice(cls.rates))

    def __post_init__(self) -> None:
        if not 0.05 <= self.rate <= 20:
            raise UsageError(f"rate of the fault {self.word} is {self.rate!r}; expected 0.05 to 20")

    def set(self, node: Node, index: int, count: int) -> None:
        node.agent.clock.set(rate=self.rate)

    def shows(self, seen: ClockReading, index: int, count: int) -> bool:
        return abs(seen.rate - self.rate) < max(RATE_OFF, 0.15 * self.rate)


@dataclass(frozen=True)
class RateTime(RateClock):
    """Make all of a process's time run too fast or too slow, including its timers.

    The difference stays after the fault: this time never jumps back.
    """

    word = "time-rate"
    phase = 0.9
    rates = (0.5, 1.5, 2.0)
    needs = frozenset({"clock", "monotonic"})

    def is_right(self, seen: ClockReading) -> bool:
        return abs(seen.rate - 1) < RATE_OFF


def _read(
    names: list[str], active: ActiveFaults, good: Callable[[str, ClockReading], bool], *, wait_s: float
) -> tuple[set[str], dict[str, Any]]:
    """Read these clocks until each was `good` once, for at most `wait_s`; return the rest, and the readings."""
    wrong = set(names)

    def read(name: str) -> tuple[bool, Any]:
        if active.excused(name):
            return False, {"down": "by another fault"}
        seen = active.node(name).agent.read_clock(watch_s=0.3)
        right = good(name, seen)
        wrong.difference_update([name] if right else [])
        return right, {
            "offset_s": round(seen.offset_s, 3),
            "rate": round(seen.rate, 2),
            "steps": seen.steps,
            "preloaded": seen.preloaded,
        }

    return wrong, dict(probe_each(names, active, read, wait_s, every_s=0.1).seen)
