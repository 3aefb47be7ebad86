"""Searches for the candidate that fails most often per minute, and among those for the simplest.

    search     candidates compete by their measured rates; `moves.py` makes them, `suspects.py` orders them
    measure    fresh tries of the winner give its rate
    control    tries without each of its faults and settings show what it needs

Delta debugging does not work on real nodes: it assumes that a failure repeats, but fewer faults give a race fewer
chances. The next try follows from the tries so far, so a hunt can ask for one at a time, and can continue.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain, islice
from statistics import mean

from capsize.campaign.candidate import Candidate
from capsize.campaign.finding.outcome import Outcome
from capsize.campaign.finding.rate import Tally
from capsize.campaign.shrink import moves
from capsize.campaign.shrink.suspects import MAX_KINDS, Suspects
from capsize.campaign.shrink.tries import PlannedTry, Purpose, Try, TryLog, tally_of

FRESH_TRIES = 10
CONTROL_TRIES = 3
MAX_SEARCH_TRIES = 60
CONTENDER_TRIES = 3
"""A candidate that failed once gets this many tries to fail again."""
AS_GOOD = 0.5
"""A few tries cannot tell rates apart that differ by less than this factor. The simpler candidate wins then."""
RELIABLE = 0.75
QUICK_S = 5.0
"""Other loads cannot gain much if the anomaly shows within this time."""
MEAN_TIMES = 3.5
"""The winner's load lasts this many times as long as a failure takes on average: 97 % of the runs then fail."""
MAX_LOAD_S = 45.0
MAX_RESERVE = 0.5
"""The share of the time that measuring may take from the search."""


@dataclass(frozen=True, slots=True)
class Standing:
    """A candidate with the tries that it has had in the search."""

    candidate: Candidate
    tries: Sequence[Try]

    @property
    def failures(self) -> list[Outcome]:
        """The outcomes in which the anomaly came back."""
        return [each.outcome for each in self.tries if each.outcome.came_back]

    @property
    def share(self) -> float:
        """The share of its tries that failed."""
        return len(self.failures) / len(self.tries)

    @property
    def per_minute(self) -> float:
        """Failures for each minute of wall time."""
        return 60 * len(self.failures) / max(sum(each.outcome.seconds for each in self.tries), 1e-3)


