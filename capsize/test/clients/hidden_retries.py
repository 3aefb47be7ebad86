"""Finds out whether a user's client sends a write again when it gets no answer.

The history has one write then, but the system may apply two. So a correct system can look broken.
"""

import contextlib
import itertools
from functools import partial

from capsize.cluster.cluster import READY_PROCESS, Cluster
from capsize.cluster.node import Node
from capsize.test.clients.interception import InterceptedNode
from capsize.test.clients.sender import Sender
from capsize.test.clients.worker import Worker

CLIENT_TIMEOUT_S = 1.0
"""How long the client waits for the answer that never comes."""
NOTE = (
    "the client sent a write again by itself when it got no answer: switch hidden retries off, because the second one "
    "is missing in the history"
)


def retries_writes(sender: Sender, cluster: Cluster, leader: str | None = None) -> bool:
    """Return whether a client repeats a write whose answer is withheld. The write is not part of the history.

    Returns False if no node accepts a write, or if the client does not connect to the address from `node.reach`.
    """
    if cluster.probe_requests.change(1) is None:
        return False
    for node in sorted(cluster.client_nodes, key=lambda node: node.name != leader):  # each try may start a program
        with contextlib.suppress(Exception):  # this node does not accept writes: perhaps only the leader does
            return _repeats(sender, cluster, node)
    return False


def _repeats(sender: Sender, cluster: Cluster, node: Node) -> bool:
    """Return whether a client of `node` repeats a write. Raises anything if the node does not accept one."""
    between = InterceptedNode(node)
    worker = Worker.bounded(
        node.name,
        lambda _, process: cluster.system.client(between.node, process),
        CLIENT_TIMEOUT_S,
        itertools.count(READY_PROCESS),
    )
    writes = filter(None, map(cluster.probe_requests.change, (1, 2, 3)))  # a server may ignore a duplicate
    send = partial(sender.send_with, worker, record=False)
    try:
        send(next(writes)).reply_or_raise()
        between.arm("pass")
        send(next(writes)).reply_or_raise()
        connects = between.sent > 0
        between.arm("silent")
        succeeded = send(next(writes), is_last=True).outcome == "ok"
        return connects and between.has_retried(succeeded=succeeded)
    finally:
        worker.close()
        between.close()
