"""Which trigger a step gets for a crash point."""

import json

import pytest

from capsize.errors import UsageError
from capsize.nemesis.crash_points.steps import at_known_failpoint, at_point
from capsize.nemesis.schedule import parse

NAME = "after write wal"


class WithFailpoint:
    def capabilities(self):
        return frozenset({"failpoints", "arm"})

    def failpoints(self):
        return [NAME]


def step(fault="kill", **when):
    return parse(
        json.dumps({"steps": [{"duration_s": 1, "when": when, "fault": {"fault": fault}}]}), where="test"
    ).steps[0]


@pytest.mark.parametrize(
    ("given", "is_on_disk"),
    [
        (step(failpoint=NAME), False),
        (step(failpoint="after write log"), True),
        (step(point=NAME), True),
        (step("crash-point", failpoint=NAME), True),
    ],
)
def test_the_name_of_an_adapters_failpoint_wins(given, is_on_disk):
    fitted = at_known_failpoint(given, WithFailpoint())
    assert (fitted.is_at_crash_point, bool(fitted.when.needed_hooks)) == (is_on_disk, not is_on_disk)
    assert fitted.to_json() == given.to_json()


def test_a_recorded_point_stays_one_in_a_file():
    pinned = at_point(step("crash-point", failpoint="*"), "after rename *.tmp", "leader")
    assert pinned.to_json()["when"] == {"point": "after rename *.tmp", "node": "leader"}


def test_a_recorded_point_must_be_a_crash_point():
    with pytest.raises(UsageError, match="not a crash point"):
        step(point="after_append")
