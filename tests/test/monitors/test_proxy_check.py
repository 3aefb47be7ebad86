"""Servers that talk past the local proxy get their remedy before the load."""

import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from capsize.cluster.backends.local import LocalNode
from capsize.config import RunConfig
from capsize.errors import NotReady
from capsize.test.monitors import proxy_check
from capsize.test.monitors.proxy_check import bypass_warning
from capsize.test.output.record import TestRecord
from capsize.test.plan.planner import plan_test
from capsize.test.running import RunningTest

PEBBLE = Path(__file__).parents[3] / "examples" / "pebble"
BYPASSING = """
from pathlib import Path
from capsize.adapter import from_toml

class Direct(from_toml(Path(__file__).with_name("pebble.toml"))):
    def _peer_address(self, peer, port):
        return "{}:{}".format(*peer.listen(port))
"""


class Standing:
    """A ready cluster with its proxy and a waiter, in virtual time."""

    def __init__(self, *, passed=100, heartbeat=0, write=0, change="write", direct=(), count=3, is_ready=True):
        self.passed, self.heartbeat, self.write, self.is_ready = passed, heartbeat, write, is_ready
        self.time_s, self.writes = 0.0, 0
        self.nodes = [LocalNode(f"n{number}", None, "/node", "127.0.0.1", int, str) for number in range(count)]
        self.nodes[0].proxy = self
        self.system = SimpleNamespace(direct_ports=direct, capabilities=frozenset)
        self.probe_requests = SimpleNamespace(change=lambda number: change)

    def ping(self):
        return {"passed_bytes": {"n1-n2": self.passed, "controller-n1": int(1000 * self.time_s)}}

    def wait_ready(self, timeout_s, waiter):
        if not self.is_ready:
            raise NotReady("no leader")
        self.writes += 1
        self.passed += self.write

    def now_s(self):
        return self.time_s

    def sleep(self, seconds, reason):
        self.time_s += seconds
        self.passed += self.heartbeat
        return True


@pytest.fixture
def direct_connections(monkeypatch):
    ports = []
    monkeypatch.setattr(proxy_check, "find_bypassed_ports", lambda nodes, cuts, is_direct: ports)
    return ports


@pytest.mark.parametrize(
    ("cluster", "warns", "writes"),
    [
        pytest.param({"passed": 0}, True, 0, id="never through the proxy"),
        pytest.param({}, True, 1, id="only to join"),
        pytest.param({"heartbeat": 9}, False, 0, id="heartbeats"),
        pytest.param({"write": 9}, False, 1, id="silent while idle"),
        pytest.param({"change": None}, False, 0, id="no write to try"),
        pytest.param({"is_ready": False}, False, 0, id="the write fails"),
        pytest.param({"passed": 0, "direct": ("gossip",)}, False, 0, id="declared"),
        pytest.param({"passed": 0, "count": 1}, False, 0, id="one node"),
    ],
)
def test_a_proxy_that_is_silent_during_a_write_is_bypassed(direct_connections, cluster, warns, writes):
    standing = Standing(**cluster)
    assert (bypass_warning(standing, standing) is not None, standing.writes) == (warns, writes)


def test_a_direct_connection_is_named_although_other_data_passes_the_proxy(direct_connections):
    direct_connections.append("raft")
    standing = Standing(heartbeat=9)
    assert all(fact in bypass_warning(standing, standing) for fact in ("port: raft", "{reach.PORT}", "docker"))


@pytest.mark.slow
@pytest.mark.realtime
@pytest.mark.parametrize(
    ("system", "warnings"), [("direct_pebble:Direct", 1), pytest.param("pebble.toml", 0, marks=pytest.mark.long)]
)
def test_a_real_server_gets_the_remedy_before_the_load(tmp_path, monkeypatch, system, warnings):
    shutil.copytree(PEBBLE, tmp_path, dirs_exist_ok=True)
    (tmp_path / "direct_pebble.py").write_text(BYPASSING)
    monkeypatch.chdir(tmp_path)
    plan = plan_test(RunConfig(seed=1, system=system, nodes=3, faults=("partition",), backend="local", disk="plain"))
    session = RunningTest(plan, TestRecord(plan, tmp_path / "store"))
    session.open()
    session.warn_if_bypassed(proxy_check.connections_warning)  # as after a missed scenario; it says so only once
    session.close()
    assert sum("{reach.PORT}" in message for message in session.messages) == warnings
