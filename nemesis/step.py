"""One step of a schedule: a fault with its time."""

import random
from dataclasses import dataclass, replace
from typing import Any

from capsize.nemesis.fault import Fault
from capsize.nemesis.trigger import Failpoint, Trigger


@dataclass(frozen=True, slots=True)
class Step:
    """One fault and its time. `nth` counts the faults of a kind, and selects the random numbers for targets like "one".

    `when`: from `at_s` on, wait for this trigger. `until`: heal at this trigger, or after `duration_s`. `name`: for the
    triggers of other steps. `quorum`: "keep", "lose" or "" (see `Situation.quorum`). `optional`: if the fault cannot
    run, the history does not mention it. `queue`: steps of the same queue take turns; each begins when the one
    before is over, but not before its `at_s`. `group`: the Raft group whose leader and voters the target means; by
    default the nemesis chooses one. `role`: only nodes of this role are hit.
    """

    at_s: float
    duration_s: float
    kind: str
    nth: int
    fault: Fault
    when: Trigger | None = None
    name: str = ""
    quorum: str = ""
    until: Trigger | None = None
    optional: bool = False
    queue: str = ""
    group: str | None = None
    role: str | None = None

    @property
    def triggers(self) -> tuple[Trigger, ...]:
        """Its triggers: `when` and `until`, as far as they are set."""
        return tuple(trigger for trigger in (self.when, self.until) if trigger is not None)

    @property
    def is_at_crash_point(self) -> bool:
        """Whether it waits for a file operation."""
        return isinstance(self.when, Failpoint) and self.when.is_on_disk

    @property
    def needs(self) -> frozenset[str]:
        """The capabilities that the backend must have."""
        return self.fault.needs | {"fuse"} if self.is_at_crash_point else self.fault.needs

    def to_json(self) -> dict[str, Any]:
        """Return the step as one JSON object."""
        data = {key: getattr(self, key) for key in ("at_s", "duration_s", "kind", "nth", "fault")}
        for key in ("name", "when", "quorum", "until", "optional", "queue", "group", "role"):
            if getattr(self, key):
                data[key] = getattr(self, key)
        return {key: value.to_json() if isinstance(value, Fault | Trigger) else value for key, value in data.items()}


def role_in(name: str) -> str | None:
    """Return the role at which a fault's name aims.

    >>> role_in("kill@broker"), role_in("kill")
    ('broker', None)
    """
    return name.partition("@")[2] or None


def step_of(kind: type[Fault], rng: random.Random, nth: int, at_s: float, duration_s: float, fault: Fault) -> Step:
    """Return a step for a generated fault. At a failpoint, it hits the node that reaches it."""
    when = kind.when(rng, nth)
    if isinstance(when, Failpoint):
        fault = replace(fault, target=when.node)
    return Step(round(at_s, 3), round(duration_s, 3), kind.word, nth, fault, when, role=role_in(kind.word))
