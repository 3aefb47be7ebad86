"""What the scripts and the first answers show about the steps of an idle cluster, in virtual time."""

import pytest
from replicas import NODES, run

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


class ForgetsTheLimit(Seats):
    def restarted(self):
        self.sold %= 30


def test_a_sound_server_passes(tmp_path):
    assert run(Seats, Seats, tmp_path).verdict().valid is True


def test_one_wrong_answer_after_a_restart_counts_although_the_next_one_is_right(tmp_path):
    assert run(Seats, ReadsTooEarly, tmp_path, aim="none").verdict().valid is False


@pytest.mark.parametrize(("aim", "valid"), [("", False), ("none", True)])
def test_only_a_script_takes_a_deep_state_across_the_restart(tmp_path, aim, valid):
    assert run(Seats, ForgetsTheLimit, tmp_path, aim=aim).verdict().valid is valid


def fault(number, name, targets):
    facts = {"id": number, "targets": targets, "fault": {"fault": name}, "landed": True}
    return [(name, {**facts, "phase": phase}) for phase in ("intend", "inject", "probe", "heal", "heal-probe")]


NEW_LEADER = [("leader", {"leader": "n2", "term": 1}), ("leader", {"leader": "n1", "term": 2})]
SNAPSHOTS = fault(1, "snapshot", NODES)
ALL_STEPS = ["leader-change", "restart", "snapshot", "snapshot-restart"]


@pytest.mark.parametrize(
    ("lines", "config", "left_out"),
    [
        ([], {}, []),
        (NEW_LEADER, {}, ["leader-change"]),
        (NEW_LEADER, {"aim": "none"}, []),
        (NEW_LEADER, {"faults": ("kill",)}, []),
        (SNAPSHOTS + fault(2, "kill", NODES), {}, ["restart"]),
        (SNAPSHOTS + fault(2, "kill", NODES[1:]), {}, []),
        (SNAPSHOTS + fault(2, "kill", NODES), {"skip_faults": "snapshot"}, ["snapshot", "snapshot-restart"]),
    ],
)
def test_a_default_run_leaves_out_the_steps_that_its_scripts_have_met(tmp_path, lines, config, left_out):
    steps = run(Seats, Seats, tmp_path, lines=lines, **{"faults": ("default",), **config}).steps()
    assert [step for step in ALL_STEPS if step not in steps] == left_out
