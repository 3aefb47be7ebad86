"""Races between a failpoint and its node, or another fault."""

from types import SimpleNamespace

import pytest

import capsize.nemesis.faults.process  # noqa: F401 (it adds the states "down" and "paused")
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.agent.results import ProcessState
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.failpoint import ArmedFailpoint
from capsize.nemesis.trigger import Failpoint
from capsize.waiter import Waiter

WAIT_S = 25.0
"""Only against a hang."""


def armed(action, process, arm, launch=lambda node: None):
    node = SimpleNamespace(name="n1", process=process, signal=lambda number: None, read_tail=lambda *_: (b"", 0))
    active = ActiveFaults([node], launch, SimpleNamespace(arm=arm, log_path=lambda name: "log"))
    trigger = Failpoint(within_s=0.02, place="after_append", node="n1")
    return active, ArmedFailpoint(1, trigger, action, active, Waiter())


@pytest.mark.parametrize("then", ["dies", "answers"])
def test_a_node_that_was_not_disarmed_stays_excused_until_it_is_disarmed_or_restarted(then):
    happened, started = [], []

    def arm(name, place, action):
        if action == "off" and happened != ["answers"]:
            raise ConnectionResetError

    def process():
        return ProcessState(False, code=-9) if happened == ["dies"] and not started else ProcessState(True, 7, "R")

    active, failpoint = armed("crash", process, arm, started.append)
    assert isinstance(failpoint.wait("n1", lambda: None), str)
    assert active.may_have_ended("n1")
    happened.append(then)
    assert wait_until(lambda: not active.may_have_ended("n1"), WAIT_S)
    assert len(started) == (1 if then == "dies" else 0)


def test_the_end_of_another_faults_pause_is_no_failpoint():
    def process():
        if not active.wanted("paused", "n1"):
            return ProcessState(True, 7, "S")
        active.release("paused", 2, ["n1"])  # healed while this answer is on its way
        return ProcessState(True, 7, "T")

    active, failpoint = armed("pause", process, arm=lambda *_: None)
    active.hold("paused", 2, ["n1"])
    assert isinstance(failpoint.wait("n1", lambda: None), str)
