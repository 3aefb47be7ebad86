"""A leader owes some command to each object that has taken one."""

from unittest.mock import MagicMock

import pytest

from capsize.checker.cluster.refusals import REFUSED_QUERY
from capsize.history.operation import Invocation
from capsize.test.scenarios.answers import Answers


def insist(earlier, later, *, has_fault=False):
    """Return whether the leader served, and the recorded lines; each outcome is that of one write of the key 1."""
    answers, leader, later = Answers(MagicMock(reads={"read"})), MagicMock(), iter(later)
    session = MagicMock(**{"leader.return_value": leader, "waiter.now_s.side_effect": range(100)})
    session.nemesis.active, session.test.probes.limits.node_s = [object()] if has_fault else [], 5

    def note(outcome):
        answers.note_any(Invocation("write", 1, 7), "n1", outcome, "read-only", False)
        return outcome == "ok"

    for outcome in earlier:
        note(outcome)
    has_served = answers.insist_on_commands(session, leader, [1], lambda key: note(next(later, "fail")))
    return has_served, [call.args for call in session.test.recorder.nemesis.call_args_list]


def test_a_leader_that_keeps_refusing_commands_is_recorded():
    has_served, [(name, line)] = insist(["ok", "fail"], [])
    assert (has_served, name, line["is_command"], line["query"]["error"]) == (False, REFUSED_QUERY, True, "read-only")


@pytest.mark.parametrize(
    ("earlier", "later"), [(["ok", "fail"], ["fail", "ok"]), (["ok", "fail", "ok"], []), (["fail"], [])]
)
def test_a_passing_refusal_does_not_count_nor_one_of_a_new_object(earlier, later):
    assert insist(earlier, later) == (True, [])


def test_a_refusal_during_a_fault_is_not_recorded():
    assert insist(["ok", "fail"], [], has_fault=True) == (False, [])
