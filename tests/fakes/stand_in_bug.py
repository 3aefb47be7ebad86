"""A system without a cluster whose bug shows by chance, and a whole search on it in counted time."""

import random

from capsize.config import RunConfig
from capsize.finding.outcome import Outcome, Strike
from capsize.finding.reproducer import RealReproducer
from capsize.finding.shrink.conclusion import conclude
from capsize.finding.shrink.search import Search
from capsize.finding.shrink.tries import Purpose, Try, TryLog
from capsize.nemesis.faults.process import Kill
from capsize.nemesis.schedule import Schedule, Step
from capsize.run.candidate import Candidate

START_S, FAULT_S = 4.0, 1.5


def original(kinds="abcdefghijkl", steps=18, settings=None):
    queue = [Step(1 + 0.7 * n, 0.8, kinds[n % len(kinds)], n, Kill("one"), queue="faults") for n in range(steps)]
    load = {"nodes": 5, "concurrency": 3, "rate": 300.0, "timeout_s": 1.0}
    return Candidate(Schedule(tuple(queue), 1), 30.0, settings or {}, load)


class Bug:
    """Each strike of `trigger` shows it with `chance`, once the kinds in `after` have struck and if `possible`."""

    def __init__(self, seed, trigger, chance=1.0, after="", possible=lambda candidate: True, delay_s=0.1):
        self.rng = random.Random(seed)
        self.trigger, self.chance, self.after, self.possible, self.delay_s = trigger, chance, after, possible, delay_s
        self.fingerprint = "with the bug"

    def __call__(self, candidate):
        strikes, now_s, seen_s = [], 0.0, None
        is_possible = self.possible(candidate)
        for index, step in enumerate(candidate.unrolled.steps):
            now_s = max(now_s, step.at_s)
            if now_s > (seen_s or candidate.time_limit_s):
                break
            strikes.append(Strike(step.kind, index, now_s, now_s + 0.8))
            is_ready = is_possible and set(self.after) <= {strike.kind for strike in strikes}
            if seen_s is None and is_ready and step.kind in self.trigger and self.rng.random() < self.chance:
                seen_s = now_s + 0.8 + self.delay_s
            now_s += FAULT_S
        return Outcome(
            related=("stale-read",) if seen_s else (),
            seconds=START_S + (seen_s or candidate.time_limit_s),
            seen_s=seen_s,
            strikes=tuple(strikes),
            fingerprint=self.fingerprint,
        )


def new_search(bug, whole, log=None, **more):
    failure = next(outcome for outcome in map(bug, [whole] * 10_000) if outcome.came_back)
    return Search(whole, Try(whole, Purpose.SEARCH, failure), log or TryLog(), **more)


def run_search(search, bug, total_s=600.0, max_tries=200):
    """Return the finding. As in a real session, a try that the time limit cuts is lost."""
    left_s = total_s
    for _ in range(max_tries):
        planned = search.next_try(left_s, total_s)
        if planned is None:
            break
        outcome = bug(planned.candidate)
        left_s -= outcome.seconds
        if left_s < 0:
            break
        search.record(planned, outcome)
    return conclude(search, "stale-read", RealReproducer(RunConfig(seed=1), Schedule((), 1)), None)
