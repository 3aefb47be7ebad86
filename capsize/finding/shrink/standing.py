"""How well each candidate of a search has done, and which one leads."""

from collections.abc import Sequence
from dataclasses import dataclass

from capsize.finding.outcome import Outcome
from capsize.finding.shrink.tries import Try
from capsize.nemesis.crash_points.steps import chooses_point, named_point
from capsize.run.candidate import Candidate

AS_GOOD = 0.5
"""A few tries cannot tell rates apart that differ by less than this factor. The simpler candidate wins then."""
RELIABLE = 0.75
"""A candidate that fails in this share of its tries is good enough."""


@dataclass(frozen=True, slots=True)
class Standing:
    """A candidate with the tries that it has had in the search."""

    candidate: Candidate
    tries: Sequence[Try]

    @property
    def failures(self) -> list[Outcome]:
        """The outcomes in which the anomaly reproduced."""
        return [each.outcome for each in self.tries if each.outcome.came_back]

    @property
    def share(self) -> float:
        """The share of its tries that failed."""
        return len(self.failures) / len(self.tries)

    @property
    def per_minute(self) -> float:
        """Failures for each minute of wall time."""
        return 60 * len(self.failures) / max(sum(each.outcome.seconds for each in self.tries), 1e-3)


def simplest_of_the_fastest(standings: Sequence[Standing]) -> Standing:
    """Return the simplest of the candidates that fail about as often per minute as the best one."""
    at_one_point = (each for each in standings if any(map(named_point, each.candidate.schedule.steps)))
    if any(each.share >= RELIABLE for each in at_one_point):  # the point is the cause, which is worth more than speed
        standings = [
            each for each in standings if not any(map(chooses_point, each.candidate.schedule.steps))
        ] or standings
    top = max(standing.per_minute for standing in standings)
    fastest = [standing for standing in standings if standing.per_minute >= AS_GOOD * top]
    return min(fastest, key=lambda standing: (standing.candidate.complexity, -standing.per_minute))
