"""What the first answers show about the steps of an idle cluster, in virtual time."""

import pytest
from replicas import run

from capsize.spec import Spec, command, query

pytestmark = pytest.mark.slow


class Seats(Spec):
    """No query shows whether the seats are sold out."""

    def __init__(self):
        self.sold, self.total = 0, 0

    @command
    def buy(self):
        if self.sold == 30:
            return "sold out"
        self.sold += 1
        self.total = 1
        return "sold"

    @query
    def is_open(self):
        return self.total


class ReadsTooEarly(Seats):
    def is_open(self):
        if self.total and getattr(self.on, "restarts", 0) < self.on.cluster.restarts:
            self.on.restarts = self.on.cluster.restarts
            return 0
        return self.total


def test_a_sound_server_passes(tmp_path):
    assert run(Seats, Seats, tmp_path).verdict().valid is True


def test_one_wrong_answer_after_a_restart_counts_although_the_next_one_is_right(tmp_path):
    assert run(Seats, ReadsTooEarly, tmp_path).verdict().valid is False


def reached(*names):
    phases = ("intend", "probe", "heal", "heal-probe")
    return [
        (name, {"id": name, "step": "scenario", "phase": phase, "landed": True}) for name in names for phase in phases
    ]


def test_no_step_is_taken_or_missed_after_the_scenarios(tmp_path):
    finished = run(Seats, Seats, tmp_path, lines=reached("every-node", "restart", "restart:snapshot"))
    verdict = finished.verdict()
    assert (finished.steps(), finished.is_fit) == (["start", "load"], True)
    assert (verdict.valid, verdict.figures["survival"]["unchecked"]) == (True, {})
