"""Small UDP packets between nodes, which prove that a link is cut, healed, slow or lossy."""

from __future__ import annotations

import contextlib
import socket
import sys
import threading
import time
import zlib

from capsize.cluster.agent.protocol import request

SO_NO_CHECK = 11
MAX_KEPT = 10_000


class LinkProbes:
    """Sends probes, and receives those of other nodes. UDP tests each direction of a link alone."""

    def __init__(self) -> None:
        self.tokens: dict[str, int] = {}
        self.series: dict[str, list[tuple[int, int, int, int]]] = {}
        self.arrival = threading.Condition()
        self.udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.port = 0

    @request()
    def listen(self, address: str) -> int:
        """Begin to receive probes for the node at `address`, if this is the first call; return their port."""
        with self.arrival:
            if not self.port:
                self.udp.bind((address if address.startswith("127.") else "", 0))  # a host may be behind NAT
                self.port = self.udp.getsockname()[1]
                threading.Thread(target=self.receive, daemon=True).start()
        return self.port

    def receive(self) -> None:
        while True:
            data = self.udp.recv(2048)
            token = data.decode(errors="replace")
            if token.startswith("series "):
                self.add_to_series(data, token.split(), time.monotonic_ns())
                continue
            with self.arrival:
                if len(self.tokens) > MAX_KEPT:
                    self.tokens.clear()
                self.tokens[token] = time.monotonic_ns()
                self.arrival.notify_all()

    def add_to_series(self, data: bytes, parts: list[str], now_ns: int) -> None:
        """Store (number, sent_ns, received_ns, 1 if damaged) of a packet `series NAME NUMBER SENT_NS … CRC`."""
        with contextlib.suppress(ValueError, IndexError), self.arrival:
            damaged = int(with_checksum(data) != data)
            if len(self.series) > MAX_KEPT:
                self.series.clear()
            series = self.series.setdefault(parts[1], [])
            if len(series) < MAX_KEPT:
                series.append((int(parts[2]), int(parts[3]), now_ns, damaged))

    @request()
    def take_series(self, name: str) -> list[tuple[int, int, int, int]]:
        """Return what `add_to_series` has stored of a series, in order of arrival."""
        self.wait(name, 0.0)  # reads every packet that has arrived
        return self.series.pop(name, [])

    @request()
    def wait(self, token: str, wait_s: float) -> bool:
        """Return whether `token` arrived within `wait_s`.

        Before it returns False, it sends a control packet to itself: once that is read, every packet that had
        arrived earlier is read as well. So False means "did not arrive", however busy this machine is.
        """
        with self.arrival:
            if self.arrival.wait_for(lambda: token in self.tokens, wait_s):
                return True
        control, (host, port) = f"control-{time.monotonic_ns()}", self.udp.getsockname()
        self.udp.sendto(control.encode(), ("127.0.0.1" if host == "0.0.0.0" else host, port))
        with self.arrival:
            self.arrival.wait_for(lambda: control in self.tokens, 5.0)
            return token in self.tokens

    @request()
    def send(self, host: str, port: int, token: str) -> None:
        send_token(host, port, token)

    @request(within_s=30.0, waits="for_s")
    def send_series(self, host: str, port: int, name: str, count: int, size: int, *, for_s: float) -> None:
        """Send numbered packets of at least `size` bytes, without UDP checksum: the kernel would drop damaged ones."""
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as out:
            if sys.platform == "linux":
                with contextlib.suppress(OSError):  # some sandboxes lack it
                    out.setsockopt(socket.SOL_SOCKET, SO_NO_CHECK, 1)
            for number in range(count):
                head = f"series {name} {number} {time.monotonic_ns()} ".encode()
                out.sendto(with_checksum(head + b"x" * max(0, size - len(head) - 8) + b" " * 9), (host, port))
                time.sleep(for_s / count)


def send_token(host: str, port: int, token: str) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as out:
        for _ in range(3):
            out.sendto(token.encode(), (host, port))
            time.sleep(0.005)


def with_checksum(packet: bytes) -> bytes:
    """Replace the last eight bytes of a packet by the checksum of the others."""
    return packet[:-8] + f"{zlib.crc32(packet[:-8]):08x}".encode()
