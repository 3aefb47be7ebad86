"""Count the mutants that the simulator catches, with scripts and random runs.

The checkers are those of any other run, and do not know the mutant.
"""

import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Annotated, Any

from capsize.checker.liveness.stall import STALLS
from capsize.history.records import Record
from capsize.raft import mutants
from capsize.run.in_order import in_order
from capsize.run.testbeds.scripts import plain_trials
from capsize.run.testbeds.simulated import simulated_testbed
from capsize.run.workers import Call, Workers
from capsize.simulator.drivers.reference import WORD
from capsize.simulator.scripts.parser import named_script

CLEAN = "(clean)"
MAX_SCRIPTS = 2


@dataclass(frozen=True, slots=True)
class SimulatedScore(Record):
    """The checks that caught one mutant: `random` counts runs by check, `directed` has checks by script."""

    name: str
    deviation: str
    control: bool
    runs: int
    caught: int
    random: Annotated[dict[str, int], "checks"] = field(default_factory=dict[str, int])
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
        return Record.to_json(self) | {"found": self.found, "by_judges": self.found}


def score_mutant(name: str, seeds: Iterable[int], scripts: Sequence[str]) -> SimulatedScore:
    """Run one mutant, or the clean core, through scripts as they are, and through random runs."""
    began = time.perf_counter()
    names = [] if name == CLEAN else [name]
    chosen = mutants.find(names)
    testbed = simulated_testbed(WORD, fixed={"mutant": ",".join(names)})
    directed: dict[str, tuple[str, ...]] = {}
    for script in scripts:
        results = testbed.execute_all(plain_trials(testbed, named_script(script, "--script")))
        if alarms := tuple(dict.fromkeys(alarm for result in results for alarm in result.alarms)):
            directed[script] = alarms
    results = [testbed.execute(testbed.generate(seed)) for seed in seeds]
    caught = [result for result in results if result.valid is False]
    until_first = results[: results.index(caught[0]) + 1] if caught else []
    return SimulatedScore(
        name,
        chosen[0].deviation if chosen else "nothing",
        bool(chosen and chosen[0].control),
        len(results),
        len(caught),
        dict(Counter(alarm for result in caught for alarm in result.alarms).most_common()),
        caught[0].trial.seed if caught else None,
        round(sum(result.seconds for result in until_first), 2) if caught else None,
        directed,
        round(time.perf_counter() - began, 2),
    )


def score(names: Sequence[str], seeds: range, scripts: Sequence[str], workers: Workers) -> Iterator[SimulatedScore]:
    """Yield one score per mutant, the clean core first. All get the same seeds and scripts."""
    return in_order(Call(partial(score_mutant, seeds=seeds, scripts=scripts)), [CLEAN, *names], workers)


def all_names() -> list[str]:
    """Return every mutant's name."""
    mutants.find(["vote.twice"])
    return list(mutants.MUTANTS)


def directed_words(directed: Mapping[str, tuple[str, ...]]) -> str:
    """Return the scripts that caught a mutant, with their checks; those with the fewest come first.

    >>> directed_words({"figure_8": ("I7", "I6")})
    'figure_8 (I7, I6)'
    """
    ranked = sorted(directed.items(), key=lambda item: len(item[1]))
    shown = [f"{name} ({', '.join(alarms[:3])})" for name, alarms in ranked[:MAX_SCRIPTS]]
    if len(directed) > MAX_SCRIPTS:
        shown.append(f"{len(directed) - MAX_SCRIPTS} more")
    return "; ".join(shown) or "–"
