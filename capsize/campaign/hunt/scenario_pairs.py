"""The runs of a hunt that play two scenarios on one node: what the first leaves behind may break the second."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence

from capsize.nemesis.scenario import Scenario
from capsize.nemesis.schedule import Step
from capsize.run.plan.run_recipes import USUAL_PLAY_S
from capsize.run.plan.scenarios import scenario_step
from capsize.seed import stream

PAIR_RUN_EVERY = 4
PAIRS_PER_RUN = 3
PAIR_RUN_LIMIT_S = 120.0
"""The time limit of such a run. It ends with its last scenario, usually much earlier."""
Pair = tuple[type[Scenario], type[Scenario]]


def nth_pair(kinds: Sequence[type[Scenario]], index: int, seed: int) -> Pair:
    """Return a hunt's pair with this index. No pair repeats until all pairs have been played.

    In each round of `len(kinds)` pairs, every scenario is the first one once, and the second one once.
    """
    size, rng = len(kinds), stream(seed, "pairs")
    order, distances = rng.sample(list(kinds), size), [*rng.sample(range(1, size), size - 1), 0]
    rounds, first = divmod(index, size)
    return order[first], order[(first + distances[rounds % size]) % size]


def pair_steps(
    kinds: Sequence[type[Scenario]], number: int, seed: int, time_limit_s: float, left_out: Collection[str]
) -> tuple[Step, ...]:
    """Return the steps, all optional, for the hunt's run `number` among those that play pairs of scenarios.

    Pairs with a scenario in `left_out` are dropped. If that would drop all of them, the first pair stays.
    """
    count = max(1, min(PAIRS_PER_RUN, int(time_limit_s / (2 * USUAL_PLAY_S))))
    pairs = [nth_pair(kinds, number * count + index, seed) for index in range(count)]
    pairs = [pair for pair in pairs if not any(kind.word in left_out for kind in pair)] or pairs[:1]
    steps: list[Step] = []
    counts = Counter[str]()
    for pair in pairs:
        for kind, target in zip(pair, ("one", "recovered"), strict=True):
            steps.append(scenario_step(kind, counts[kind.word], optional=True, target=target))
            counts[kind.word] += 1
    return tuple(steps)
