"""Finds the workloads that cannot work with a user's system, before tests are spent on them.

Adapters need not list what they lack. So one cluster without faults gets a few requests of each workload.
"""

import itertools
import logging
import os
import secrets
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from capsize.cluster.cluster import Cluster
from capsize.cluster.loading.find import make
from capsize.cluster.node import Node
from capsize.cluster.probe_requests import ProbeRequests
from capsize.config import RunConfig
from capsize.errors import CapsizeError
from capsize.history.operation import Invocation
from capsize.test.clients.worker import Worker, clients_of
from capsize.test.evidence.removal import remove_cluster
from capsize.test.interrupts import EndedEarly, Interrupted, interruptible
from capsize.test.plan.missing_hooks import is_users_own
from capsize.test.plan.planner import ClusterFactory, create_cluster, plan_test
from capsize.test.running import READY_S
from capsize.text.formatting import visible
from capsize.text.progress_lines import left_out_line
from capsize.workloads import Workload
from capsize.workloads.framework import loading

logger = logging.getLogger(__name__)

REQUESTS = 100
MIN_FAILURES = 6
"""An operation does not work if it failed this often, and never succeeded."""
TIMEOUT_S = 2.0
WORKLOAD_S = 5.0
"""After this time a workload counts as working; its runs will show more."""
KEYS_APART = 100
"""Workloads store different kinds of values, so each gets its own keys."""
MAX_ERROR = 120
"""Characters of an error that are shown. A server may quote the whole request."""
WORKLOAD_REMEDY = "fix the client, or name the operation in the adapter's `lacks`"
NEEDS_CREATE = (
    "built on `cas`, which did not create a key here; let a `cas` that expects null write a missing key, with any "
    "JSON value, or list the others in the adapter's `workloads`"
)


def find_unusable(
    config: RunConfig, workloads: Sequence[str], open_backend: ClusterFactory = create_cluster
) -> dict[str, str]:
    """Return those workloads, other than that of `config`, that do not work, each with the reason and the remedy.

    If the cluster fails, nothing more is left out: the runs must show that bug. Raises EndedEarly after a signal.
    """
    others = [name for name in workloads if name != config.workload]
    unusable: dict[str, str] = {}
    if not others or not is_users_own(config.system):  # the tests of built-in adapters try their workloads
        return unusable
    try:
        with interruptible() as interruption:
            plan = plan_test(replace(config, faults=(), then={}))
            plan = replace(plan, system=make(config.system, config.options))  # with clients for no workload yet
            cluster = open_backend(plan, f"workloads-{os.getpid()}-{secrets.token_hex(4)}").cluster
            try:
                unusable.update(_try_all(cluster, config, others))
            finally:
                with interruption.postponed():
                    remove_cluster(cluster)
    except Interrupted as interrupted:
        raise EndedEarly(f"interrupted by {interrupted.by} before the first run") from None
    except CapsizeError as error:
        logger.info("the check of workloads ended early: %s", error)
    return unusable


def describe(unusable: Mapping[str, str]) -> list[str]:
    """Return one line of progress for each reason."""
    return [
        left_out_line(f"{', '.join(name for name in unusable if unusable[name] == reason)}: {reason}")
        for reason in dict.fromkeys(unusable.values())
    ]


def _try_all(cluster: Cluster, config: RunConfig, names: Sequence[str]) -> Iterator[tuple[str, str]]:
    system, plain_client = cluster.system, cluster.system.client

    def fit(name: str) -> Workload:
        system.client = plain_client  # type: ignore[method-assign]
        workload = loading.make(name, config.seed, 1)
        workload.fit(system)
        return workload

    cluster.probe_requests = ProbeRequests(system, fit(config.workload))
    cluster.prepare(frozenset())
    cluster.start()
    cluster.wait_ready(max(READY_S, config.recovery_timeout_s))
    processes = itertools.count(1)
    for number, name in enumerate(names, start=1):
        leader, _ = cluster.leader()
        workload = fit(name)
        requests = list(itertools.islice(workload.requests(0), REQUESTS))
        moved = [replace(op, key=op.key + number * KEYS_APART) for op in requests if isinstance(op.key, int)]
        if len(moved) < len(requests):  # its keys are inside its transactions
            continue
        nodes = [node for node in cluster.client_nodes if node is leader] or cluster.client_nodes
        failure = _find_failure(cluster, nodes, moved, processes)
        if failure is None:
            continue
        # A workload that crashes or stalls the cluster has found a bug, and must stay.
        if not all(node.process().alive for node in cluster.nodes):
            return
        fit(config.workload)
        cluster.wait_ready(READY_S)
        is_on_map = workload.built_on_map and not system.has_own_client(name)
        yield name, NEEDS_CREATE if is_on_map else f"{failure}; {WORKLOAD_REMEDY}"


def _find_failure(
    cluster: Cluster, nodes: Sequence[Node], requests: Sequence[Invocation], processes: Iterator[int]
) -> str | None:
    """Return a sentence on an operation that failed through all `nodes`; None if there is none, or time ran out."""
    open_kinds = {op.f for op in requests}
    errors: dict[str, str] = {}
    deadline_s = time.monotonic() + WORKLOAD_S * len(nodes)
    for node in nodes:
        failures = Counter[str]()
        with Worker.bounded(node.name, clients_of(cluster), TIMEOUT_S, processes) as worker:
            for op in requests:
                if not open_kinds or time.monotonic() > deadline_s:
                    return None
                if all(failures[f] >= MIN_FAILURES for f in open_kinds):
                    break
                sent = worker.send(op)
                if sent.outcome == "ok":
                    open_kinds.discard(op.f)
                    continue
                if sent.is_not_leader:
                    break
                failures[op.f] += 1
                if failures[op.f] == MIN_FAILURES:
                    errors[op.f] = visible(str(sent.error), MAX_ERROR)
                worker.close()  # a server may drop the connection at an operation that it does not know
    return next((f"no {f} operation succeeded ({errors[f]})" for f in sorted(open_kinds) if f in errors), None)
