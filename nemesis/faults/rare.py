"""Rare answers of a library's environment (docs/reference/driver-protocol.md). Only the simulator has them."""

from dataclasses import dataclass

from capsize.nemesis.faults.preemption import SimulatedOnly


@dataclass(frozen=True)
class Rare(SimulatedOnly):
    """Let the driver give its library this rare answer, with this probability at each opportunity."""

    answer: str = ""
    probability: float = 1.0

    word = "rare"
