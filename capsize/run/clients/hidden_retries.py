"""Finds out whether a user's client sends a write again when it gets no answer.

The history has one write then, but the system may apply two. So a correct system can look broken.
"""

from __future__ import annotations

import contextlib

from capsize.cluster.client import BoundedClient
from capsize.cluster.cluster import READY_PROCESS, Cluster
from capsize.cluster.node import Node
from capsize.run.clients.interception import InterceptedNode

CLIENT_TIMEOUT_S = 1.0
"""How long the client waits for the answer that never comes."""
NOTE = (
    "the client sent a write again by itself when it got no answer: switch hidden retries off, because the second one "
    "is missing in the history"
)


def retries_writes(cluster: Cluster, leader: str | None = None) -> bool:
    """Return whether a client repeats a write whose answer is withheld. The write is not part of the history.

    Returns False if no node accepts a write, or if the client does not connect to the address from `node.reach`.
    """
    if cluster.probe_requests.change(1) is None:
        return False
    for node in sorted(cluster.client_nodes, key=lambda node: node.name != leader):  # each try may start a program
        with contextlib.suppress(Exception):  # this node does not accept writes: perhaps only the leader does
            return _repeats(cluster, node)
    return False


def _repeats(cluster: Cluster, node: Node) -> bool:
    """Return whether a client of `node` repeats a write. Raises anything if the node does not accept one."""
    between = InterceptedNode(node)
    client = BoundedClient(cluster.system.client(between.node, READY_PROCESS), CLIENT_TIMEOUT_S)
    writes = filter(None, map(cluster.probe_requests.change, (1, 2, 3)))  # a server may ignore a duplicate
    try:
        client.open()
        client.invoke(next(writes))
        between.arm("pass")
        client.invoke(next(writes))
        connects, succeeded = between.sent > 0, False
        between.arm("silent")
        with contextlib.suppress(Exception):  # the answer cannot come
            client.invoke(next(writes))
            succeeded = True
        return connects and between.has_retried(succeeded=succeeded)
    finally:
        client.close()
        between.close()
