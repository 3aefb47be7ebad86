"""The rules for further tries of a test, as pure functions of its tries so far.

A further try excuses only what a busy machine or a neighbouring cluster can cause, and hides nothing else.

    confirmed |= confirmed_by(tries)
    if (again := further_try(tries, confirmed)) is None:
        result = result_of(tries, confirmed)
"""

from collections.abc import Sequence, Set
from dataclasses import dataclass
from enum import Enum, auto

from capsize.history.suite_record import Result
from capsize.run.result import TestResult

MAX_TRIES = 3


class Again(Enum):
    """How a test is played once more."""

    ALONE = auto()
    OTHER_SNAPSHOTS = auto()
    """With another seed, and with the options that its scenario asks for."""
    OTHER_SEED = auto()
    """Alone, too."""
    OTHER_SEED_IN_COMPANY = auto()
    """It does not count towards `MAX_TRIES`: a stall in it needs as many tries alone as any other."""


class Confirmed(Enum):
    """What a test that ran alone has shown. It spares the other tests of the run their further tries."""

    STALL = auto()
    FAILURE = auto()
    NO_SNAPSHOTS = auto()
    SHARING = auto()
    """The clusters use the same file or port, so nothing counts against a test that had company."""


@dataclass(frozen=True, slots=True)
class EndedTry:
    """The result of one try, and how it was played. `again` is None for the first try."""

    played: TestResult
    had_company: bool = False
    again: Again | None = None
    has_other_snapshots: bool = False
    """Whether options exist that give its missed scenario more or fewer snapshots."""
    foreign: Set[str] = frozenset()
    """The files and ports that servers used meanwhile, although capsize had not assigned them."""


def confirmed_by(tries: Sequence[EndedTry]) -> set[Confirmed]:
    """Return what the last try confirms for the whole run."""
    last, confirmed = tries[-1], set[Confirmed]()
    if last.had_company or last.played.result == Result.LEFT:
        return confirmed
    if shared_resources(tries):
        confirmed.add(Confirmed.SHARING)
    if any(_is_proved(each, confirmed) and each.played.result == Result.FAILED for each in tries):
        confirmed.add(Confirmed.FAILURE)
    if last.played.result == Result.FAILED and last.played.is_stall:
        confirmed.add(Confirmed.STALL)
    if _wants_snapshots(last) and not last.has_other_snapshots:
        confirmed.add(Confirmed.NO_SNAPSHOTS)
    return confirmed


def shared_resources(tries: Sequence[EndedTry]) -> set[str]:
    """Return what servers used in the last try, which ran alone, and in an earlier one. Random names differ."""
    if tries[-1].had_company:
        return set()
    return {resource for each in tries[:-1] for resource in each.foreign & tries[-1].foreign}


def further_try(tries: Sequence[EndedTry], confirmed: Set[Confirmed], *, after_miss: bool = True) -> Again | None:
    """Return how the test is played once more; None if its result is known."""
    last = tries[-1]
    if last.played.result == Result.LEFT:
        return None
    may_share = Confirmed.SHARING in confirmed or (last.foreign and Confirmed.FAILURE not in confirmed)
    if may_share and last.had_company and last.played.exit_code:
        return Again.ALONE
    if any(_is_proved(each, confirmed) for each in tries):
        return None
    if last.played.result == Result.FAILED:
        return Again.ALONE
    if sum(each.again != Again.OTHER_SEED_IN_COMPANY for each in tries) >= MAX_TRIES:
        return None
    if _open_stall(tries, confirmed) is not None:
        return Again.ALONE
    if last.played.result == Result.UNKNOWN:
        is_excused = last.played.is_lost or (last.had_company and Confirmed.STALL not in confirmed)
        return Again.ALONE if is_excused else None
    if last.played.result != Result.MISSED or not after_miss:
        return None
    if last.has_other_snapshots:
        return Again.OTHER_SNAPSHOTS
    is_believed = _wants_snapshots(last) and Confirmed.NO_SNAPSHOTS in confirmed
    return None if is_believed or last.again not in (None, Again.OTHER_SNAPSHOTS) else Again.OTHER_SEED


def result_of(tries: Sequence[EndedTry], confirmed: Set[Confirmed]) -> TestResult:
    """Return the result that counts if no further try follows. An unconfirmed failure is no failure, and no pass."""
    if proved := [each.played for each in tries if _is_proved(each, confirmed)]:
        return next((played for played in reversed(proved) if played.result == Result.FAILED), proved[0])
    last = next((each for each in reversed(tries) if each.played.result != Result.LEFT), tries[-1])
    played = (_open_stall(tries, confirmed) or last).played
    if played.result != Result.FAILED:
        return played
    reason = f"{played.anomaly} showed beside other tests, but no try alone has confirmed it: {played.reason}"
    return TestResult(Result.UNKNOWN, reason, 2, played.finished, played.seconds)


def _is_proved(ended: EndedTry, confirmed: Set[Confirmed]) -> bool:
    """Return whether the try stands against a valid run, whatever further tries would show."""
    played = ended.played
    if ended.had_company and Confirmed.SHARING in confirmed:
        return False
    if played.result == Result.FAILED:
        return not (played.is_stall and ended.had_company) or Confirmed.STALL in confirmed
    return played.result == Result.UNKNOWN and not played.is_excusable


def _open_stall(tries: Sequence[EndedTry], confirmed: Set[Confirmed]) -> EndedTry | None:
    stalls = (each for each in tries if each.played.result == Result.FAILED and each.played.is_stall)
    return None if Confirmed.SHARING in confirmed else next(stalls, None)


def _wants_snapshots(ended: EndedTry) -> bool:
    scenario = ended.played.scenario
    return ended.played.result == Result.MISSED and scenario is not None and scenario.wants_snapshots
