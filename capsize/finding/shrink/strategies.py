"""The order in which a search tries its moves: first make the failure frequent, then make it simple."""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain, islice
from statistics import mean

from capsize.finding.shrink import moves
from capsize.finding.shrink.standing import RELIABLE, Standing, simplest_of_the_fastest
from capsize.finding.shrink.suspects import MAX_KINDS, Suspects
from capsize.finding.shrink.tries import Try
from capsize.nemesis.crash_points.steps import chooses_point
from capsize.run.candidate import Candidate

CONTENDER_TRIES = 3
"""A candidate that failed once gets this many tries to fail again."""
SELDOM = 0.5
"""If the leader fails in fewer of its tries, one clean try of a simpler candidate says nothing."""
QUICK_S = 5.0
"""Other loads cannot gain much if the anomaly shows within this time."""
MAX_LOOPS = 200
ORIGINAL_EVERY, WORKLOAD_EVERY, WIDE_EVERY = 8, 6, 3
"""After this many candidates, the search gives a turn to the original run, a further workload, and a wide mixture."""

Wishes = Iterator[tuple[Candidate, int]]
"""Candidates, each with the number of tries that it should have had."""


@dataclass(frozen=True)
class Strategies:
    """One moment of a search. `turn` is the number of different candidates with faults that have started."""

    original: Candidate
    first: Try
    searched: Sequence[Try]
    standings: Sequence[Standing]
    leader: Standing
    workloads: Sequence[str]
    turn: int

    def wishes(self) -> Wishes:
        """Yield what is worth a try, the most urgent first."""
        if self._scenario_suffices:
            return chain(
                self._drop_conditions(),
                [(self._best, CONTENDER_TRIES)],
                self._confirm_contenders(),
                _once(moves.concentrations(self._best, self._suspects)),
                self._simplify(),
            )
        return chain(
            self._drop_conditions(),
            self._repeat_scenario(),
            self._try_last_point(),
            self._open(),
            self._confirm_contenders(),
            self._find_point(),
            self._change_workload(),
            self._race_without_faults(),
            self._find_faults(),
            self._simplify(),
            self._speed_up(),
            self._look_further(),
        )

    def _drop_conditions(self) -> Wishes:
        """Once the bug has reproduced, drop conditions first: they slow every further try down."""
        best = self._best
        if best.conditions and len(self._failures) > 1 and self.leader.share >= SELDOM:
            failed = {each.candidate.digest for each in self._failures}
            for candidate in (
                best.without_conditions(*best.conditions),
                *map(best.without_conditions, best.conditions),
            ):
                yield candidate, CONTENDER_TRIES if candidate.digest in failed else 1

    def _repeat_scenario(self) -> Wishes:
        """Begin with the scenario in which the anomaly showed."""
        failed = {each.candidate.digest for each in self._failures}
        for failure in self._failures[:2]:
            for candidate in moves.single_scenarios(self.original, failure):
                if candidate.digest in failed:
                    yield candidate, CONTENDER_TRIES
                elif not self._has_good_leader:
                    yield candidate, 1

    def _try_last_point(self) -> Wishes:
        """A node that fails right after a crash at a point probably fails because of it."""
        outcome = self.first.outcome
        last_steps = [strike.step for strike in outcome.strikes[-MAX_KINDS:]]
        if outcome.points and outcome.points[0].step in last_steps:
            yield from _once(islice(moves.single_points(self.original, self.first), 1))

    def _find_point(self) -> Wishes:
        """Try the suspect crash points one by one, in turns with other mixtures: the crashes may be innocent."""
        if not self._is_small or any(map(chooses_point, self._best.schedule.steps)):
            for failure in self._failures[:2]:
                points = moves.single_points(self.original, failure)
                is_suspect = any(chooses_point(step) for step in self._suspects.steps(self._suspects.kinds[:1]))
                yield from _once(points if is_suspect or self._is_small else islice(points, self.turn // 2))

    def _open(self) -> Wishes:
        """Repeat the run, and try it without faults. That comes first if an anomaly came before any fault."""
        if self._may_need_no_fault:
            yield moves.without_faults(self.original), 2
        yield self.original, 1
        yield moves.without_faults(self.original), 1

    def _confirm_contenders(self) -> Wishes:
        """Repeat each candidate that would lead if its one failure was not luck."""
        proven = [standing for standing in self.standings if len(standing.failures) > 1]
        for standing in self.standings:
            is_contender = len(standing.failures) == 1 and standing.candidate.digest != self.original.digest
            if is_contender and simplest_of_the_fastest([*proven, standing]) is standing:
                yield standing.candidate, CONTENDER_TRIES

    def _race_without_faults(self) -> Wishes:
        """If the first loops of faults show nothing, the bug may be a race that the short try was too short for."""
        seen_s = self.first.outcome.seen_s
        if seen_s is not None and self.turn >= WIDE_EVERY and not self._has_good_leader:
            yield moves.under_load_alone(self.original, seen_s), 1

    def _change_workload(self) -> Wishes:
        """While nothing small fails reliably, try one workload after the other without faults, which is cheap."""
        if self._has_good_leader:
            return
        begins_at_once = self._may_need_no_fault or self._is_rare  # a slow system has time for only a few turns
        for workload in self.workloads[: self.turn // WORKLOAD_EVERY + begins_at_once]:
            yield moves.without_faults(moves.with_workload(self.original, workload)), 1

    def _find_faults(self) -> Wishes:
        """Look for a few kinds of faults that cause the anomaly, and loop them."""
        if not self._is_small:
            yield self.original, 1 + self.turn // ORIGINAL_EVERY  # each further failure narrows the suspects
            yield from self._mixtures()
        elif self._best.every_s is None and self._best.kinds:
            yield moves.loop(self._best, self._suspects.steps(self._best.kinds)), 1
        yield from _once(moves.concentrations(self._best, self._suspects))

    def _simplify(self) -> Wishes:
        """Make a frequent failure easier to understand."""
        if self.leader.share >= SELDOM:
            yield from _once(moves.simplifications(self._best))
        if self._is_reliable:
            yield from _once(moves.fewer_operations(self._best, self.leader.failures))

    def _speed_up(self) -> Wishes:
        """Make the failure come sooner."""
        failures = self.leader.failures
        if self._is_reliable and all(outcome.seconds > self._best.time_limit_s for outcome in failures):
            yield moves.shortened(self._best), 1  # only the checks after the load see this anomaly
        times_s = [outcome.seen_s for outcome in failures if outcome.seen_s is not None]
        if not self._is_reliable or (times_s and mean(times_s) > QUICK_S):
            yield from _once(moves.other_loads(self._best))

    def _look_further(self) -> Wishes:
        """Check that the leader is reliable. If it is not, go on searching."""
        yield self._best, CONTENDER_TRIES
        if not self._is_reliable:
            for candidate in moves.concentrations(self._best, self._suspects):
                yield candidate, 2
            workloads = self.workloads[: self.turn // WORKLOAD_EVERY]
            yield from _once(moves.with_workload(self._best, name) for name in workloads)
            yield from self._mixtures()
            yield from _once(moves.with_workload(self._best, name) for name in self.workloads)

    def _mixtures(self) -> Wishes:
        """Return other mixtures of the faults. Small loops come most often; wide ones catch what needs more."""
        best, suspects = self._best, self._suspects
        loops = (moves.loop(best, suspects.steps(kinds)) for kinds in islice(suspects.sets(), MAX_LOOPS))
        ranked = [kind for kind in suspects.kinds if kind in best.kinds]
        halved = moves.fewer_kinds(best, ranked[: math.ceil(len(ranked) / 2)])
        endings = [moves.last_steps(each) for each in self._failures if each.candidate.every_s is None]
        wide_turns, since_wide = divmod(self.turn, WIDE_EVERY)
        wide = [*endings, halved] if wide_turns % 2 else [halved, *reversed(endings)]  # the two sorts alternate
        return _once(chain(loops, wide) if since_wide else chain(wide, loops))

    @property
    def _best(self) -> Candidate:
        return self.leader.candidate

    @cached_property
    def _suspects(self) -> Suspects:
        return Suspects([self.first, *self.searched])

    @property
    def _failures(self) -> list[Try]:
        return [each for each in (self.first, *self.searched) if each.outcome.came_back]

    @property
    def _may_need_no_fault(self) -> bool:
        return any(not each.outcome.strikes for each in self._failures)

    @property
    def _is_rare(self) -> bool:
        return any(each.candidate.digest == self.original.digest and not each.failures for each in self.standings)

    @property
    def _scenario_suffices(self) -> bool:
        """Whether a loop of scenarios fails often. It need not fail always: the winner gets a longer loop."""
        return (
            self._best.is_loop_of_scenarios
            and self._is_small
            and len(self.leader.failures) > 1
            and self.leader.share >= SELDOM
        )

    @property
    def _has_good_leader(self) -> bool:
        """Whether something small fails reliably. A failure before the first fault is no merit of the faults."""
        earned = [outcome for outcome in self.leader.failures if outcome.strikes or not self._best.kinds]
        return self._is_small and len(earned) >= RELIABLE * len(self.leader.tries)

    @property
    def _is_small(self) -> bool:
        return len(self._best.kinds) <= MAX_KINDS and len(self._failures) > 1

    @property
    def _is_reliable(self) -> bool:
        return self.leader.share >= RELIABLE


def _once(candidates: Iterable[Candidate]) -> Wishes:
    return ((candidate, 1) for candidate in candidates)
