"""Registers on a Kafka topic. Each operation is a message, and the messages before it decide its result."""

from __future__ import annotations

import json
import os
import secrets
import struct
import sys
import zlib
from dataclasses import dataclass, field
from typing import Any

from wire import NOT_ENOUGH_REPLICAS, Connection, KafkaError

NAME, ROLE, CONTROLLER_ADDRESS, BROKER_ADDRESS = sys.argv[1:]
PARTITIONS = 3
TIMEOUT_S = 0.9 * float(os.environ["CAPSIZE_TIMEOUT_S"])


@dataclass
class Registers:
    """The values after the first `length` messages of a partition."""

    length: int = 0
    values: dict[Any, Any] = field(default_factory=dict)

    def apply(self, message: bytes) -> Any:
        f, key, value, _ = json.loads(message)
        self.length += 1
        held = self.values.get(key)
        if f == "write":
            self.values[key] = value
        elif f == "cas" and held == value[0]:
            self.values[key] = value[1]
        return held == value[0] if f == "cas" else held


def partition_of(key: int | str) -> int:
    return (key if isinstance(key, int) else zlib.crc32(str(key).encode())) % PARTITIONS


class Session:
    """One connection, and what was read through it. The next one reads the log anew, which may have lost its end."""

    def __init__(self) -> None:
        self.node = Connection(CONTROLLER_ADDRESS if ROLE == "controller" else BROKER_ADDRESS, TIMEOUT_S)
        self.registers = [Registers() for _ in range(PARTITIONS)]

    def answer(self, f: str, key: Any, value: Any) -> dict[str, Any]:
        match f:
            case "open":
                return {"type": "ok"}
            case "set_up_cluster":
                self.node.create_topic(PARTITIONS)
                return {"type": "ok"}
            case "status":
                return {"type": "ok", "result": {"groups": self.groups()}}
            case "group_of":
                return {"type": "ok", "result": f"partition-{partition_of(value)}"}
            case "read" | "write" | "cas":
                return self.operate(f, key, value)
        return {"type": "fail", "error": f"unknown operation {f}"}

    def groups(self) -> dict[str, Any]:
        if ROLE == "controller":
            epoch = self.node.quorum_epoch()
            return {"metadata": {"role": "follower" if epoch is None else "leader", "term": epoch}}
        return {
            f"partition-{index}": {
                "role": "leader" if f"n{partition.leader}" == NAME else "follower",
                "term": partition.epoch,
                "voters": [f"n{replica}" for replica in partition.replicas],
                "needs": ["metadata"],
            }
            for index, partition in self.node.partitions().items()
        }

    def operate(self, f: str, key: Any, value: Any) -> dict[str, Any]:
        partition = partition_of(key)
        # Kafka's own NOT_LEADER_OR_FOLLOWER is no certain failure: a replaced leader may have appended the message.
        if f"n{self.node.partitions()[partition].leader}" != NAME:
            return {"type": "fail", "error": "not the partition's leader", "not_leader": True}
        message = json.dumps([f, key, value, secrets.token_hex(8)]).encode()
        try:
            offset = self.node.produce(partition, message)
        except KafkaError as error:
            if error.code == NOT_ENOUGH_REPLICAS:
                return {"type": "fail", "error": "not enough replicas"}
            raise
        return {"type": "ok", "result": None if f == "write" else self.result_of(message, partition, offset)}

    def result_of(self, message: bytes, partition: int, offset: int) -> Any:
        registers = self.registers[partition]
        while registers.length <= offset and (fetched := list(self.node.fetch(partition, registers.length))):
            for position, stored in fetched:
                if position != registers.length:
                    raise LookupError(f"offset {registers.length} is missing")
                result = registers.apply(stored)
                if stored == message:
                    return result
        raise LookupError(f"the message is not at offset {offset}")


def main() -> None:
    session = None
    for line in sys.stdin:
        request = json.loads(line)
        try:
            session = session or Session()
            answer = session.answer(request["f"], request["key"], request["value"])
        except (OSError, KafkaError, LookupError, struct.error) as error:
            answer = {"type": "fail" if session is None else "info", "error": f"{type(error).__name__}: {error}"}
            session = None
        print(json.dumps({"id": request["id"], **answer}), flush=True)


if __name__ == "__main__":
    main()
