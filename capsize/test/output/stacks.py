"""Collects the servers' stacks when a stall is proved, into `stacks/NODE.txt`, and the members that they name."""

import contextlib
import logging
from typing import Any

from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.errors import StoreError, in_words
from capsize.history import store
from capsize.nemesis.active import ActiveFaults
from capsize.test.evidence.hosts import is_running
from capsize.test.evidence.members import ask_members
from capsize.test.output.record import TestRecord

logger = logging.getLogger(__name__)

NO_FAULT = -1


def collect_under_faults(cluster: Cluster, record: TestRecord, active: ActiveFaults) -> list[str]:
    """Collect what needs no server to exit, while the faults of the stall still hold.

    Returns the nodes that the user's command has ended all the same. Their end is not recorded as a crash.
    """
    at_risk = [node for node in cluster.nodes if _command_of(node) and is_running(node)]
    for node in at_risk:
        active.expect(NO_FAULT, node.name)
    _collect(cluster, record, at_end=False)
    ended: list[str] = []
    for node in at_risk:
        if is_running(node):
            active.unexpect(NO_FAULT, node.name)
        else:
            ended.append(node.name)
    return ended


def collect_at_end(cluster: Cluster, record: TestRecord) -> None:
    """Collect the stacks that are still missing. This ends Go servers, so the history must be complete."""
    _collect(cluster, record, at_end=True)


def _command_of(node: Node) -> list[str]:
    return list(node.started_with.stacks) if node.started_with else []


def _collect(cluster: Cluster, record: TestRecord, *, at_end: bool) -> None:
    stacks: dict[str, dict[str, Any]] = dict(record.metadata.get(store.STACKS, {}))
    members = record.metadata[store.MEMBERS] if store.MEMBERS in record.metadata else ask_members(cluster)

    def collect(node: Node) -> None:
        process, path = node.process(), store.stacks_path(record.folder, node.name)
        if path.exists() or not process.alive or process.stopped:
            return
        if text := node.agent.stacks.read(_command_of(node), may_end=at_end):
            path.parent.mkdir(exist_ok=True)
            store.write_text(path, text)
            stacks[node.name] = {"at_end": at_end}

    for name, error in cluster.at_once(collect).items():
        if error is not None:
            logger.warning("no stacks of %s: %s", name, error)
            stacks[name] = {"error": in_words(error)}
    with contextlib.suppress(StoreError):  # the faults must still be healed
        record.update(**{store.STACKS: stacks, store.MEMBERS: members})