class Search:
    """Decides what to try next. `first` is the failure that the user has; `original` repeats its run.

    `accept` is the least share of failures for a winner, and the number of its fresh tries.
    """

    def __init__(self, original: Candidate, first: Try, log: TryLog, *, accept: Tally | None = None) -> None:
        self.original, self.first, self.log = original, first, log
        self._min_share = 0.0 if accept is None else accept.came_back / accept.tries
        self._fresh_tries = FRESH_TRIES if accept is None else accept.tries
        self._is_checked = not any(each.outcome.fingerprint for each in log.tries)
        self._winner: Candidate | None = None

    def record(self, planned: PlannedTry, outcome: Outcome) -> bool:
        """Save a try. Return True if the tested program has changed, so that the search begins again."""
        self._is_checked = True
        has_changed = self.log.add(Try(planned.candidate, planned.purpose, outcome))
        if has_changed:
            self._winner = None
        return has_changed

    def next_try(self, left_s: float, total_s: float, running: Sequence[PlannedTry] = ()) -> PlannedTry | None:
        """Return the next try; None if the search is over, or must wait for the `running` ones."""
        if not self._is_checked:
            known = [each for each in self.log.tries if each.outcome.fingerprint]
            quickest = min(known, key=lambda each: each.outcome.seconds)
            return None if running else PlannedTry(quickest.candidate, Purpose.CHECK)
        if self._winner is None:
            has_time = left_s > min(self._measuring_s() / (len(running) + 1), MAX_RESERVE * total_s)
            if has_time and (candidate := self._next_candidate(running)) is not None:
                return PlannedTry(candidate, Purpose.SEARCH)
            if running:
                return None
            self._winner = self._with_enough_load(self._leader())
        return self._next_measurement(self._winner, running) if left_s > 0 else None

    # -- who leads ---------------------------------------------------------------------------------------------------
    @property
    def best(self) -> Candidate:
        """The best candidate so far, with the load that is measured if it has had a fresh try."""
        leader = self._leader()
        measured = self._with_enough_load(leader)
        return measured if self.log.of(measured, Purpose.MEASURE) else leader.candidate

    @property
    def failures_of_best(self) -> list[Try]:
        """The tries in which `best` failed; the first failure if there are none."""
        for candidate in (self.best, self._leader().candidate):
            if failures := [each for each in self.log.of(candidate) if each.outcome.came_back]:
                return failures
        return [self.first]

    def _searched(self) -> list[Try]:
        return [each for each in self.log.tries if each.purpose is Purpose.SEARCH]

    def _standings(self) -> list[Standing]:
        by_digest: dict[str, list[Try]] = {}
        for each in self._searched():
            by_digest.setdefault(each.candidate.digest, []).append(each)
        return [Standing(tries[0].candidate, tries) for tries in by_digest.values()]

    def _leader(self) -> Standing:
        """Return the best candidate that failed twice, as one failure may be luck; else once; else the original."""
        standings = [standing for standing in self._standings() if standing.share >= self._min_share]
        for least in (2, 1):
            if proven := [standing for standing in standings if len(standing.failures) >= least]:
                return _simplest_of_the_fastest(proven)
        return Standing(self.original, [self.first, *self.log.of(self.original, Purpose.SEARCH)])

    # -- search ------------------------------------------------------------------------------------------------------
    def _next_candidate(self, running: Sequence[PlannedTry]) -> Candidate | None:
        searched = self._searched()
        if len(searched) + len(running) >= MAX_SEARCH_TRIES:
            return None
        started = [each.candidate.digest for each in searched] + [each.candidate.digest for each in running]
        for candidate, tries in self._wanted(len(set(started)), searched):
            if started.count(candidate.digest) < tries:
                return candidate
        return None

    def _wanted(self, turn: int, searched: Sequence[Try]) -> Iterator[tuple[Candidate, int]]:
        """Yield candidates with the number of tries that each should have had, the most urgent first."""
        if not self.first.outcome.strikes:  # the anomaly came before any fault
            yield moves.shortened(replace(self.original.only(()), every_s=None)), 1
        yield self.original, 1
        leader, standings = self._leader(), self._standings()
        proven = [standing for standing in standings if len(standing.failures) > 1]
        for standing in standings:
            is_contender = len(standing.failures) == 1 and standing.candidate.digest != self.original.digest
            if is_contender and _simplest_of_the_fastest([*proven, standing]) is standing:
                yield standing.candidate, CONTENDER_TRIES
        best, suspects = leader.candidate, Suspects([self.first, *searched])
        is_small = len(best.kinds) <= MAX_KINDS and any(each.outcome.came_back for each in searched)
        explorations = ((candidate, 1) for candidate in self._explorations(best, suspects, turn, searched))
        if not is_small:
            yield self.original, 1 + turn // 8  # each further failure narrows the suspects
            yield from explorations
        elif best.every_s is None and best.kinds:
            yield moves.loop(best, suspects.steps(best.kinds)), 1
        is_reliable = leader.share >= RELIABLE
        for candidate in moves.simplifications(best, suspects):
            yield candidate, 1
        times_s = [outcome.seen_s for outcome in leader.failures if outcome.seen_s is not None]
        if is_reliable and all(outcome.seconds > best.time_limit_s for outcome in leader.failures):
            yield moves.shortened(best), 1  # only the checks after the load see this anomaly
        if not is_reliable or (times_s and mean(times_s) > QUICK_S):
            for candidate in moves.other_loads(best):
                yield candidate, 1
        yield best, CONTENDER_TRIES
        if not is_reliable:
            for candidate in moves.simplifications(best, suspects):
                yield candidate, 2
            yield from explorations

    def _explorations(
        self, best: Candidate, suspects: Suspects, turn: int, searched: Sequence[Try]
    ) -> Iterator[Candidate]:
        """Return other mixtures of the faults. Small loops come most often; wider ones catch what needs more."""
        failures = [each for each in (self.first, *searched) if each.outcome.came_back]
        loops = (moves.loop(best, suspects.steps(kinds)) for kinds in islice(suspects.sets(), MAX_SEARCH_TRIES))
        ranked = [kind for kind in suspects.kinds if kind in best.kinds]
        halved = moves.fewer_kinds(best, ranked[: math.ceil(len(ranked) / 2)])
        wide = [*(moves.last_steps(each) for each in failures if each.candidate.every_s is None), halved]
        if turn % 2 == 0:
            wide.reverse()
        return chain(wide, loops) if turn % 3 == 0 else chain(loops, wide)

    # -- measure -----------------------------------------------------------------------------------------------------
    def _with_enough_load(self, leader: Standing) -> Candidate:
        """Return a loop that is long enough to fail nearly always. That costs little: a try ends at its anomaly."""
        candidate = leader.candidate
        if candidate.every_s is None and candidate.kinds:
            return candidate
        limit_s = candidate.time_limit_s
        clean_s = limit_s * (len(leader.tries) - len(leader.failures))
        failing_s = sum(outcome.seen_s or limit_s / (MEAN_TIMES + 1) for outcome in leader.failures)
        enough_s = float(math.ceil(MEAN_TIMES * (clean_s + failing_s) / len(leader.failures)))
        return replace(candidate, time_limit_s=max(limit_s, min(enough_s, MAX_LOAD_S)))

    def _measuring_s(self) -> float:
        """Return the time that the leader's fresh tries and controls would take."""
        leader = self._leader()
        winner = self._with_enough_load(leader)
        failure_s = 60 / leader.per_minute
        controls = min(len(controls_of(winner)), MAX_KINDS)
        return self._fresh_tries * failure_s + controls * (CONTROL_TRIES - 1) * winner.time_limit_s

    def _next_measurement(self, winner: Candidate, running: Sequence[PlannedTry]) -> PlannedTry | None:
        def is_due(planned: PlannedTry, tries: Sequence[Try], wanted: int) -> bool:
            under_way = running.count(planned)
            return tally_of(tries).tries + under_way < wanted and len(tries) + under_way < 2 * wanted

        fresh = self.log.of(winner, Purpose.MEASURE)
        if is_due(planned := PlannedTry(winner, Purpose.MEASURE), fresh, self._fresh_tries):
            return planned
        rate = tally_of(fresh)
        for control in controls_of(winner).values():
            tries = self.log.of(control)
            so_far = tally_of(tries)
            can_be_settled = rate.is_higher_than(Tally(so_far.came_back, max(so_far.tries, CONTROL_TRIES)))
            if can_be_settled and not rate.is_higher_than(so_far):
                planned = PlannedTry(control, Purpose.CONTROL)
                if is_due(planned, tries, CONTROL_TRIES):
                    return planned
        return None


def controls_of(winner: Candidate) -> dict[str, Candidate]:
    """Return for each kind of fault and each setting the winner without it; nothing if it has too many to try."""
    if len(winner.kinds) > MAX_KINDS:
        return {}
    controls = {kind: winner.without_kind(kind) for kind in winner.kinds}
    return controls | {f"{name}={value}": winner.without_setting(name) for name, value in winner.settings.items()}


def _simplest_of_the_fastest(standings: Sequence[Standing]) -> Standing:
    top = max(standing.per_minute for standing in standings)
    fastest = [standing for standing in standings if standing.per_minute >= AS_GOOD * top]
    return min(fastest, key=lambda standing: (standing.candidate.complexity, -standing.per_minute))
