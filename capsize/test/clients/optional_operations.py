"""Finds out which optional operations the clients of a running cluster have.

Adapters need not list what they lack, and many have only `read`, `write` and `cas`. So capsize tries.
"""

import itertools
import logging

from capsize.cluster.cluster import READY_KEY, READY_PROCESS, Cluster
from capsize.errors import in_words
from capsize.history.operation import Invocation
from capsize.test.clients.worker import Worker, clients_of

log = logging.getLogger(__name__)

TIMEOUT_S = 2.0


def can_delete(cluster: Cluster) -> bool:
    """Return whether a `delete` removes a key. It uses the key that showed the cluster to be ready."""
    if not cluster.system.lacks.isdisjoint({"read", "write", "delete"}):
        return False
    leader, _ = cluster.leader()
    leads_key = leader in cluster.client_nodes and not cluster.groups.are_named
    processes = itertools.count(READY_PROCESS + 1)
    timeout_s = max(TIMEOUT_S, cluster.program_timeout_s)
    for node in [leader] if leader is not None and leads_key else cluster.client_nodes:
        with Worker.bounded(node.name, clients_of(cluster), timeout_s, processes) as worker:
            try:
                worker.send(Invocation("write", READY_KEY, 1)).reply_or_raise()
                worker.send(Invocation("delete", READY_KEY)).reply_or_raise()
                return worker.send(Invocation("read", READY_KEY)).reply_or_raise().result is None
            except Exception as error:  # a client may raise anything at an operation that it does not know
                log.info("no delete through %s: %s", node.name, in_words(error))
    return False
