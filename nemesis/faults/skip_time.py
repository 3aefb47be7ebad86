"""The fault that moves all clocks forward, as if the whole cluster had been suspended.

It is fair because no node runs while the clocks differ: all are stopped first, and go on only when all have skipped.
A node that is down skips, too, and starts with the new time.
"""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.errors import Declined, UsageError
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Momentary, Plan, Probe, Situation, Wait, probe_until
from capsize.nemesis.target import Target

LONGEST_S = 366 * 86_400.0
USUAL_S = (5.0, 65.0, 610.0, 3700.0, 90_000.0)
"""A little more than the usual periods of background work."""
SHORT_TIMER_S = 5.0
"""Such a timer also runs out without a skip."""
SEEN_WITHIN_S = 3.0


@dataclass(frozen=True)
class SkipTime(Momentary):
    """Move all clocks of all nodes forward together, by seconds to days."""

    target: Target = "all"
    seconds: float = 3600.0

    word = "skip-time"
    needs = frozenset({"skip"})
    impairs = False
    hits = ("all",)
    beside_s = 4.0

    def __post_init__(self) -> None:
        if not 0 < self.seconds <= LONGEST_S:
            raise UsageError(f"seconds of the fault skip-time is {self.seconds!r}; expected more than 0, up to a year")
        if self.target != "all":
            raise UsageError(f"the target of skip-time is {self.target!r}; expected all, or clock-jump for one node")

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls(seconds=rng.choice(USUAL_S))

    @classmethod
    def for_timers(cls, rng: random.Random, lengths_s: Sequence[float], *, may_go_further: bool = False) -> Fault:
        """Return a skip that ends shortly before or after the deadlines of recent timers of these lengths.

        If it `may_go_further`, it now and then has the length of some background work instead.
        """
        reachable = [length_s for length_s in lengths_s if 0 < length_s < LONGEST_S / 12]
        if (not reachable or rng.random() < 0.1) and may_go_further:
            return cls.draw(rng, 0)
        if not reachable:
            return cls(seconds=USUAL_S[0])
        (length_s,) = rng.choices(reachable, [1 if length_s <= SHORT_TIMER_S else 4 for length_s in reachable])
        if rng.random() < 0.6:
            seconds = max(length_s - rng.uniform(1.0, 4.0), length_s * rng.uniform(0.3, 0.7))
        else:
            seconds = length_s + rng.uniform(0.5, 5.0)
        return cls(seconds=max(0.1, round(seconds, 1)))

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan:
        return Plan(active.names)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        with active.skipping:
            try:
                if errors := active.on_each(plan.targets, lambda name: active.node(name).agent.clock.stand_still()):
                    name, error = next(iter(errors.items()))
                    raise Declined(error if name in error else f"{name}: {error}")
                errors = active.on_each(plan.targets, lambda name: active.node(name).skip_time(self.seconds))
            finally:
                still_stopped = active.on_each(plan.targets, lambda name: active.node(name).agent.clock.go_on())
        return errors | still_stopped

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Check that each node has read the new time. One that another fault holds does so when it runs again."""
        seen: dict[str, str] = {}

        def ask(name: str) -> None:
            has_seen = active.node(name).agent.clock.has_seen_skip()
            is_held = has_seen is None or active.impaired(name)
            seen[name] = "read the new time" if has_seen else "does not run" if is_held else "read no clock"

        def observe() -> Probe:
            errors = active.on_each([name for name in plan.targets if seen.get(name) != "read the new time"], ask)
            return Probe(not errors and "read no clock" not in seen.values(), dict(sorted((seen | errors).items())))

        return probe_until(observe, active, SEEN_WITHIN_S)

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        return {}
