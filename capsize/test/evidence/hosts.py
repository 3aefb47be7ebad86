"""The state of the nodes' hosts and processes."""

import contextlib

from capsize.checker.cluster.trouble import STARVED_CPUS
from capsize.cluster.cluster import Cluster
from capsize.cluster.node import Node
from capsize.errors import BackendError
from capsize.history.recorder import Recorder


def unreachable(cluster: Cluster) -> list[str]:
    """Return a sentence for each node that capsize cannot reach: its host, its agent or Docker is gone."""
    states = cluster.at_once(lambda node: node.process())
    reasons = {name: str(state) for name, state in states.items() if isinstance(state, Exception)}
    return [reason if reason.startswith(name) else f"{name}: {reason}" for name, reason in reasons.items()]


def detect_starvation(cluster: Cluster, recorder: Recorder) -> None:
    """Record a starved host: there, missing answers are not the system's fault."""
    if starved := find_starved(cluster):
        node, cpus = starved
        recorder.nemesis("starved", {"node": node, "cpus": cpus})


def find_starved(cluster: Cluster) -> tuple[str, float] | None:
    """Return the first node whose host has hardly any free CPU, and the share of a processor that it has."""
    looked: set[str] = set()
    for node in cluster.nodes:
        with contextlib.suppress(BackendError):  # `unreachable` reports lost nodes
            if node.boot in looked:  # nodes of one machine share its processors
                continue
            looked.add(node.boot)
            cpus = node.agent.limits.burn(1.0)
            if cpus < STARVED_CPUS:
                return node.name, round(cpus, 3)
    return None


def is_running(node: Node) -> bool:
    """Return whether the node's process is known to be alive."""
    try:
        return node.process().alive
    except BackendError:  # its host is lost
        return False
