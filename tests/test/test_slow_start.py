"""A cluster that declares no start timeout gets a warning, and then more time."""

from unittest.mock import Mock

import pytest

from capsize.errors import NotReady
from capsize.test.running import RunningTest


def session_of(start_timeout_s, *waits):
    session = RunningTest(Mock(config=Mock(condition_names=())), Mock())
    session.plan.system.start_timeout_s, session.plan.config.recovery_timeout_s = start_timeout_s, 30.0
    session.cluster = Mock(wait_ready=Mock(side_effect=waits))
    return session


def test_a_slow_start_is_awaited_after_a_warning_with_the_reason():
    session = session_of(0.0, NotReady("no leader"), 30.0)
    session._wait_ready()
    assert session.cluster.wait_ready.call_count == 2
    assert "no leader" in session.messages[0]


def test_a_cluster_that_never_starts_keeps_the_first_reason():
    with pytest.raises(NotReady, match=r"no leader; nor 90 s later"):
        session_of(0.0, NotReady("no leader"), NotReady("still none"))._wait_ready()


def test_a_declared_start_timeout_is_not_lengthened():
    with pytest.raises(NotReady, match=r"^no leader$"):
        session_of(40.0, NotReady("no leader"), 30.0)._wait_ready()
