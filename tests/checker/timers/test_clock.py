"""The earliest and the latest moment of a timer. Times are in seconds."""

from dataclasses import replace

import pytest
from nemesis_lines import S, skip
from timed_histories import Story

from capsize.checker.spec.timers import Delay
from capsize.checker.timers.clock import Deadlines, RunClock
from capsize.history.cluster.clock_changes import NEVER_NS

NEVER = NEVER_NS / S


def calm():
    return Story().leader(-99, "n1").call(-90, "read")


def skipped(start_s, end_s, seconds, **options):
    story = calm()
    story.lines += skip(start_s, end_s, seconds, **options)
    return story


def earliest(story, *, monotonic=False):
    """Of a timer of 10 s that starts at 0."""
    return RunClock(story.history()).earliest_ns(0, Delay(10, None, monotonic)) / S


def latest(story, *served_s, monotonic=False):
    """Of a timer of 10 s that starts at 0, and may be 2 s late."""
    for at_s in served_s:
        story.call(at_s, "read")
    served = [op for op in story.operations if op.f == "read"]
    return Deadlines(RunClock(story.history(), ["watch"]), served).latest_ns(0, Delay(10, 2, monotonic)) / S


@pytest.mark.parametrize(
    ("story", "at_s"),
    [
        (calm(), 10),
        (skipped(-1, 0, 4), 6),
        (skipped(-2, -1, 4), 10),
        (skipped(3, 4, 60), 3),
        (skipped(11, 12, 60), 10),
        (calm().fault(-1, 0, "clock-jump"), 0),
        (calm().fault(3, 4, "clock-jump"), 3),
    ],
)
def test_a_timer_may_run_as_soon_as_any_clock_may_have_counted_its_time(story, at_s):
    assert earliest(story) == at_s


@pytest.mark.parametrize(
    ("fault", "at_s"),
    [((3, 4, "clock-rate"), 10), ((3, 4, "time-rate"), 3), ((-9, None, "time-rate"), 0), ((-9, -8, "time-rate"), 10)],
)
def test_only_a_fault_that_changes_the_rate_of_all_clocks_excuses_a_monotonic_timer(fault, at_s):
    assert earliest(calm().fault(*fault), monotonic=True) == at_s


@pytest.mark.parametrize(
    ("story", "most_s", "least_s"),
    [
        (skipped(0, 0, 60), 70, 70),
        (skipped(10, 10, 60), 70, 70),
        (skipped(-1, 0, 60), 70, 10),
        (skipped(10, 11, 60), 70, 10),
        (skipped(1, 2, 60, landed=False), 70, 10),
        (skipped(-2, -1, 60), 10, 10),
        (skipped(11, 12, 60), 10, 10),
    ],
)
def test_a_skip_counts_for_the_most_time_if_it_may_lie_within_and_for_the_least_if_it_must(story, most_s, least_s):
    clock = RunClock(story.history())
    assert (clock.most_elapsed_s(0, 10 * S), clock.least_elapsed_s(0, 10 * S)) == (most_s, least_s)


def test_without_skips_both_are_the_real_time():
    clock = RunClock(calm().history())
    assert (clock.most_elapsed_s(2 * S, 5 * S), clock.least_elapsed_s(2 * S, 5 * S)) == (3, 3)


@pytest.mark.parametrize(
    ("story", "served_s", "at_s"),
    [
        (calm(), [], 12),
        (calm().fault(12, 13), [14], 26),
        (calm().fault(12.5, 13), [14], 12),
        (calm().fault(-3, -2), [-1], 12),
        (calm().fault(-3, -2), [1], 13),
        (calm().fault(1, 2).fault(14, 15), [3, 16], 28),
        (calm().fault(1, 9).fault(2, 3), [4, 10], 22),
        (calm().fault(1, 2), [], NEVER),
        (calm().fault(1, 2).call(3, "read", is_lost=True), [4], 16),
        (calm().fault(1, 2).call(3, "read", end_s=3.9).call(3.1, "read"), [], 15.1),
        (calm().call(1, "watch", outcome="fail"), [2], 12),
        (calm().call(1, "write", outcome="fail", end_s=5), [2, 6], 18),
        (calm().call(1, "write", outcome="fail", meta={"not_leader": True}), [2], 12),
        (calm().line(1, "stood-still", for_s=1), [2], 14),
        (calm().line(1, "crash", node="n1"), [2], NEVER),
        (calm().line(1, "phase", phase="survival"), [2], NEVER),
        (calm().fault(12, 13, "clock-jump"), [14], NEVER),
        (calm().fault(13, 14, "clock-jump"), [15], 12),
    ],
)
def test_a_disturbance_before_the_deadline_starts_the_wait_again(story, served_s, at_s):
    assert latest(story, *served_s) == at_s


def test_a_request_disturbs_until_its_client_gave_up():
    history = replace(calm().call(1, "write", is_lost=True).history(), gave_up={1: 5 * S})
    assert (S, 5 * S) in RunClock(history).disturbances


@pytest.mark.parametrize(
    ("story", "at_s"),
    [
        (calm().leader(14, "n2"), 32),
        (calm().leader(18, "n2"), 12),
        (calm().leader(14, None).leader(19, "n2"), 32),
        (calm().leader(14, None), NEVER),
        (calm().leader(14, None).line(15, "leader", leader="n2", group="g1"), NEVER),
        (calm().leader(-50, None).leader(-40, "n2").call(-30, "read").leader(18, "n1"), 12),
        (calm().line(14, "status", leader="n2"), 12),
    ],
)
def test_an_election_began_some_time_before_a_poll_saw_it(story, at_s):
    assert latest(story, 20) == at_s


@pytest.mark.parametrize("election_s", [0, 0.1])
def test_a_poll_may_see_even_a_quick_election_only_after_the_deadline(election_s):
    assert latest(calm().line(-99, "liveness", election_s=election_s).leader(12.25, "n2"), 13) == 25


@pytest.mark.parametrize("fields", [{"time_ns": None}, {"value": "n2"}])
def test_a_leader_line_of_another_shape_is_ignored(fields):
    history = calm().history()
    odd = replace(history, faults=(*history.faults, {**history.faults[0], **fields}))
    assert RunClock(odd).disturbances == RunClock(history).disturbances


@pytest.mark.parametrize(
    ("story", "served_s", "at_s"),
    [
        (skipped(0, 1, 4), [2], 8),
        (skipped(-1, 1, 4), [2], 12),
        (skipped(1, 2, 60), [3], 5),
        (skipped(9, 11, 60), [11.5], 13.5),
        (skipped(13, 14, 60), [15], 12),
        (skipped(1, 2, 60, landed=False), [3], 15),
        (calm().call(12, "write", end_s=13.5), [], 15.5),
        (calm().call(11, "write", end_s=12), [], 12),
        (calm().call(13, "write", end_s=15), [], 12),
    ],
)
def test_after_a_skip_or_a_slow_request_the_server_may_be_late_again(story, served_s, at_s):
    assert latest(story, *served_s) == at_s


def test_a_watch_hides_no_later_request():
    assert latest(calm().call(0, "watch").call(1, "write", outcome="fail"), 2) == 14


def test_a_disturbance_that_began_within_another_one_lasts_with_it():
    assert latest(calm().call(11, "write", end_s=13).call(12, "write", end_s=14)) == 16
