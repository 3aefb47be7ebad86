"""Faults that affect only messages of one type: for example, appends are lost while votes arrive."""

import random
from dataclasses import dataclass
from typing import Any

from capsize.errors import Declined
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Probe, Situation, Skip, probe_until
from capsize.nemesis.faults.shaping import Shaping

OFTEN = 0.05
"""Only types with at least this share of all messages are hit: rarer ones may not occur again."""
PROBE_WAIT_S = 3.0
WAYS: tuple[dict[str, Any], ...] = (
    {"loss": 0.5},
    {"loss": 1.0},
    {"delay_ms": 300.0, "jitter_ms": 250.0},
    {"duplicate": 0.5},
    {"delay_ms": 200.0, "reorder": 0.5},
)


@dataclass(frozen=True)
class Messages(Shaping):
    """Drop, delay, duplicate or reorder the messages of one type, on all links.

    In a schedule: like `shape`, for messages of this `type`. Without a type: the frequent types in turn.
    """

    type: str = ""

    word = "messages"
    needs = frozenset()
    hooks = frozenset({"shape_messages"})
    claims = "messages"

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls("all", **rng.choice(WAYS))

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        return Plan(situation.nodes)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        counts = active.admin.shape_messages()
        total = sum(sent for sent, _ in counts.values())
        often = sorted(kind for kind, (sent, _) in counts.items() if sent >= OFTEN * total)
        if not self.type and not often:
            raise Declined("the nodes send each other no messages")
        active.admin.shape_messages({self.type or often[number % len(often)]: self.shape()})
        return {}

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Wait until a message was affected."""

        def observe() -> Probe:
            hurt = {kind: hurt for kind, (_, hurt) in active.admin.shape_messages().items() if hurt}
            return Probe(bool(hurt), {"hurt": hurt})

        return probe_until(observe, active, PROBE_WAIT_S)

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        active.admin.shape_messages({})
        return {}

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        hurt = {kind: hurt for kind, (_, hurt) in active.admin.shape_messages().items() if hurt}
        return Probe(not hurt, {"hurt": hurt})
