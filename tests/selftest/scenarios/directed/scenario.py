"""A directed scenario: a fixed order of messages, crashes and requests that random runs rarely reach.

Every scenario passes on a correct Raft, and does not know whether it plays on one.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

from capsize.history.verdict import Anomaly
from directed.manual import ManualSimulation, Unmet


class NewSimulation(Protocol):
    """Starts a simulation of the subject under test."""

    def __call__(self, size: int = 3, *, spare: int = 0, **settings: Any) -> ManualSimulation: ...


@dataclass(frozen=True, slots=True)
class Scenario:
    """A registered scenario. Scenarios about the same question share an `id`."""

    id: str
    name: str
    story: str
    act: Callable[[NewSimulation], None]


SCENARIOS: dict[str, Scenario] = {}


def scenario(number: str) -> Callable[[Callable[[NewSimulation], None]], Callable[[NewSimulation], None]]:
    """Register a function as a scenario; its docstring is the story, its name the name."""

    def register(act: Callable[[NewSimulation], None]) -> Callable[[NewSimulation], None]:
        name: str = act.__name__
        assert name not in SCENARIOS, name
        SCENARIOS[name] = Scenario(number, name, re.sub(r"\s+", " ", act.__doc__ or "").strip(), act)
        return act

    return register


@dataclass(frozen=True, slots=True)
class Played:
    """The result of a scenario: the checkers' anomalies, and the expectation that was not met, if any."""

    scenario: Scenario
    anomalies: tuple[Anomaly, ...]
    unmet: str | None
    simulations: tuple[ManualSimulation, ...]
    seconds: float

    @property
    def alarms(self) -> tuple[str, ...]:
        """The checks that raised an alarm: numbers of invariants, names of other anomalies, and "expectation"."""
        checks = [str(anomaly.details.get("invariant", anomaly.name)) for anomaly in self.anomalies]
        return tuple(dict.fromkeys([*checks, *(["expectation"] if self.unmet else [])]))


def play(chosen: Scenario, bugs: Sequence[str] = ()) -> Played:
    """Play a scenario on a Raft with these mutants, and check it."""
    began = time.perf_counter()
    simulations: list[ManualSimulation] = []

    def sim(size: int = 3, *, spare: int = 0, **settings: Any) -> ManualSimulation:
        simulations.append(ManualSimulation(size, spare=spare, bugs=bugs, **settings))
        return simulations[-1]

    unmet: str | None = None
    try:
        chosen.act(sim)
    except Unmet as reason:
        unmet = str(reason)
    anomalies = tuple(anomaly for item in simulations for anomaly in item.anomalies())
    return Played(chosen, anomalies, unmet, tuple(simulations), time.perf_counter() - began)
