"""The timers and events that an instance keeps."""

import math

import pytest

from capsize.checker.spec.timers import EVENTS, Delay, cancel_timer, finish_step, run_timer, start_timer, timers_of

SOON = Delay(0, None, is_monotonic=False)


class Owner:
    def ring(self, name):
        self.rung = name

    def other(self, name):
        pass


def with_timers(*names):
    owner = Owner()
    for name in names:
        start_timer(owner, owner.ring, (name,), SOON)
    finish_step(owner, 0)
    return owner


def pending(owner):
    return [(*timer.arguments, timer.origin) for timer in timers_of(owner)]


def test_a_timer_replaces_the_one_with_the_same_method_and_arguments():
    owner = with_timers("a", "b", "c")
    start_timer(owner, owner.ring, ("a",), Delay(2, 0, is_monotonic=True))
    start_timer(owner, owner.ring, ("c",), SOON)
    start_timer(owner, owner.other, ("b",), SOON)
    assert pending(owner) == [("a", None), ("b", 1), ("c", None), ("b", None)]
    assert timers_of(owner)[0].delay == (2, 0, True)


def test_a_timer_ends_when_it_runs_or_is_cancelled():
    owner = with_timers("a", "b", "c")
    run_timer(owner, 1)
    cancel_timer(owner, owner.ring, ("a",))
    assert pending(owner) == [("c", 2)]
    cancel_timer(owner, owner.ring, ("c",))
    assert vars(owner) == {"rung": "b"}


def test_the_end_of_a_step_takes_all_events_away():
    owner = Owner()
    vars(owner)[EVENTS] = [1, 2, 3]
    assert (finish_step(owner, 2), vars(owner)) == ([1, 2], {})


@pytest.mark.parametrize("value", [True, "1", -1, math.inf, math.nan])
def test_a_duration_is_a_finite_number(value):
    owner = Owner()
    for delay in (SOON._replace(seconds=value), SOON._replace(late=value)):
        with pytest.raises(TypeError, match="expected a number"):
            start_timer(owner, owner.ring, (), delay)


def test_a_timer_needs_a_method_that_its_name_finds_on_the_instance():
    owner = Owner()
    owner.len, hidden = len, owner.ring
    owner.ring = owner.other
    for method in (len, hidden):
        with pytest.raises(TypeError, match="needs a method"):
            start_timer(owner, method, (), SOON)
