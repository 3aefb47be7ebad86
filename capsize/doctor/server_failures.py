"""The server's own failures during a check. They explain what the doctor would otherwise blame on the client."""

import signal
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from capsize.cluster.node import Node
from capsize.doctor.check_result import CheckResult
from capsize.doctor.examined_cluster import ExaminedCluster
from capsize.errors import CapsizeError
from capsize.trace.logs.uncaught import begins_uncaught, uncaught_error

NO_CRASH = (None, 0, -signal.SIGKILL, 128 + signal.SIGKILL)
"""How a process ends that the doctor has killed, or removed from the cluster."""


def crash(cluster: ExaminedCluster, *, excused: Collection[int | None] = ()) -> str | None:
    """Return a sentence if a node's process has ended, unless with one of the `excused` codes."""
    for node in cluster.nodes:
        process = node.process()
        if process.pid not in (None, *cluster.stopped_pids) and not process.alive and process.code not in excused:
            output = cluster.crash_output(node)
            return f"the server crashed on {node.name} (code {process.code}){output and f': {output}'}"
    return None


def with_crash_first(cluster: ExaminedCluster, result: CheckResult) -> CheckResult:
    """Return a problem below the server's own last error, if a node has crashed."""
    with suppress(CapsizeError):  # the host may be gone, which is then the problem
        if result.verdict == "bad" and (problem := crash(cluster, excused=NO_CRASH)):
            return replace(result, message=problem, lines=(result.message, *result.lines))
    return result


def survived_panic(cluster: ExaminedCluster) -> str | None:
    """Return a sentence if a node has lately logged a panic or an uncaught exception."""
    errors = ((node.name, _last_uncaught(cluster, node)) for node in cluster.nodes)
    return next((f"the server on {name} logged: {error}" for name, error in errors if error), None)


def _last_uncaught(cluster: ExaminedCluster, node: Node) -> str | None:
    lines = ["", *cluster.recent_output(node).splitlines()]
    starts = (at for at in reversed(range(1, len(lines))) if begins_uncaught(lines[at]))
    return next(filter(None, (uncaught_error(lines[at - 1], lines[at:]) for at in starts)), None)
