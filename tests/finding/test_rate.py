"""The statistics of a rate agree with counting all cases."""

from fractions import Fraction
from itertools import combinations, product

import pytest

from capsize.finding.rate import LUCK, Tally


def test_a_rate_is_higher_if_few_shuffles_of_the_failures_are_as_uneven():
    tallies = [Tally(failures, tries) for tries in (2, 3, 5, 6) for failures in range(tries + 1)]
    for first, second in product(tallies, repeat=2):
        shuffles = list(combinations(range(first.tries + second.tries), first.came_back + second.came_back))
        as_uneven = sum(sum(index < second.tries for index in shuffle) <= second.came_back for shuffle in shuffles)
        assert first.is_higher_than(second) == (Fraction(as_uneven, len(shuffles)) < Fraction(1, 20))


@pytest.mark.parametrize("tally", [Tally(10, 10), Tally(1, 10), Tally(8, 100_000)])
def test_the_needed_runs_are_the_fewest_that_rule_out_luck(tally):
    assert tally.luck(tally.clean_runs_needed) <= LUCK < tally.luck(tally.clean_runs_needed - 1)
