"""Which lines and requests leave room for a new leader. Times are in seconds."""

import pytest
from nemesis_lines import S
from timed_histories import Story

from capsize.checker.liveness.limits import merge_spans
from capsize.checker.timers.disturbances import classify_requests, overlaps, recorded_disturbances
from capsize.history.cluster.clock_changes import NEVER_NS

REDIRECT = {"outcome": "fail", "meta": {"not_leader": True}}


@pytest.mark.parametrize(("crash_s", "end_ns"), [(4, 5 * S), (5, 5 * S), (6, NEVER_NS)])
def test_the_deadline_experiment_ends_only_an_earlier_crash(crash_s, end_ns):
    story = Story().line(5, "phase", phase="deadlines").line(crash_s, "crash", node="n1")
    assert list(recorded_disturbances(story.history())) == [(crash_s * S, end_ns)]


@pytest.mark.parametrize(
    ("story", "fields", "is_steady"),
    [
        (Story(), REDIRECT, True),
        (Story().line(-9, "liveness"), REDIRECT, True),
        (Story(), {"outcome": "fail"}, False),
        (Story().call(0, "read"), {"outcome": "fail"}, True),
        (Story().call(0, "read"), {"is_lost": True}, False),
    ],
)
def test_a_follower_redirects_or_refuses_what_another_node_serves(story, fields, is_steady):
    _, disturbed = classify_requests(story.call(1, "read", node="n2", **fields).history(), ())
    assert disturbed == ([] if is_steady else [(S, S)])


def test_spans_include_their_ends():
    spans = merge_spans([(8, 9), (2, 4), (4, 5), (3, 3)])
    assert spans == [(2, 5), (8, 9)]
    assert [at for at in range(11) if overlaps(spans, at, at)] == [2, 3, 4, 5, 8, 9]
