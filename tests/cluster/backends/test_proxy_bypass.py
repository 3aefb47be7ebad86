"""A partition that real servers bypass does not count, and the verdict names the cause and the remedy."""

import os
import sys
from pathlib import Path

import gossiping_server
import pytest

from capsize.adapter import Command, System
from capsize.checker.cluster.health import Health
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.backends.local import LocalBackend
from capsize.cluster.cluster import Cluster
from capsize.history.clock import MonotonicClock
from capsize.history.columns import History
from capsize.history.verdict import Axis
from capsize.nemesis.active import ActiveFaults
from capsize.nemesis.cluster_admin import ClusterAdmin
from capsize.nemesis.executor import Nemesis
from capsize.nemesis.faults.composite.hand_over import hand_over
from capsize.nemesis.faults.partition import Partition
from capsize.nemesis.schedule import Schedule, Step
from capsize.test.monitors.proxy_check import bypass_warning
from capsize.waiter import Waiter

pytestmark = [pytest.mark.slow, pytest.mark.realtime, pytest.mark.skipif(sys.platform != "linux", reason="sock_diag")]


class Gossiping(System):
    name = "gossiping"

    def __init__(self, advertises_proxy=False, every_s=0.02, direct_ports=()):
        super().__init__()
        self.advertises_proxy, self.every_s, self.direct_ports = advertises_proxy, every_s, direct_ports

    def install(self, node):
        pass

    def client(self, node, process):
        raise NotImplementedError

    def command(self, node):
        advertised = node.reach("raft", frm=node) if self.advertises_proxy else node.listen("raft")
        peers = [peer.reach("raft", frm=node) for peer in self.nodes if peer is not node]
        words = [f"{host}:{port}" for host, port in (node.listen("raft"), advertised, *peers)]
        return Command((sys.executable, "-S", gossiping_server.__file__, *words[:2], str(self.every_s), *words[2:]))


def health_after(system, *faults, warnings=None):
    """Inject the faults, one after the other, into three connected servers; return the verdict on the run's health.

    The list `warnings` gets the result of the check before the load.
    """
    backend, clock, events = LocalBackend(f"bypass-{os.getpid()}", disk="plain"), MonotonicClock(), []

    def record(kind, value):
        events.append({"time_ns": clock.now_ns(), "process": "nemesis", "type": "info", "f": kind, "value": value})

    try:
        cluster = Cluster(system, backend, backend.create(3))
        cluster.start()
        logs = [Path(node.log_dir, "node.log") for node in cluster.nodes]
        assert wait_until(lambda: all(log.read_text().count("connected") == 2 for log in logs), 60)
        if warnings is not None:
            warnings.append(bypass_warning(cluster, Waiter()))
        schedule = Schedule(tuple(Step(0, 0, fault.word, 0, fault, queue="q") for fault in faults), 1)
        active = ActiveFaults(cluster.nodes, cluster.restart, ClusterAdmin(cluster))
        nemesis = Nemesis(schedule, active, record=record, leader=active.admin.leader, clock=clock)
        nemesis.start()
        assert wait_until(lambda: not nemesis.late, 60)
        nemesis.stop()
    finally:
        backend.destroy()
    return Health([fault.word for fault in faults]).check(History.from_events(events))


def test_cuts_do_not_land_if_servers_learn_the_real_addresses_of_their_peers():
    warnings = []
    verdict = health_after(Gossiping(), Partition("n1"), hand_over("n1"), warnings=warnings)
    assert "port: raft" in warnings[0]
    for kind in ("partition", "hand-over"):
        assert verdict.figures["faults"][kind]["landed"] == verdict.figures["faults"][kind]["failed"] == 0
        (reason,) = (reason for reason in verdict.axes[Axis.COVERAGE].because if reason.startswith(kind))
        assert all(fact in reason for fact in ("proxy", "raft", "{reach.PORT}", "--backend docker"))


@pytest.mark.parametrize(
    "settings",
    [
        pytest.param({"advertises_proxy": True}, id="the remedy"),
        pytest.param({"direct_ports": ("raft",)}, id="declared", marks=pytest.mark.long),
        pytest.param({"every_s": 300}, id="idle", marks=pytest.mark.long),
    ],
)
def test_a_partition_lands_if_no_undeclared_connection_carries_data_past_it(settings):
    assert health_after(Gossiping(**settings), Partition("n1")).figures["faults"]["partition"]["landed"] == 1
