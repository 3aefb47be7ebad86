"""Detects nodes of the local backend that talk to each other past its proxy, so that a cut does not separate them.

The evidence is a TCP connection between processes of two nodes that carries data during the cut. A server that opens a
connection for each message, or uses UDP, is not seen here; `test/monitors/proxy_check.py` notices the silence of the
proxy.
"""

import contextlib
from collections.abc import Callable, Collection, Mapping, Sequence

from capsize.cluster.agent.polling import wait_until
from capsize.cluster.agent.process_table import live_descendants, processes_since
from capsize.cluster.backends.local import LocalNode
from capsize.cluster.network.callers import open_files
from capsize.cluster.network.connections import TcpSocket, list_tcp_sockets
from capsize.cluster.node import Node

WATCH_S = 1.5
"""Longer than the time between two heartbeats. A connection that has been silent for so long is not watched."""


def find_bypassed_ports(
    nodes: Sequence[Node], cuts: Mapping[str, Collection[str]], is_direct: Callable[[str], bool], since_s: float = 0.0
) -> list[str]:
    """Return the ports over which data crosses `cuts` (receiver -> senders) now, except those declared as direct.

    Data of the last `since_s` seconds counts, too. Finds none on other backends, which cut every port, and on other
    systems than Linux.
    """
    local = [node for node in nodes if isinstance(node, LocalNode)]
    if not local:
        return []
    try:
        crossing = _crossing_sockets(local, cuts)
    except OSError:
        return []
    names = local[0].port_names()
    ports = {end: names.get(end.local.port) or names.get(end.remote.port) or "unnamed" for end in crossing}
    watched = [end for end in crossing if not is_direct(ports[end]) and end.silent_ms < 1000 * WATCH_S]
    bypassed = {ports[end] for end in watched if end.received_bytes and end.silent_ms < 1000 * since_s}

    def has_received() -> bool:
        received = {end.inode: end.received_bytes for end in list_tcp_sockets()}
        bypassed.update(ports[end] for end in watched if received.get(end.inode, 0) > end.received_bytes)
        return bool(bypassed)

    if watched:
        wait_until(has_received, WATCH_S, every_s=0.05)
    return sorted(bypassed)


def _crossing_sockets(nodes: Sequence[LocalNode], cuts: Mapping[str, Collection[str]]) -> list[TcpSocket]:
    """Return the sockets of nodes whose other end belongs to a node that they should not hear."""
    servers = {node.name: node.process().pid or -1 for node in nodes}
    sockets, processes = list_tcp_sockets(), processes_since(servers.values())
    owners: dict[str, str] = {}
    for name, server in servers.items():
        for pid in live_descendants({server}, processes):
            with contextlib.suppress(OSError):  # it has ended
                owners.update(dict.fromkeys(open_files(pid), name))
    owned = {end: owners[file] for end in sockets if (file := f"socket:[{end.inode}]") in owners}
    senders = {(end.remote, end.local): name for end, name in owned.items()}
    return [end for end, name in owned.items() if senders.get((end.local, end.remote), "") in cuts.get(name, ())]
