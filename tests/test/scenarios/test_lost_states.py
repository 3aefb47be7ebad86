"""A scenario does not claim a state that the server has prevented, or repaired before it was asked."""

from unittest.mock import MagicMock

import pytest

from capsize.errors import Refused
from capsize.test.scenarios.builtin.restarts import restart_from_snapshot
from capsize.test.scenarios.control import ClusterControl
from capsize.test.scenarios.generated.meanwhile import emptying


def test_nothing_is_emptied_on_a_server_that_removes_nothing():
    stage = MagicMock(**{"changed.remove.return_value": 0})
    with pytest.raises(Refused, match="removes anything"):
        emptying(stage)


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_restart_from_a_snapshot_counts_only_if_no_other_snapshot_came_before_the_query(is_replaced):
    session = MagicMock()
    session.watch.return_value.took_snapshot.side_effect = [True, is_replaced]
    restart_from_snapshot(session)
    assert session.require.call_args.args[0] is not is_replaced
    calls = [name for name, _, _ in session.mock_calls]
    assert calls.index("caught_up") < calls.index("restart") < calls.index("require") < calls.index("reached")


@pytest.mark.parametrize("commits", [False, True])
def test_a_restart_names_its_snapshot_only_if_a_commit_has_needed_the_node(commits):
    session = MagicMock(**{"commit_with.return_value": commits, "status.return_value.base_index": 142})
    restart_from_snapshot(session)
    assert session.reached.call_args.kwargs["base_index"] == (142 if commits else None)
    calls = [name for name, _, _ in session.mock_calls]
    assert calls.index("commit_with") < calls.index("restart")


@pytest.mark.parametrize(("voters", "cut_off"), [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2)])
@pytest.mark.parametrize("can_cut", [False, True])
def test_a_commit_needs_a_node_only_in_a_bare_majority(voters, cut_off, can_cut):
    session = MagicMock(**{"append_entry.return_value": True, "can.return_value": can_cut})
    session.voters.return_value, session.others.return_value = [*range(voters)], [*range(2, voters)]
    assert ClusterControl.commit_with(session, "n1") is (can_cut or not cut_off)
    assert sum(len(call.args[0]) for call in session.cut.call_args_list) == cut_off * can_cut
