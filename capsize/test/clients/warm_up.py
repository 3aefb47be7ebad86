"""Starts reusable client programs before they are needed: for a load, before the test's clock starts.

Ten JVMs that start together can occupy a small machine for longer than the cluster may go without a write.
"""

import contextlib
import logging
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import islice

from capsize.cluster.client import BoundedClient, Client, in_background
from capsize.cluster.cluster import READY_PROCESS, Cluster
from capsize.cluster.protocols.json_lines import NotKnown
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation
from capsize.machine import usable_cores
from capsize.test.clients.load import client_settings
from capsize.test.plan.planner import TestPlan
from capsize.test.plan.scenarios import quiet_start_s
from capsize.workloads.framework.objects import has_objects

log = logging.getLogger(__name__)


def needs_load(plan: TestPlan) -> bool:
    """Return whether the random load has more to do than the first write: scenarios send their own requests."""
    is_scripted = plan.has_only_scenarios and has_objects(plan.workload)
    return not is_scripted or quiet_start_s(plan.config) > 0


def warm_up_programs(plan: TestPlan, cluster: Cluster) -> None:
    """Start a program for each client of the load."""
    nodes = [node.name for node in cluster.client_nodes]
    settings = client_settings(plan.workload, nodes, plan.config.timeout_s, plan.system.election_s)
    if not needs_load(plan):  # a scenario starts further programs when it needs them
        settings = [(node, plan.scenario_timeout_s) for node in nodes]
    start_programs(cluster, settings)


def start_programs(cluster: Cluster, settings: Iterable[tuple[str, float]]) -> None:
    """Leave a running program in the system's pool for each node and timeout, if its programs can be reused."""
    try:
        with contextlib.ExitStack() as in_use:  # until all run, or the next client would take the same program
            _start(_pooled_clients(cluster, settings, in_use), cluster)
    except Exception:  # a client may raise anything; its first request tries again, and records the error
        log.debug("not all client programs could be started early", exc_info=True)


def _pooled_clients(
    cluster: Cluster, settings: Iterable[tuple[str, float]], in_use: contextlib.ExitStack
) -> Iterator[Client]:
    for node, timeout_s in settings:
        client = cluster.system.client(cluster.node(node), READY_PROCESS)
        if not client.reuses_program:
            BoundedClient(client, timeout_s).close()  # its constructor may have connected
            return
        client.timeout_s = timeout_s
        in_use.callback(client.close)
        yield client


def _start(clients: Iterator[Client], cluster: Cluster) -> None:
    while batch := list(islice(clients, usable_cores())):
        query = cluster.probe_requests.query()
        for task in [in_background("warm-up", partial(_warm_up, client, query)) for client in batch]:
            task.result()


def _warm_up(client: Client, query: Invocation | None) -> None:
    """Open the client, and send the query: many libraries load their code and connect only for the first request."""
    with contextlib.suppress(DefiniteError):  # the program runs, but this node refuses it
        client.open()
        if query is not None:
            client.timeout_s += client.start_s
            with contextlib.suppress(NotKnown):
                client.invoke(query)
