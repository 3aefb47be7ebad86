"""A scenario does not claim a state that the server has prevented, or repaired before it was asked."""

from unittest.mock import MagicMock

import pytest

from capsize.errors import Refused
from capsize.test.scenarios.builtin.restarts import restart_from_snapshot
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
