"""Finds out whether the servers talk past the proxy of the local backend, which cuts their links."""

from capsize.checker.cluster.probe_text import BYPASSED, PROXY_REMEDY, in_a_sentence
from capsize.cluster.backends.local import LocalNode
from capsize.cluster.backends.proxy_bypass import WATCH_S, find_bypassed_ports
from capsize.cluster.cluster import Cluster
from capsize.cluster.network.callers import CONTROLLER
from capsize.errors import NotReady
from capsize.waiter import Waiter

POLL_S = 0.02
WRITE_S = 5.0


def bypass_warning(cluster: Cluster, waiter: Waiter) -> str | None:
    """Return a sentence with the remedy if the nodes of a ready cluster do not reach each other through the proxy."""
    nodes, system = cluster.nodes, cluster.system
    if len(nodes) < 2 or not isinstance(nodes[0], LocalNode):
        return None
    if warning := connections_warning(cluster, waiter):
        return warning
    has_other_way = system.direct_ports or "shape_messages" in system.capabilities()
    if not has_other_way and _writes_without_proxy(cluster, nodes[0], waiter):
        return f"a write succeeded, but no node sent data through the local proxy; {PROXY_REMEDY}"
    return None


def connections_warning(cluster: Cluster, _waiter: Waiter) -> str | None:
    """Return that sentence if data flows over a direct connection now. This sends nothing, so it may run at any time.

    If only the first leader advertises its own address, the others use it only once they lead.
    """
    names = {node.name for node in cluster.nodes}
    others = {name: names - {name} for name in names}
    ports = find_bypassed_ports(cluster.nodes, others, lambda port: port in cluster.system.direct_ports)
    return in_a_sentence({BYPASSED: ports}) if ports else None


def _writes_without_proxy(cluster: Cluster, node: LocalNode, waiter: Waiter) -> bool:
    """Return whether the proxy stays silent during a write. That also shows UDP, and a connection for each message."""
    if cluster.probe_requests.change(1) is None:  # a leader may answer a query alone
        return False
    before = _passed_bytes(node)
    if before == 0:  # the cluster has taken a write to become ready
        return True

    def stays_silent() -> bool:
        deadline_s = waiter.now_s() + WATCH_S
        while _passed_bytes(node) == before and waiter.sleep(POLL_S, "data between the nodes"):
            if waiter.now_s() > deadline_s:
                return True
        return False

    if not stays_silent():  # usually the next heartbeat settles it
        return False
    try:
        cluster.wait_ready(WRITE_S, waiter=waiter)
    except NotReady:
        return False
    return stays_silent()


def _passed_bytes(node: LocalNode) -> int:
    """Return how much the nodes have sent to each other through the proxy."""
    flows: dict[str, int] = node.proxy.ping()["passed_bytes"]
    return sum(size for flow, size in flows.items() if not flow.startswith(f"{CONTROLLER}-"))
