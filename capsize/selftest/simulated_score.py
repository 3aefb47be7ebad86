"""Count the mutants that the simulator catches, with scripts and random runs.

The checkers are those of any other run, and do not know the mutant.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from capsize.checker.liveness.stall import STALLS
from capsize.raft import mutants
from capsize.simulator.scripts.parser import all_scripts, named_script
from capsize.suite.testbeds.scripts import plain_trials
from capsize.suite.testbeds.simulated import simulated_testbed
from capsize.suite.workers import InProcess, Workers, in_order

CLEAN = "(clean)"
REFERENCE = "raft"
"""The core that stands for the reference Raft."""


@dataclass(frozen=True, slots=True)
class SimulatedScore:
    """The checks that caught one mutant: `random` counts runs by check, `directed` has checks by script."""

    name: str
    deviation: str
    control: bool
    runs: int
    caught: int
    random: dict[str, int] = field(default_factory=dict[str, int])
    first_seed: int | None = None
    first_s: float | None = None
    """Computing time of all random runs up to the first that caught it."""
    directed: dict[str, tuple[str, ...]] = field(default_factory=dict[str, tuple[str, ...]])
    seconds: float = 0.0

    @property
    def found(self) -> bool:
        """Whether a checker caught it: Raft's invariants, linearizability, recovery, or a node that stopped itself."""
        return self.caught > 0 or bool(self.directed)

    @property
    def broke_safety(self) -> bool:
        """Whether it broke safety. Controls never do, but they may recover late."""
        checks = set(self.random).union(*self.directed.values())
        return bool(checks - STALLS)

    @property
    def as_it_should(self) -> bool:
        """Whether a mutant was caught, a control kept safety, or the clean core raised no alarm."""
        if self.control:
            return not self.broke_safety
        return self.found != (self.name == CLEAN)

    def to_json(self) -> dict[str, Any]:
        """Return the score as JSON."""
        return {
            "name": self.name,
            "deviation": self.deviation,
            "control": self.control,
            "found": self.found,
            "by_judges": self.found,
            "runs": self.runs,
            "caught": self.caught,
            "checks": self.random,
            "first_seed": self.first_seed,
            "first_s": self.first_s,
            "directed": {name: list(alarms) for name, alarms in self.directed.items()},
            "seconds": round(self.seconds, 2),
        }

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> SimulatedScore:
        """Return the score that `to_json` wrote."""
        directed = {name: tuple(alarms) for name, alarms in data["directed"].items()}
        return cls(
            data["name"],
            data["deviation"],
            data["control"],
            data["runs"],
            data["caught"],
            dict(data["checks"]),
            data["first_seed"],
            data["first_s"],
            directed,
            data["seconds"],
        )


def score_mutant(name: str, seeds: Iterable[int], scripts: Sequence[str]) -> SimulatedScore:
    """Run one mutant, or the clean core, through scripts as they are, and through random runs."""
    began = time.perf_counter()
    names = [] if name == CLEAN else [name]
    chosen = mutants.find(names)
    testbed = simulated_testbed(REFERENCE, fixed={"mutant": ",".join(names)})
    directed: dict[str, tuple[str, ...]] = {}
    for script in scripts:
        results = testbed.execute_all(plain_trials(testbed, named_script(script, "--script")))
        if alarms := tuple(dict.fromkeys(alarm for result in results for alarm in result.alarms)):
            directed[script] = alarms
    checks: Counter[str] = Counter()
    runs = caught = 0
    first_seed, first_s, computing = None, None, 0.0
    for seed in seeds:
        outcome = testbed.execute(testbed.generate(seed))
        runs += 1
        computing += outcome.seconds
        if outcome.valid is False:
            caught += 1
            checks.update(outcome.alarms)
            if first_seed is None:
                first_seed, first_s = seed, round(computing, 2)
    return SimulatedScore(
        name,
        chosen[0].deviation if chosen else "nothing",
        bool(chosen and chosen[0].control),
        runs,
        caught,
        dict(checks.most_common()),
        first_seed,
        first_s,
        directed,
        time.perf_counter() - began,
    )


def score(
    names: Sequence[str],
    *,
    runs: int,
    first_seed: int = 0,
    scripts: Sequence[str] | None = None,
    workers: Workers | None = None,
    on_score: Callable[[SimulatedScore], None] = lambda row: None,
) -> list[SimulatedScore]:
    """Return one score per mutant, the clean core first; `on_score` receives each as soon as it is done."""
    played = list(all_scripts()) if scripts is None else list(scripts)
    mutants.find(names)
    rows: list[SimulatedScore] = []
    task = ScoreTask(range(first_seed, first_seed + runs), tuple(played))
    for _, future in in_order(workers or InProcess(), task, [CLEAN, *names]):
        rows.append(future.result())
        on_score(rows[-1])
    return rows


@dataclass(frozen=True, slots=True)
class ScoreTask:
    """The task of scoring one mutant, with the same seeds and scripts as all others."""

    seeds: range
    scripts: tuple[str, ...]

    def execute(self, name: str) -> SimulatedScore:
        """Return the score of one mutant."""
        return score_mutant(name, self.seeds, self.scripts)


def all_names() -> list[str]:
    """Return every mutant's name."""
    mutants.find(["vote.twice"])
    return list(mutants.MUTANTS)


def directed_words(directed: Mapping[str, tuple[str, ...]], *, limit: int = 2) -> str:
    """Return the scripts that caught a mutant, with their checks; those with the fewest come first.

    >>> directed_words({"figure_8": ("I7", "I6")})
    'figure_8 (I7, I6)'
    """
    ranked = sorted(directed.items(), key=lambda item: len(item[1]))
    shown = [f"{name} ({', '.join(alarms[:3])})" for name, alarms in ranked[:limit]]
    if len(directed) > limit:
        shown.append(f"{len(directed) - limit} more")
    return "; ".join(shown) or "–"
