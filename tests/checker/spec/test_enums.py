"""A client gets the value of an enum's member, and the class gets the member."""

import enum
import itertools
from random import Random

import pytest

from capsize.checker.spec.arguments import Supply, as_generator
from capsize.checker.spec.enums import Enums, as_json

Level = enum.StrEnum("Level", {"LOW": "low", "HIGH": "high"})
Size = enum.IntEnum("Size", {"SMALL": 0, "LARGE": 1})
Step = enum.Enum("Step", {"UP": (0, 1), "DOWN": (0, -1)})
Right = enum.Flag("Right", ["READ", "WRITE"])


@pytest.mark.parametrize(
    ("examples", "value"),
    [
        ([Level.LOW], Level.HIGH),
        ([Size.SMALL, None], Size.SMALL),
        ([Size.SMALL, None], None),
        ([Size.SMALL], True),
        ([Size.SMALL, 1], 1),
        ([Step.UP], Step.DOWN),
        ([Right.READ], Right.READ | Right.WRITE),
        ([[Level.LOW]], [Level.HIGH, Level.LOW]),
        ([{Level.LOW: Size.SMALL}], {Level.HIGH: Size.LARGE}),
        ([{"size": Size.SMALL, "count": 5}], {"count": 1, "size": Size.LARGE}),
        ([{"job-1": Level.LOW}], {"job-2": Level.HIGH}),
        (["low"], "low"),
    ],
)
def test_members_return_to_their_places(examples, value):
    assert "<" not in repr(as_json(value))
    assert repr(Enums(examples).restored(as_json(value))) == repr(value)


def test_a_function_may_not_return_an_enum_that_its_samples_lacked():
    calls = itertools.count()
    generator = as_generator(lambda rng: "plain" if next(calls) else Level.HIGH)
    with pytest.raises(TypeError, match="enum Level"):
        generator.generate(Supply(Random(1), itertools.count(), {}))
