"""A cluster that declares no start timeout gets a warning, and then more time."""

from unittest.mock import Mock

import pytest

from capsize.errors import AdapterError, NotReady, Starved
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


@pytest.mark.parametrize(
    ("error", "cpus", "raised"),
    [
        (NotReady("no leader"), 0.02, Starved),
        (NotReady("no leader"), 0.5, NotReady),
        (AdapterError("every node's process has ended"), 0.02, AdapterError),
    ],
)
def test_only_a_late_start_on_a_starved_machine_is_put_down_to_the_machine(error, cpus, raised, monkeypatch):
    monkeypatch.setattr("capsize.test.running.collect_logs_for_error", lambda *_: "")
    for name in ("ProbeRequests", "ClientProcesses"):
        monkeypatch.setattr(f"capsize.test.running.{name}", Mock())
    session = session_of(40.0, error)
    session.cluster.nodes = [Mock(**{"agent.limits.burn.return_value": cpus})]
    with pytest.raises(AdapterError, match=str(error)) as caught:
        session._start_cluster()
    assert type(caught.value) is raised
    assert ("0.02 of a processor" in str(caught.value)) == (raised is Starved)
