"""A situation is counted under its fields, whatever words were stored for it."""

import pytest

from capsize.analysis.coverage_point import CoveragePoint, Leadership, point_of_count

POINT = CoveragePoint.of_fault("kill", "all", Leadership.NONE, "logs differ")
OLD_LABEL = "kill of all while nobody leads, logs differ"


@pytest.mark.parametrize(
    "line",
    [
        {"cell": OLD_LABEL},
        {"point": {"label": OLD_LABEL, "fault": "kill", "leadership": "nobody leads", "condition": "logs differ"}},
        {"point": POINT.to_json()},
        {"point": POINT.to_json() | {"label": "other words"}},
    ],
)
def test_every_stored_form_is_the_same_point(line):
    assert point_of_count(line) == POINT
