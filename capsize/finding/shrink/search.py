"""Searches for the candidate that fails most often per minute, and among those for the simplest.

    search     candidates compete by their measured rates; `moves.py` makes them, `strategies.py` orders them
    measure    fresh tries of the winner give its rate
    control    tries without each of its conditions, faults and settings show what it needs

If the winner turns out to fail seldom, the search goes on. Time that is left in the end makes its rate more exact.

Delta debugging does not work on real nodes: it assumes that a failure repeats, but fewer faults give a race fewer
chances. The next try follows from the tries so far, so a hunt can ask for one at a time, and can continue.
"""

import math
from collections.abc import Sequence
from dataclasses import replace

from capsize.finding.outcome import Outcome, are_related
from capsize.finding.rate import ENOUGH_FAILURES, MIN_FAILURES, Tally
from capsize.finding.shrink.standing import RELIABLE, Standing, simplest_of_the_fastest
from capsize.finding.shrink.strategies import Strategies
from capsize.finding.shrink.suspects import MAX_KINDS
from capsize.finding.shrink.tries import PlannedTry, Purpose, Try, TryLog, tally_of
from capsize.run.candidate import Candidate

FRESH_TRIES = 10
CONTROL_TRIES = 3
MAX_SEARCH_TRIES = 60
"""The limit for one session."""
MAX_FRESH_TRIES = 300
MEAN_TIMES = 3.5
"""The winner's load lasts this many times as long as a failure takes on average: 97 % of the runs then fail."""
MAX_LOAD_S = 45.0
SCENARIO_TIMES, MAX_SCENARIO_LOAD_S = 5.0, 90.0
"""The factor and the limit for the load's length if the winner is a loop of scenarios.

Both are higher: such a loop can trigger the bug only every few seconds, and its mean time to failure may come from a
single failure.
"""
MAX_RESERVE = 0.5
"""The share of the time that measuring may take from the search."""


