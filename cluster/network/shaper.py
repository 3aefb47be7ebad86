"""Delays, loses, duplicates, corrupts or slows down packets from chosen senders.

It works without netem in the kernel: iptables passes the packets to a queue in user space (NFQUEUE), and this process,
a child of the agent, decides when each may continue. When it ends, the kernel passes all packets (`--queue-bypass`).

A packet can leave the queue only once. So a duplicate is sent to this host through a raw socket and the loopback
device, whose packets do not go through the queue.

The agent sends its requests on stdin.
The numbers of the netlink protocol are from linux/netfilter/nfnetlink_queue.h.
"""

from __future__ import annotations

import contextlib
import heapq
import os
import random
import select
import socket
import struct
import time
from typing import Any

from capsize.cluster.agent.launch import set_name
from capsize.cluster.agent.protocol import execute, from_line, request, to_line

QUEUE = 7199
"""The number of our packet queue."""

NETLINK_NETFILTER = 12
NFNL_SUBSYS_QUEUE = 3 << 8
MSG_PACKET, MSG_VERDICT, MSG_CONFIG = 0, 1, 2
CFG_CMD, CFG_PARAMS, CFG_QUEUE_MAXLEN, CFG_MASK, CFG_FLAGS = 1, 2, 3, 4, 5
BIND, COPY_PACKET, FAIL_OPEN = 1, 2, 1
PACKET_HDR, VERDICT_HDR, PAYLOAD = 1, 2, 10
DROP, ACCEPT = 0, 1
NLM_F_REQUEST, NLM_F_ACK, NLMSG_ERROR = 1, 4, 2
SOL_NETLINK, NETLINK_NO_ENOBUFS = 270, 5

LINE_S = 1.0
"""A packet is dropped if it would wait longer than this for a slow link, as in a router."""


class LossyLink:
    """Decides for each packet of a sender whether and when it arrives, and whether it is damaged.

    Jitter alone never changes the order. A packet that is chosen for `reorder` skips the delay and overtakes others.
    """

    def __init__(
        self,
        *,
        delay_ms: float = 0.0,
        jitter_ms: float = 0.0,
        loss: float = 0.0,
        reorder: float = 0.0,
        corrupt: float = 0.0,
        duplicate: float = 0.0,
        rate_kbit: float | None = None,
        seed: int = 0,
    ) -> None:
        self.delay_s = delay_ms / 1000
        self.jitter_s = jitter_ms / 1000
        self.loss = loss
        self.reorder = reorder
        self.corrupt = corrupt
        self.duplicate = duplicate
        self.rate = rate_kbit * 125.0 if rate_kbit else None
        self.rng = random.Random(seed)
        self.last_due = 0.0
        self.line_free = 0.0

    def lost(self) -> bool:
        return self.rng.random() < self.loss

    def corrupted(self) -> bool:
        return self.rng.random() < self.corrupt

    def doubled(self) -> bool:
        return self.rng.random() < self.duplicate

    def overflows(self, now: float) -> bool:
        """Return whether the link's queue is full, so that the next packet is dropped."""
        return self.rate is not None and self.line_free - now > LINE_S

    def due(self, now: float, size: int) -> float:
        """Return the arrival time of a packet of `size` bytes that was sent at `now`."""
        if self.rate is not None:
            self.line_free = max(self.line_free, now) + size / self.rate
            now = self.line_free
        if self.rng.random() < self.reorder:
            return now
        due = now + max(0.0, self.delay_s + self.rng.uniform(-self.jitter_s, self.jitter_s))
        self.last_due = max(self.last_due, due)
        return self.last_due


def attributes_in(body: bytes) -> dict[int, bytes]:
    """Return the netlink attributes in the body of a message, by their types."""
    attributes: dict[int, bytes] = {}
    at = 0
    while at + 4 <= len(body):
        size, kind = struct.unpack_from("=HH", body, at)
        attributes[kind & 0x7FFF] = body[at + 4 : at + size]
        at += max(4, (size + 3) & ~3)
    return attributes


def attribute(kind: int, data: bytes) -> bytes:
    padding = b"\0" * (-len(data) % 4)
    return struct.pack("=HH", 4 + len(data), kind) + data + padding


