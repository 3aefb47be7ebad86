"""The values that the load gives to arguments."""

import itertools
from random import Random

from capsize.checker.spec.arguments import Arguments, Supply, as_generator, seen, unique


class Fixed(Random):
    """Takes the first option, and the last number of a range."""

    def __init__(self, share):
        super().__init__()
        self.share = share

    def random(self):
        return self.share

    def choice(self, options):
        return options[0]

    def randrange(self, start, stop, step):
        return range(start, stop, step)[-1]


def generate(given, share=0.0, **values):
    return as_generator(given).generate(Supply(Fixed(share), itertools.count(1), values))


def test_most_seen_values_are_recent_ones():
    assert [generate(seen("job"), share, job=range(10)) for share in (0.69, 0.7)] == [6, 0]


def test_half_of_the_numbers_are_boundaries():
    assert [generate(range(3, 9), share) for share in (0.49, 0.5)] == [3, 8]


def test_a_list_skips_the_options_without_a_value():
    assert generate([seen("job"), 5]) == 5
    assert generate([seen("job"), 5], job=[1]) == 1


def test_a_list_may_have_functions():
    assert generate([lambda rng: rng.random()], 0.25) == 0.25


def test_unique_values_are_numbers_or_texts():
    assert (generate(unique()), generate(unique("v{}"))) == (1, "v1")
    assert [as_generator(each).is_unique() for each in (unique(), unique("v{}"), range(2))] == [True, True, False]


def test_equal_arguments_have_one_hash():
    assert len({Arguments(a=[1]), Arguments(a=[1]), Arguments(a=[2])}) == 2
