"""A record is read as it was written, and a value that does not fit is refused."""

import json
from collections import Counter
from dataclasses import dataclass, field
from typing import Annotated, NamedTuple

import pytest

from capsize.history.records import Record


class Point(NamedTuple):
    name: str
    at_s: float | None = None


@dataclass
class Sample(Record):
    seed: int
    reason: Annotated[str | None, "why"] = None
    points: tuple[Point, ...] = ()
    names: set[str] = field(default_factory=set)
    counts: Counter[str] = field(default_factory=Counter)


def test_it_keeps_its_types_and_uses_the_names_of_its_keys():
    sample = Sample(7, "late", (Point("a", 0.5), Point("b")), {"y", "x"}, Counter(kill=2))
    stored = json.loads(json.dumps(sample.to_json()))
    assert (stored["why"], stored["names"], stored["points"][1]) == ("late", ["x", "y"], ["b", None])
    again = Sample.from_json(stored)
    assert (again, again.points[0].at_s, again.counts["never"]) == (sample, 0.5, 0)


def test_unknown_keys_are_ignored_and_missing_ones_get_their_defaults():
    assert Sample.from_json({"seed": 7, "why": "", "later": 1}) == Sample(7)


@pytest.mark.parametrize("change", [{"seed": "7"}, {"seed": None}, {"names": "xy"}, {"points": [[1]]}, {"counts": []}])
def test_a_value_of_another_type_is_refused(change):
    with pytest.raises((AttributeError, TypeError)):
        Sample.from_json({"seed": 7} | change)
