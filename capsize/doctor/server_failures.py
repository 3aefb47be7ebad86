"""The server's own failures during a check. They explain what the doctor would otherwise blame on the client."""

from __future__ import annotations

from capsize.cluster.node import Node
from capsize.doctor.examined_cluster import ExaminedCluster
from capsize.trace.logs.uncaught import begins_uncaught, uncaught_error


def crash(cluster: ExaminedCluster) -> str | None:
    """Return a sentence if a node's process has ended. Call it only while the doctor has stopped none."""
    for node in cluster.nodes:
        process = node.process()
        if process.pid is not None and not process.alive:
            output = cluster.crash_output(node)
            return f"the server crashed on {node.name} (code {process.code}){output and f': {output}'}"
    return None


def survived_panic(cluster: ExaminedCluster) -> str | None:
    """Return a sentence if a node has lately logged a panic or an uncaught exception."""
    errors = ((node.name, _last_uncaught(cluster, node)) for node in cluster.nodes)
    return next((f"the server on {name} logged: {error}" for name, error in errors if error), None)


def _last_uncaught(cluster: ExaminedCluster, node: Node) -> str | None:
    lines = ["", *cluster.recent_output(node).splitlines()]
    starts = (at for at in reversed(range(1, len(lines))) if begins_uncaught(lines[at]))
    return next(filter(None, (uncaught_error(lines[at - 1], lines[at:]) for at in starts)), None)
