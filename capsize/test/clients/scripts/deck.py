"""Chooses the scripts that are played next."""

from collections import Counter, defaultdict
from collections.abc import Mapping
from random import Random

from capsize.checker.cases.script import MAX_WAIT_S, AwaitTimer, Script
from capsize.checker.cases.tracing import Case

DECISIVE_WEIGHT = 5
FLEETING_WEIGHT = 0.1
"""For scripts whose setup waits for a timer, and for those whose state a timer soon ends."""


class Deck:
    """Deals scripts so that all cases get their turn. Short setups come more often."""

    def __init__(self, scripts: Mapping[str, Script], rng: Random) -> None:
        self.cases: dict[Case, list[tuple[str, Script]]] = defaultdict(list)
        for name, script in scripts.items():
            self.cases[script.case].append((name, script))
        self._rng = rng
        self._dealt = Counter[Case]()

    def deal(self, count: int) -> list[tuple[str, Script]]:
        """Return scripts with their names, in random order."""
        in_hand, hand = Counter[Case](), list[tuple[str, Script]]()
        for _ in range(count if self.cases else 0):
            case = min(self.cases, key=lambda case: (self._rank(case, in_hand), self._dealt[case], self._rng.random()))
            in_hand[case] += 1
            self._dealt[case] += 1
            hand += self._rng.choices(self.cases[case], [_weight(script) for _, script in self.cases[case]])
        self._rng.shuffle(hand)
        return hand

    def _rank(self, case: Case, in_hand: Counter[Case]) -> int:
        """Return a rank that decides which case gets the next script.

        Each case gets one script first. After that, cases that have a short setup and change the state get more.
        """
        _, shortest = self.cases[case][0]
        return in_hand[case] * (2 + len(shortest.setup)) * (1 if case.changes and not case.is_timer else 3)


def _weight(script: Script) -> float:
    waits = sum(isinstance(action, AwaitTimer) for action in script.setup)
    is_fleeting = script.timer is not None and script.timer.seconds <= MAX_WAIT_S
    weight = FLEETING_WEIGHT ** (2 * waits + is_fleeting) / (2 + len(script.setup))
    return weight * DECISIVE_WEIGHT if script.is_decisive else weight