class PacketQueue:
    """The connection to the kernel's packet queue."""

    def __init__(self) -> None:
        self.netlink = socket.socket(16, socket.SOCK_RAW, NETLINK_NETFILTER)  # 16: AF_NETLINK, Linux only
        self.netlink.bind((0, 0))
        self.netlink.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8 << 20)
        self.netlink.setsockopt(SOL_NETLINK, NETLINK_NO_ENOBUFS, 1)
        self.configure(attribute(CFG_CMD, struct.pack(">BBH", BIND, 0, 0)))
        self.configure(attribute(CFG_PARAMS, struct.pack(">IB", 0xFFFF, COPY_PACKET)))
        self.configure(attribute(CFG_QUEUE_MAXLEN, struct.pack(">I", 65536)))
        fail_open = struct.pack(">I", FAIL_OPEN)
        self.configure(attribute(CFG_MASK, fail_open) + attribute(CFG_FLAGS, fail_open))
        self.netlink.setblocking(False)

    def send(self, message: int, body: bytes, flags: int = 0) -> None:
        body = struct.pack(">BBH", socket.AF_INET, 0, QUEUE) + body
        header = struct.pack("=IHHII", 16 + len(body), NFNL_SUBSYS_QUEUE | message, NLM_F_REQUEST | flags, 0, 0)
        self.netlink.send(header + body)

    def configure(self, body: bytes) -> None:
        """Change a setting; raises OSError if the kernel rejects it."""
        self.send(MSG_CONFIG, body, NLM_F_ACK)
        answer = self.netlink.recv(65536)
        if struct.unpack_from("=H", answer, 4)[0] == NLMSG_ERROR:
            number = -struct.unpack_from("=i", answer, 16)[0]
            if number:
                raise OSError(number, f"the kernel rejected the packet queue: {os.strerror(number)}")

    def packets(self) -> list[tuple[int, bytes]]:
        """Return the new packets as (id, packet)."""
        packets: list[tuple[int, bytes]] = []
        while True:
            try:
                data = self.netlink.recv(1 << 17)
            except BlockingIOError:
                return packets
            at = 0
            while at + 16 <= len(data):
                size, kind = struct.unpack_from("=IH", data, at)
                if kind == NFNL_SUBSYS_QUEUE | MSG_PACKET:
                    parts = attributes_in(data[at + 20 : at + size])
                    packets.append((int.from_bytes(parts[PACKET_HDR][:4], "big"), parts.get(PAYLOAD, b"")))
                at += max(16, (size + 3) & ~3)

    def set_verdict(self, number: int, verdict: int, packet: bytes | None = None) -> None:
        """Accept or drop a packet; `packet` replaces its bytes."""
        body = attribute(VERDICT_HDR, struct.pack(">II", verdict, number))
        if packet is not None:
            body += attribute(PAYLOAD, packet)
        self.send(MSG_VERDICT, body)


def flipped(packet: bytes, rng: random.Random) -> bytes:
    """Return the packet with one inverted bit after its IP header."""
    header = (packet[0] & 15) * 4
    if len(packet) <= header:
        return packet
    at = rng.randrange(header, len(packet))
    return packet[:at] + bytes([packet[at] ^ (1 << rng.randrange(8))]) + packet[at + 1 :]


class Shaper:
    """Holds packets until their arrival time."""

    def __init__(self) -> None:
        self.queue = PacketQueue()
        self.shapes: dict[bytes, LossyLink] = {}
        self.waiting: list[tuple[float, int, int, bytes | None, bytes | None]] = []
        """(arrival time, order, number in the queue, changed bytes, bytes of a duplicate)."""
        self.count = 0
        self.again = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)

    @request()
    def set(self, shapes: dict[str, dict[str, Any]], seed: int) -> None:
        """Replace all shapes, by the address of the sender; waiting packets keep their arrival time."""
        self.shapes = {
            socket.inet_aton(address): LossyLink(seed=seed + index, **given)
            for index, (address, given) in enumerate(sorted(shapes.items()))
        }

    def take(self, number: int, packet: bytes, now: float) -> None:
        shape = self.shapes.get(packet[12:16])
        if shape is None:
            self.queue.set_verdict(number, ACCEPT)
        elif shape.lost() or shape.overflows(now):
            self.queue.set_verdict(number, DROP)
        else:
            changed = flipped(packet, shape.rng) if shape.corrupted() else None
            copy = packet if shape.doubled() else None
            self.count += 1
            heapq.heappush(self.waiting, (shape.due(now, len(packet)), self.count, number, changed, copy))

    def release(self, number: int, changed: bytes | None, copy: bytes | None) -> None:
        self.queue.set_verdict(number, ACCEPT, changed)
        if copy is not None:
            with contextlib.suppress(OSError):  # a duplicate may get lost
                self.again.sendto(copy, (socket.inet_ntoa(copy[16:20]), 0))

    def serve(self) -> None:
        requests = b""
        netlink = self.queue.netlink.fileno()
        while True:
            wait = max(0.0, self.waiting[0][0] - time.monotonic()) if self.waiting else None
            ready, _, _ = select.select([netlink, 0], [], [], wait)
            now = time.monotonic()
            while self.waiting and self.waiting[0][0] <= now:
                self.release(*heapq.heappop(self.waiting)[2:])
            if netlink in ready:
                packets = self.queue.packets()
                now = time.monotonic()  # again: packets that waited for this process still get their full delay
                for number, packet in packets:
                    self.take(number, packet, now)
            if 0 in ready:
                data = os.read(0, 65536)
                if not data:
                    return
                *lines, requests = (requests + data).split(b"\n")
                for line in lines:
                    os.write(1, execute(self, from_line(line)))


def serve() -> int:
    """Be the shaper's process; return its exit code."""
    set_name("shaper")
    try:
        Shaper().serve()
    except OSError as error:
        os.write(1, to_line({"ok": False, "error": str(error)}))
        return 1
    return 0
