"""Hunts store their situations as fields, and still read the labels of earlier releases."""

from __future__ import annotations

import pytest

from capsize.analysis.coverage_point import CoveragePoint, point_of_count, points_of_result


@pytest.mark.parametrize(
    ("label", "point"),
    [
        ("kill of all while one leads", CoveragePoint.of_fault("kill", "all", "one leads")),
        (
            "ring of all while two lead, some are down",
            CoveragePoint.of_fault("ring", "all", "two lead", "some are down"),
        ),
        ("a client was told: timeout while reading", CoveragePoint.of_client_error("timeout while reading")),
        ("leaders were elected twice", CoveragePoint("leaders were elected twice")),
    ],
)
def test_an_old_label_is_the_same_point_as_today(label: str, point: CoveragePoint) -> None:
    assert point_of_count({"cell": label}) == point
    assert points_of_result({"cells": [label]}) == points_of_result({"cells": {label: 250}}) == (point,)


def test_the_label_of_a_point_with_fields_is_not_parsed() -> None:
    for point in CoveragePoint("kill of all while one leads"), CoveragePoint("any", "kill", "one leads", "all are up"):
        assert point_of_count({"cell": point.label, "point": point.to_json()}) == point
        assert points_of_result({"cells": [point.label], "points": [point.to_json()]}) == (point,)
