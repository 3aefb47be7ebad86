"""The version that brought a bug, and the one that mended it, by as few runs as can tell."""

import pytest

from capsize.errors import AdapterError, UsageError
from capsize.finding.bisect import Bisection
from capsize.finding.rate import Tally

ALWAYS = Tally(100, 100)
VERSIONS = [f"3.{minor}" for minor in range(16)]


def search(
    guilty: range, known: str, *, missing: tuple[str, ...] = (), every: int = 1, rate: Tally = ALWAYS
) -> Bisection:
    """A bug in the versions of `guilty`, where it comes back in one of `every` tries."""
    asked: dict[str, int] = {}

    def attempts(version, take):
        for _ in range(100):
            if version in missing:
                raise AdapterError(f"{version} cannot be had")
            asked[version] = asked.get(version, 0) + 1
            if take(VERSIONS.index(version) in guilty and asked[version] % every == 0):
                return

    return Bisection(VERSIONS, known, rate, attempts)


@pytest.mark.parametrize(
    ("guilty", "introduced", "fixed"),
    [
        (range(4, 9), ("3.3", "3.4"), ("3.8", "3.9")),
        (range(7, 8), ("3.6", "3.7"), ("3.7", "3.8")),
        (range(16), None, None),
        (range(9), None, ("3.8", "3.9")),
        (range(1, 16), ("3.0", "3.1"), None),
    ],
)
def test_both_edges_are_found(guilty: range, introduced: tuple[str, str] | None, fixed: tuple[str, str] | None) -> None:
    found = search(guilty, "3.7").search()
    assert (found.introduced, found.fixed) == (introduced, fixed)
    assert len(found.tallies) <= 9


def test_what_comes_back_now_and_then_is_tried_more_often() -> None:
    found = search(range(4, 9), "3.7", every=3, rate=Tally(8, 10)).search()
    assert found.introduced == ("3.3", "3.4")
    assert found.tallies["3.3"].tries == 5
    assert found.tallies["3.4"].tries == 3


def test_versions_that_cannot_be_had_are_left_out() -> None:
    bisection = search(range(4, 9), "3.7", missing=("3.3", "3.9", "3.15"))
    found = bisection.search()
    assert (found.introduced, found.fixed) == (("3.2", "3.4"), ("3.8", "3.10"))
    assert set(bisection.missing) == {"3.3", "3.9", "3.15"}


def test_a_version_whose_runs_prove_nothing_is_not_called_fixed() -> None:
    bisection = Bisection(["1", "2"], "1", Tally(9, 10), lambda version, take: take(False))
    assert bisection.search().fixed is None
    assert set(bisection.missing) == {"2"}


def test_the_version_of_the_finding_must_be_among_them() -> None:
    with pytest.raises(UsageError, match=r"add 4\.0"):
        search(range(2), "4.0").search()


@pytest.mark.parametrize(("missing", "is_unknown"), [(("3.0", "3.1"), True), (("3.0",), False), ((), False)])
def test_a_side_without_any_tested_version_is_unknown(missing, is_unknown):
    assert search(range(16), "3.2", missing=missing).search().is_unknown is is_unknown


def test_a_missing_rate_is_measured_first():
    found = search(range(4, 9), "3.7", every=2, rate=Tally()).search()
    assert (found.tallies["3.7"], found.fixed) == (Tally(4, 8), ("3.8", "3.9"))
    assert search(range(0), "3.7", rate=Tally()).search().is_unknown
