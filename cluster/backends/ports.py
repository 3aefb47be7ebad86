"""Gives the nodes of the local backend ports that no other cluster has, and that no recent cluster has had."""

import contextlib
import itertools
import os
import secrets
import socket
from collections.abc import Iterator, Sequence
from functools import cache
from pathlib import Path

from capsize.cluster.agent.listeners import is_free
from capsize.cluster.backends.run_manifest import RunManifest, run_manifests
from capsize.cluster.fetch.builds import locked
from capsize.errors import BackendError

HOST = "127.0.0.1"
PORTS = range(20000, 32000)
"""Below the ports that Linux and macOS give to outgoing connections by default."""
FURTHER_PORTS = range(10000, 65536)
MIN_PORTS = 1000
EPHEMERAL = Path("/proc/sys/net/ipv4/ip_local_port_range")


@cache
def _turns(pid: int) -> Iterator[int]:
    """Count on from cluster to cluster of a process, so that a leftover client of one does not reach the next."""
    return itertools.count(secrets.randbelow(len(PORTS)))


def take_port(manifest: RunManifest) -> int:
    """Return a free port, and record it in `manifest`. Safe against other threads and processes."""
    ports = _usable_ports()
    with locked(manifest.folder):
        taken = {int(thing["number"]) for each in run_manifests() for thing in each.all("port")}
        for turn in itertools.islice(_turns(os.getpid()), len(ports)):
            number = ports[turn % len(ports)]
            if number not in taken and _is_free(number):
                manifest.record("port", number=number)
                return number
    raise BackendError(f"local: no free port between {ports[0]} and {ports[-1]} of {HOST}")


def _usable_ports() -> Sequence[int]:
    """Return ports outside the ephemeral range, if there are enough: a connection could take that of a killed node."""
    with contextlib.suppress(OSError):  # only Linux has the file
        first, last = map(int, EPHEMERAL.read_text().split())
        for ports in (PORTS, FURTHER_PORTS):
            below, above = range(ports.start, min(first, ports.stop)), range(max(last + 1, ports.start), ports.stop)
            if len(usable := max(below, above, key=len)) >= min(MIN_PORTS, len(ports)):
                return usable
    return PORTS


def _is_free(number: int) -> bool:
    """A server may listen on all addresses, and use the same number for UDP."""
    return is_free(number, HOST) and is_free(number) and is_free(number, kind=socket.SOCK_DGRAM)
