"""Several tests split the crash points of a scenario."""

from unittest.mock import MagicMock

import pytest

from capsize.errors import Refused
from capsize.test.scenarios.builtin.crashes import crash_in_own_snapshot
from capsize.test.scenarios.session import Session

OPERATIONS = ["create a.tmp", "write a.tmp", "sync a.tmp", "rename a.tmp", "delete b"]


def session_with(share):
    session = MagicMock(share=share, left_behind=[], **{"waiter.now_s.return_value": 0.0})
    session.each_point = lambda operations: Session.each_point(session, operations)
    return session


def test_the_shares_together_have_each_point_once():
    first, second = (list(session_with((index, 2)).each_point(OPERATIONS)) for index in range(2))
    assert len(first) == len(second) == 2
    assert sorted(first + second) == sorted(session_with((0, 1)).each_point(OPERATIONS))


def test_a_share_without_points_is_skipped():
    session = session_with((1, 2))
    session.watch().without_timers.return_value = ["write state"]
    with pytest.raises(Refused, match="other tests have all"):
        crash_in_own_snapshot(session)
    session.arm.assert_not_called()
    assert all(call.args[0] for call in session.require.call_args_list)
