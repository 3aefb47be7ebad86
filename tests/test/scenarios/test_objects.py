"""Which requests a scenario's objects send."""

from unittest.mock import MagicMock

import pytest

from capsize.config import RunConfig
from capsize.nemesis.scenario import SCENARIOS
from capsize.test.clients.answer import Answer
from capsize.test.plan.planner import plan_test
from capsize.test.scenarios.objects import Objects
from capsize.workloads.framework.objects import source_of


@pytest.mark.parametrize("is_stale", [False, True])
def test_only_a_query_that_seems_wrong_is_repeated(is_stale):
    """It is repeated after one more commit, before a command overwrites its key."""
    source, session = source_of(plan_test(RunConfig(seed=1, faults=())).workload), MagicMock(is_brief=False)
    sent, values = [], []

    def send(op, via):
        sent.append(op.f)
        if op.f == "read":
            return MagicMock(Answer, outcome="ok", result=None if is_stale else values[-1])
        values.append(op.value)
        return MagicMock(Answer, outcome="ok", result=None)

    session.send, session.append_entry = send, lambda leader: sent.append("commit")
    objects = Objects(session, source, source.new_keys(1), MagicMock()).fill()
    sent.clear()
    objects.query()
    objects.drain()
    assert sent[:-1] == (["read", "commit", "read"] if is_stale else ["read"])


def test_commands_that_were_chosen_earlier_are_submitted_unchanged():
    source, session = source_of(plan_test(RunConfig(seed=1, faults=())).workload), MagicMock()
    session.beside = lambda send: send()
    session.send.return_value = MagicMock(Answer, outcome="ok", result=None)
    objects = Objects(session, source, source.new_keys(3), MagicMock()).fill()
    outdated = objects.commands()
    objects.change()
    session.send.reset_mock()
    objects.submit("n1", outdated)
    assert [op.key for op in outdated] == objects.keys
    assert [call.args for call in session.send.call_args_list] == [(op, "n1") for op in outdated]


@pytest.mark.parametrize(
    ("scenario", "fewest", "most"),
    [
        ("election:lower-term", 2, 3),
        ("no-fault", 5, 5),
        ("restart", 5, 5),
        ("installed-snapshot", 5, 5),
        ("second-term", 5, 5),
    ],
)
def test_only_a_scenario_in_which_a_node_rebuilds_its_state_sends_long_sequences(scenario, fewest, most):
    source = source_of(plan_test(RunConfig(seed=1, faults=())).workload)
    session = MagicMock(is_brief=not SCENARIOS[scenario].is_varied)
    session.send.return_value = MagicMock(Answer, outcome="ok", result=None)
    Objects(session, source, source.new_keys(1), MagicMock()).fill()
    assert fewest <= session.send.call_count <= most
