"""The five requests of Kafka's protocol that the client needs. Client libraries would retry, and choose the node."""

from __future__ import annotations

import io
import socket
import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass

TOPIC = "registers"
PRODUCE, FETCH, METADATA, CREATE_TOPICS, DESCRIBE_QUORUM = 0, 1, 3, 19, 55
NOT_ENOUGH_REPLICAS, TOPIC_ALREADY_EXISTS = 19, 36
FETCH_BYTES = 1 << 20
BATCH_HEADER_BYTES = 49


class KafkaError(Exception):
    """An error code in an answer."""

    def __init__(self, code: int) -> None:
        super().__init__(f"error code {code}")
        self.code = code


@dataclass(frozen=True)
class Partition:
    """What a broker knows about a partition."""

    leader: int
    epoch: int
    replicas: list[int]


class Reader(io.BytesIO):
    """The fields of an answer."""

    def numbers(self, layout: str) -> tuple[int, ...]:
        return struct.unpack(f">{layout}", self.read(struct.calcsize(f">{layout}")))

    def number(self, layout: str = "i") -> int:
        return self.numbers(layout)[0]

    def array(self) -> list[int]:
        return [self.number() for _ in range(self.number())]

    def skip_string(self) -> None:
        self.read(max(0, self.number("h")))

    def varint(self) -> int:
        value = 0
        for shift in range(0, 70, 7):
            byte = self.number("B")
            value |= (byte & 0x7F) << shift
            if byte < 0x80:
                break
        return (value >> 1) ^ -(value & 1)

    def check_error(self) -> None:
        if code := self.number("h"):
            raise KafkaError(code)

    def enter_partition(self) -> None:
        """Go to the fields of the only partition of the only topic."""
        self.number()
        self.skip_string()
        self.numbers("ii")
        self.check_error()


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def varint(number: int) -> bytes:
    rest, encoded = (number << 1) ^ (number >> 63), bytearray()
    while rest >= 0x80:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ 0x82F63B78 if crc & 1 else crc >> 1
    return crc ^ 0xFFFFFFFF


def batch_of(message: bytes) -> bytes:
    """Return a batch with one record, which has neither a key nor a producer's id."""
    record = bytes(3) + varint(-1) + varint(len(message)) + message + varint(0)
    now_ms = time.time_ns() // 10**6
    checked = struct.pack(">hiqqqhii", 0, 0, now_ms, now_ms, -1, -1, -1, 1) + varint(len(record)) + record
    body = struct.pack(">ibI", -1, 2, crc32c(checked)) + checked
    return struct.pack(">qi", 0, len(body)) + body


ONE_TOPIC = struct.pack(">i", 1) + string(TOPIC)


class Connection:
    """A connection to one node."""

    def __init__(self, address: str, timeout_s: float) -> None:
        host, _, port = address.rpartition(":")
        self._timeout_ms = int(timeout_s * 1000)
        with socket.create_connection((host, int(port)), timeout_s) as connection:
            self._stream = connection.makefile("rwb")

    def _ask(self, api: int, version: int, body: bytes) -> Reader:
        request = struct.pack(">hhi", api, version, 0) + string("capsize") + body
        self._stream.write(struct.pack(">i", len(request)) + request)
        self._stream.flush()
        header = self._stream.read(8)
        if len(header) < 8:
            raise ConnectionResetError("the node closed the connection")
        return Reader(self._stream.read(Reader(header).number() - 4))

    def create_topic(self, partitions: int) -> None:
        """Create the topic with three replicas, of which two must have a message."""
        topic = ONE_TOPIC + struct.pack(">ihii", partitions, 3, 0, 1) + string("min.insync.replicas") + string("2")
        answer = self._ask(CREATE_TOPICS, 2, topic + struct.pack(">i?", self._timeout_ms, False))
        answer.numbers("ii")
        answer.skip_string()
        if (code := answer.number("h")) not in (0, TOPIC_ALREADY_EXISTS):
            raise KafkaError(code)

    def partitions(self) -> dict[int, Partition]:
        """Return the partitions of the topic, as this broker knows them."""
        answer = self._ask(METADATA, 7, ONE_TOPIC + b"\0")
        _, brokers = answer.numbers("ii")
        for _ in range(2 * brokers):  # id and host, then port and rack
            answer.number()
            answer.skip_string()
        answer.skip_string()
        answer.numbers("ii")
        answer.check_error()
        answer.skip_string()
        _, count = answer.numbers("bi")
        partitions = {}
        for _ in range(count):
            _, index, leader, epoch = answer.numbers("hiii")
            replicas, _in_sync, _offline = answer.array(), answer.array(), answer.array()
            partitions[index] = Partition(leader, epoch, replicas)
        return partitions

    def produce(self, partition: int, message: bytes) -> int:
        """Append a message with acks=all, and return its offset."""
        batch = batch_of(message)
        header = struct.pack(">hhi", -1, -1, self._timeout_ms) + ONE_TOPIC
        answer = self._ask(PRODUCE, 3, header + struct.pack(">iii", 1, partition, len(batch)) + batch)
        answer.enter_partition()
        return answer.number("q")

    def fetch(self, partition: int, offset: int) -> Iterator[tuple[int, bytes]]:
        """Yield committed messages from `offset` on, with their offsets."""
        header = struct.pack(">iiiib", -1, 0, 0, FETCH_BYTES, 0) + ONE_TOPIC
        answer = self._ask(FETCH, 4, header + struct.pack(">iiqi", 1, partition, offset, FETCH_BYTES))
        answer.number()
        answer.enter_partition()
        answer.numbers("qqii")  # high watermark, stable offset, aborted transactions (none), size
        while len(start := answer.read(12)) == 12:
            offset, size = Reader(start).numbers("qi")
            batch = answer.read(size)
            if len(batch) < size:  # cut off at FETCH_BYTES
                return
            record = Reader(batch[BATCH_HEADER_BYTES:])
            for _ in ("length", "attributes", "time", "offset", "key"):
                record.varint()
            yield offset, record.read(record.varint())

    def quorum_epoch(self) -> int | None:
        """Return the epoch of the metadata log if this controller leads it."""
        topic = b"\x02\x13__cluster_metadata\x02" + bytes(4)  # one topic, with partition 0
        answer = self._ask(DESCRIBE_QUORUM, 0, bytes(1) + topic + bytes(3))
        answer.read(1)
        answer.check_error()
        answer.read(len(topic))
        error, _leader, epoch = answer.numbers("hii")
        return None if error else epoch
