"""JetStream queues on a stream that keeps what a consumer wants; each queue has its consumer before its first message.

The application that has these queues begins with the fault `snapshot`. Until then there is no consumer.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.systems.nats import Nats
from capsize.cluster.systems.nats.client import JetStreamError
from capsize.cluster.systems.nats.streams import QueueClient
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value
from capsize.workloads.queue import Queues

SPREAD_S = 1.0
"""A consumer is acknowledged before each server that runs knows of it. One that does not would drop a message."""


class Backlog(Queues):
    """enqueue, and a look at what is there in the end; nothing lost"""

    ops_per_key = 1000

    def requests(self, thread: int) -> Iterator[Invocation]:
        for _, key, number in self.draws(thread):
            yield Invocation("enqueue", key, number)


class WantedClient(QueueClient):
    """Makes a queue's consumer a moment before it puts anything in."""

    shape: Mapping[str, Any] = {**QueueClient.shape, "retention": "interest"}
    system: Interest

    def invoke(self, op: Invocation) -> Reply:
        if op.f == "write":  # whoever asks whether the cluster serves
            return Reply(None, super().publish(op.key, op.value))
        if op.f != "read" and not self.system.begun:
            raise DefiniteError("the application has not begun")
        return super().invoke(op)

    def publish(self, key: Value, value: Value) -> Mapping[str, Value]:
        try:
            self._ensure_consumer(key)
        except (OSError, JetStreamError) as error:
            raise DefiniteError(f"nothing was put in: {error}") from error
        if time.monotonic() - self.system.wanted_since.setdefault(key, time.monotonic()) < SPREAD_S:
            raise DefiniteError("nothing was put in: the consumer is new")
        return super().publish(key, value)


class Interest(Nats):
    """nats-server, with a stream of interest retention."""

    name = "nats-interest"
    begun = False

    @cached_property
    def wanted_since(self) -> dict[Value, float]:
        """When each queue's consumer was first acknowledged."""
        return {}

    def capabilities(self) -> frozenset[str]:
        return super().capabilities() | {"snapshot"}

    def own_client(self, workload: str, node: Node, process: int) -> Client:
        client = self._client(WantedClient, node)
        assert isinstance(client, WantedClient)
        client.system = self
        return client

    def snapshot(self, node: Node) -> None:
        """Have the application begin."""
        self.begun = True
