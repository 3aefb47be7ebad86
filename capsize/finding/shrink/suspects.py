"""Ranks sets of faults by how well they explain all tries so far. It only decides what is tried next.

Ten minutes allow about twenty tries, and a default run has a dozen kinds of faults. So each try must count for all
kinds: a failure points at the faults just before it, and a clean run speaks for every fault that struck in it.

A *hypothesis* says: each strike of one kind, the trigger, causes the anomaly with some unknown chance, perhaps only
after a second kind has struck. Bayes' rule weighs the hypotheses.
"""

import math
from collections import defaultdict
from collections.abc import Sequence
from itertools import combinations

from capsize.finding.outcome import Outcome, Strike
from capsize.finding.shrink.tries import Try
from capsize.nemesis.schedule import Step

MAX_KINDS = 3
UNEXPLAINED = 0.001
"""The likelihood of a failure without a strike of the trigger. Not zero: several kinds may cause the same anomaly."""
LATENT = 0.05
"""The weight of a strike long before the anomaly, relative to one just before it. Damage may stay hidden for long."""
DILUTION = 0.7
"""A loop of n kinds must be n to this power times as likely as a single kind, as each of them strikes less often."""


class Suspects:
    """What the tries suggest about the faults. At least one of them is a failure."""

    def __init__(self, tries: Sequence[Try]) -> None:
        self._tries = tries
        failures = [each.outcome for each in tries if each.outcome.came_back]
        kinds = sorted({strike.kind for outcome in failures for strike in outcome.strikes})
        self._weights: dict[frozenset[str], float] = defaultdict(float)
        for trigger in kinds:
            for earlier in kinds:
                prior = 1.0 if earlier == trigger else 1 / len(kinds)
                self._weights[frozenset({trigger, earlier})] += prior * self._likelihood(trigger, earlier)
        weights = {kind: sum(weight for both, weight in self._weights.items() if kind in both) for kind in kinds}
        self.kinds = sorted(kinds, key=weights.__getitem__, reverse=True)
        """The kinds that struck before a failure, the most suspect first."""

    def _likelihood(self, trigger: str, earlier: str) -> float:
        likelihood, failures, chances = 1.0, 0, 0
        for outcome in (each.outcome for each in self._tries):
            since_s = next((strike.start_s for strike in outcome.strikes if strike.kind == earlier), math.inf)
            strikes = [strike for strike in outcome.strikes if strike.kind == trigger and strike.end_s >= since_s]
            chances += len(strikes)
            if outcome.came_back:
                failures += bool(strikes)
                likelihood *= sum(_nearness(strike, outcome) for strike in strikes) or UNEXPLAINED
        return likelihood / ((chances + 1) * math.comb(chances, failures))  # averaged over the unknown chance

    def sets(self) -> list[tuple[str, ...]]:
        """Return all sets of up to `MAX_KINDS` kinds, the most promising for a loop first."""

        def promise(kinds: tuple[str, ...]) -> float:
            parts = (frozenset(part) for size in (1, 2) for part in combinations(kinds, size))
            return sum(self._weights[part] for part in parts) / math.pow(len(kinds), DILUTION)

        sets = [kinds for size in range(1, MAX_KINDS + 1) for kinds in combinations(self.kinds, size)]
        return sorted(sets, key=promise, reverse=True)

    def steps(self, kinds: Sequence[str]) -> list[Step]:
        """Return for each kind the step whose variant best explains the failures, in the order in which they struck."""
        nearness: dict[str, float] = defaultdict(float)
        strikes: dict[str, int] = defaultdict(int)
        nearest: dict[str, tuple[float, float, Step]] = {}
        for each in self._tries:
            for strike in each.outcome.strikes:
                if strike.kind not in kinds:
                    continue
                step = each.candidate.unrolled.steps[strike.step]
                variant = _variant(step)
                strikes[variant] += 1
                if each.outcome.came_back:
                    near = _nearness(strike, each.outcome)
                    nearness[variant] += near
                    if variant not in nearest or near > nearest[variant][0]:
                        nearest[variant] = near, strike.start_s - (each.outcome.seen_s or 0.0), step
        best: dict[str, tuple[float, Step]] = {}
        for variant in sorted(nearest, key=lambda variant: nearness[variant] / (1 + strikes[variant]), reverse=True):
            _, start_s, step = nearest[variant]
            best.setdefault(step.kind, (start_s, step))
        return [step for _, step in sorted(best.values(), key=lambda timed: timed[0])]


def _nearness(strike: Strike, failure: Outcome) -> float:
    """Return how well the time of a strike fits the time of the anomaly. Much happens by chance during a long fault."""
    if failure.seen_s is None:
        return 1.0
    delay_s = max(0.0, failure.seen_s - strike.end_s)
    lasted_s = min(strike.end_s, failure.seen_s) - strike.start_s
    return LATENT + 1 / ((1 + delay_s) ** 2 * (1 + lasted_s / 3))


def _variant(step: Step) -> str:
    """Return what tells a fault from others of its kind, such as target and shape, but not its random numbers."""
    return repr([step.kind, *(value for value in step.fault.to_json().values() if isinstance(value, str | bool))])