class Search:
    """Decides what to try next. `first` is the failure that the user has; `original` repeats its run.

    `accept` is the least share of failures for a winner, and the number of its fresh tries. `workloads` may replace
    that of the run.
    """

    def __init__(
        self,
        original: Candidate,
        first: Try,
        log: TryLog,
        *,
        accept: Tally | None = None,
        workloads: Sequence[str] = (),
    ) -> None:
        self.original, self.first, self.log = original, first, log
        self._min_share = 0.0 if accept is None else accept.came_back / accept.tries
        self._fresh_tries = FRESH_TRIES if accept is None else accept.tries
        self._min_failures = MIN_FAILURES if accept is None else min(MIN_FAILURES, accept.came_back)
        self._is_checked = not any(each.outcome.fingerprint for each in log.tries)
        self._max_fresh_tries = MAX_FRESH_TRIES if accept is None else accept.tries
        self._max_search_tries = len(self._searched()) + MAX_SEARCH_TRIES
        self._workloads = workloads
        self._winner: Candidate | None = None

    def record(self, planned: PlannedTry, outcome: Outcome) -> bool:
        """Save a try. Return True if the tested program has changed, so that the search begins again."""
        self._is_checked = True
        has_changed = self.log.add(Try(planned.candidate, planned.purpose, outcome))
        self._tell_bugs_apart()
        fresh = self.log.of(planned.candidate, Purpose.MEASURE)
        if has_changed or (len(fresh) == self._fresh_tries and _is_disappointing(fresh)):
            self._winner = None
        return has_changed

    @property
    def guilty_scenarios(self) -> set[str]:
        """The scenarios that have failed with the bug. Their other failures count as the same bug."""
        failures = [each.outcome for each in (self.first, *self.log.tries) if each.outcome.came_back]
        return {outcome.scenario for outcome in failures if outcome.scenario is not None}

    def _tell_bugs_apart(self) -> None:
        """Take back the failures under another name, once that name has also shown without a guilty scenario."""
        own = self.first.outcome.related
        others = {name for each in self.log.tries if not each.outcome.came_back for name in each.outcome.unrelated}

        def is_other(name: str) -> bool:
            return any(are_related(name, each) for each in others) and not any(are_related(name, each) for each in own)

        for index, each in enumerate(self.log.tries):
            if (names := each.outcome.related) and all(map(is_other, names)):
                outcome = replace(each.outcome, related=(), unrelated=names, doubt=f"it showed {names[0]}")
                self.log.replace(index, replace(each, outcome=outcome))

    def next_try(self, left_s: float, total_s: float, running: Sequence[PlannedTry] = ()) -> PlannedTry | None:
        """Return the next try; None if the search is over, or must wait for the `running` ones."""
        if not self._is_checked:
            known = [each for each in self.log.tries if each.outcome.fingerprint]
            quickest = min(known, key=lambda each: each.outcome.seconds)
            return None if running else PlannedTry(quickest.candidate, Purpose.CHECK)
        if self._winner is None and self._is_half_measured() and self._measuring_s() > MAX_RESERVE * total_s:
            self._winner = self.best  # short sessions would otherwise begin one measurement each, and finish none
        if self._winner is None:
            reserve_s = self._reserve_s(total_s, len(running) + 1)
            candidate = self._next_candidate(running) if left_s > reserve_s else None
            if candidate is not None and self._leaves_time(candidate, left_s, len(running) + 1):
                return PlannedTry(candidate, Purpose.SEARCH)
            if running:
                return None
            self._winner = self._with_enough_load(self._leader())
            if left_s < reserve_s / 2 and self.rate_of(self.best).came_back:  # too late for a new winner
                self._winner = self.best
        return self._next_measurement(self._winner, running) if left_s > 0 else None

    @property
    def missing_failures(self) -> int:
        """How many more fresh tries must fail before `replay` can confirm a fix in reasonable time."""
        return max(0, self._min_failures - self.rate_of(self.best).came_back)

    @property
    def failure_s(self) -> float | None:
        """The wall time that the best candidate takes for one failure; None if it has not failed yet."""
        standing = Standing(self.best, self.log.of(self.best))
        return 60 / standing.per_minute if standing.failures else None

    def _leaves_time(self, candidate: Candidate, left_s: float, workers: int) -> bool:
        """Return whether the missing failures still fit after a clean try of this candidate."""
        if (failure_s := self.failure_s) is None or not self.missing_failures:
            return True
        return left_s - candidate.time_limit_s > (self.missing_failures / workers + 1) * failure_s

    def _reserve_s(self, total_s: float, workers: int) -> float:
        """Return the time that the search leaves for measuring."""
        measuring_s, leader = self._measuring_s() / workers, self._leader().candidate
        if leader.is_loop_of_scenarios and not leader.conditions and self._measured_form(leader) is None:
            return measuring_s  # the loop is already small, so measuring its rate matters more than shrinking it
        is_unreproduced = not any(each.outcome.came_back for each in self.log.tries)
        if is_unreproduced and self.first.outcome.scenarios and measuring_s > total_s:
            return 0.0  # a few tries of the whole run would give no useful rate
        return min(measuring_s, MAX_RESERVE * total_s)

    # -- who leads ---------------------------------------------------------------------------------------------------
    @property
    def best(self) -> Candidate:
        """The candidate with the best measured rate, the latest of equals; the leader if none is measured."""
        measured = self._measured()
        return max(
            reversed(measured), key=lambda each: self.rate_of(each).lower_bound, default=self._leader().candidate
        )

    def rate_of(self, candidate: Candidate) -> Tally:
        """Return how often a candidate failed in its fresh tries."""
        return tally_of(self.log.of(candidate, Purpose.MEASURE))

    def _measured(self) -> list[Candidate]:
        fresh = (each.candidate for each in self.log.tries if each.purpose is Purpose.MEASURE)
        return list({candidate.digest: candidate for candidate in fresh}.values())

    def _measured_form(self, candidate: Candidate) -> Candidate | None:
        """Return the candidate with the length of load that it had in its fresh tries; None if it had none."""
        forms = (each for each in self._measured() if each.time_limit_s >= candidate.time_limit_s)
        return next((each for each in forms if each.digest_without_length == candidate.digest_without_length), None)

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
        for tries in by_digest.values():  # a winner that won by luck must be able to lose its lead
            measured = self._measured_form(tries[0].candidate)
            if measured is not None and _is_disappointing(fresh := self.log.of(measured, Purpose.MEASURE)):
                tries.extend(fresh)
        return [Standing(tries[0].candidate, tries) for tries in by_digest.values()]

    def _leader(self) -> Standing:
        """Return the best candidate that failed twice, as one failure may be luck; else once; else the original."""
        standings = [standing for standing in self._standings() if standing.share >= self._min_share]
        for least in (2, 1):
            if proven := [standing for standing in standings if len(standing.failures) >= least]:
                return simplest_of_the_fastest(proven)
        return Standing(self.original, [self.first, *self.log.of(self.original, Purpose.SEARCH)])

    # -- search ------------------------------------------------------------------------------------------------------
    def _next_candidate(self, running: Sequence[PlannedTry]) -> Candidate | None:
        searched = self._searched()
        if len(searched) + len(running) >= self._max_search_tries:
            return None
        candidates = [each.candidate for each in searched] + [each.candidate for each in running]
        started = [candidate.digest for candidate in candidates]
        turn = len({candidate.digest for candidate in candidates if candidate.kinds})
        strategies = Strategies(
            self.original, self.first, searched, self._standings(), self._leader(), self._workloads, turn
        )
        for candidate, tries in strategies.wishes():
            if started.count(candidate.digest) < tries:
                return candidate
        return None

    # -- measure -----------------------------------------------------------------------------------------------------
    def _with_enough_load(self, leader: Standing) -> Candidate:
        """Return a loop that is long enough to fail nearly always. That costs little: a try ends at its anomaly."""
        candidate = leader.candidate
        if (measured := self._measured_form(candidate)) is not None:
            return measured
        if candidate.every_s is None and candidate.kinds:
            return candidate
        limit_s = candidate.time_limit_s
        clean_s = limit_s * (len(leader.tries) - len(leader.failures))
        failing_s = sum(outcome.seen_s or limit_s / (MEAN_TIMES + 1) for outcome in leader.failures)
        times, max_s = MEAN_TIMES, MAX_LOAD_S
        if candidate.has_only_scenarios:
            times, max_s = SCENARIO_TIMES, MAX_SCENARIO_LOAD_S
            # The time of an anomaly includes the start of the clients.
            failing_s -= sum(each.strikes[0].start_s for each in leader.failures if each.seen_s and each.strikes)
        enough_s = float(math.ceil(times * (clean_s + failing_s) / len(leader.failures)))
        return replace(candidate, time_limit_s=max(limit_s, min(enough_s, max_s)))

    def _is_half_measured(self) -> bool:
        """Return whether an earlier session ended while it measured a candidate that looks reliable."""
        fresh = self.log.of(self.best, Purpose.MEASURE)
        return 0 < tally_of(fresh).tries <= len(fresh) < self._fresh_tries and not _is_disappointing(fresh)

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

        fresh = PlannedTry(winner, Purpose.MEASURE)
        is_fresh_due = is_due(fresh, self.log.of(winner, Purpose.MEASURE), self._fresh_tries)
        if is_fresh_due and self.rate_of(winner).came_back < self._min_failures:
            return fresh
        winner = self.best
        rate = self.rate_of(winner)
        for name, control in controls_of(winner).items():
            if is_fresh_due and name not in winner.conditions:  # a needed condition says more than an exact rate
                break
            tries = self.log.of(control)
            so_far = tally_of(tries)
            can_be_settled = rate.is_higher_than(Tally(so_far.came_back, max(so_far.tries, CONTROL_TRIES)))
            if can_be_settled and not rate.is_higher_than(so_far):
                planned = PlannedTry(control, Purpose.CONTROL)
                if is_due(planned, tries, CONTROL_TRIES):
                    return planned
        if is_fresh_due:
            return fresh
        planned = PlannedTry(winner, Purpose.MEASURE)
        is_rough = 0 < rate.came_back < ENOUGH_FAILURES - len(running)
        return planned if is_rough and is_due(planned, self.log.of(winner), self._max_fresh_tries) else None


def _is_disappointing(fresh: Sequence[Try]) -> bool:
    rate = tally_of(fresh)
    return rate.came_back < RELIABLE * rate.tries


def controls_of(winner: Candidate) -> dict[str, Candidate]:
    """Return the winner without each condition, kind of fault and setting. With many kinds, only conditions count."""
    controls = {name: winner.without_conditions(name) for name in winner.conditions}
    if len(winner.kinds) > MAX_KINDS:
        return controls
    controls |= {kind: winner.without_kind(kind) for kind in winner.kinds}
    return controls | {f"{name}={value}": winner.without_setting(name) for name, value in winner.settings.items()}
