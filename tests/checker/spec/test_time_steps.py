"""What the load learns about a class's timers."""

from types import SimpleNamespace

import pytest

from capsize.checker.spec.call import Request
from capsize.checker.spec.definition import Definition
from capsize.checker.spec.time_steps import TimeUse, time_steps
from capsize.checker.spec.timers import EVENTS, Delay, cancel_timer, finish_step, start_timer
from capsize.spec import Spec, command, query


class Alarms(Spec):
    @query
    def read(self):
        return 0

    @command
    def ring(self, number=0):
        return 0


def delay(seconds):
    return Delay(seconds, None, is_monotonic=False)


def alarms(count):
    instance = Alarms()
    for number in range(count):
        start_timer(instance, instance.ring, (number,), delay(1))
    finish_step(instance, 0)
    return instance


def start(number):
    return lambda self: start_timer(self, self.ring, (number,), delay(5))


@pytest.mark.parametrize(
    ("count", "change", "use"),
    [
        (3, lambda self: None, TimeUse()),
        (2, start(9), TimeUse({"f": {delay(5)}})),
        (3, start(9), TimeUse({"f": {delay(5)}}, creators={"f"})),
        (3, start(0), TimeUse({"f": {delay(5)}})),
        (1, lambda self: cancel_timer(self, self.ring, (0,)), TimeUse()),
        (0, lambda self: setattr(self, EVENTS, [1]), TimeUse(has_events=True)),
    ],
)
def test_a_request_shows_what_it_does_with_timers(count, change, use):
    noted, after, request = TimeUse(), alarms(count), Request(SimpleNamespace(name="f"), {}, {})
    change(after)
    noted.note(request, alarms(count), after)
    noted.note(request, alarms(0), alarms(0))
    assert noted == use


def test_timers_and_events_are_commands_with_a_body():
    steps = time_steps(Definition.of(Alarms)).values()
    assert [(each.is_query, each.has_body) for each in steps] == [(False, True)] * 2
