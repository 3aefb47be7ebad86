"""Lists the TCP sockets of this machine with their traffic, by sock_diag(7). Linux only."""

import socket
import struct
import sys
from collections.abc import Iterator
from typing import NamedTuple

from capsize.cluster.network.callers import NETLINK_SOCK_DIAG, REQUEST, SOCK_DIAG_BY_FAMILY
from capsize.cluster.network.shaper import attributes_in

DUMP, INET_DIAG_INFO = 0x300, 2
ESTABLISHED, LISTEN = 1, 10
HEADER_BYTES, MESSAGE_BYTES = 16, 72
"""The sizes of `nlmsghdr` and `inet_diag_msg`."""
LAST_DATA_RECV, BYTES_RECEIVED = 52, 128
"""Offsets in `tcp_info`."""
MAPPED_IPV4 = bytes(10) + b"\xff\xff"


class End(NamedTuple):
    """An address in the form of IPv6, and a port."""

    host: bytes
    port: int


class TcpSocket(NamedTuple):
    """One end of a connection."""

    inode: int
    local: End
    remote: End
    received_bytes: int
    silent_ms: int
    """Since it last received data."""


def list_tcp_sockets(state: int = ESTABLISHED) -> list[TcpSocket]:
    """Return all sockets in this state. Raises OSError where the kernel does not list them."""
    messages = (message for family in (socket.AF_INET, socket.AF_INET6) for message in _dump(family, state))
    return [parsed for message in messages if (parsed := _parse(message)) is not None]


def _dump(family: int, state: int) -> Iterator[bytes]:
    if sys.platform != "linux":
        raise OSError("sock_diag needs Linux")
    query = struct.pack("=BBBxI48x", family, socket.IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 1 << state)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_SOCK_DIAG) as kernel:
        kernel.send(struct.pack("=IHHII", HEADER_BYTES + len(query), SOCK_DIAG_BY_FAMILY, REQUEST | DUMP, 0, 0) + query)
        while answer := kernel.recv(1 << 16):
            offset = 0
            while offset < len(answer):
                length, kind = struct.unpack_from("=IH", answer, offset)
                if kind != SOCK_DIAG_BY_FAMILY:  # the end of the list, or an error
                    return
                yield answer[offset + HEADER_BYTES : offset + length]
                offset += (length + 3) & ~3


def _parse(message: bytes) -> TcpSocket | None:
    """Return the socket that a message describes; None if the kernel gives no figures of its traffic."""
    family, local_port, remote_port, local, remote = struct.unpack_from("!B3xHH16s16s", message)
    if family == socket.AF_INET:
        local, remote = MAPPED_IPV4 + local[:4], MAPPED_IPV4 + remote[:4]
    (inode,) = struct.unpack_from("=I", message, MESSAGE_BYTES - 4)
    info = attributes_in(message[MESSAGE_BYTES:]).get(INET_DIAG_INFO, b"")
    if len(info) < BYTES_RECEIVED + 8:
        return None
    (silent_ms,) = struct.unpack_from("=I", info, LAST_DATA_RECV)
    (received_bytes,) = struct.unpack_from("=Q", info, BYTES_RECEIVED)
    return TcpSocket(inode, End(local, local_port), End(remote, remote_port), received_bytes, silent_ms)
