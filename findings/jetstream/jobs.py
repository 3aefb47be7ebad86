"""Jobs on JetStream: each is put into an inbox, a work queue with little room takes them over, workers empty it.

A job is in the set when a worker was given it. The workers begin with the fault `snapshot`; from then on whoever puts
a job in works for a moment, too.
"""

from __future__ import annotations

import contextlib
import json
import threading
import time
from collections.abc import Mapping
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.system import number
from capsize.cluster.systems.nats import Nats
from capsize.cluster.systems.nats.client import JetStreamError
from capsize.cluster.systems.nats.streams import QueueClient, SetClient
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value

INBOX = SetClient.stream
QUIET_S = 5.0
"""For how long no job must have come before all are there: one whose publisher was told nothing may be among them."""
CLIENT_TIMEOUT_S = 25.0
"""The same, before those that did not come are given up."""


class Worker(QueueClient):
    """`add v` puts a job into the inbox, `read` tells which jobs the workers were given."""

    stream = "capsize-jobs"
    system: Jobs

    def subject(self, key: Value) -> str:
        return f"{INBOX}.all"

    def create(self) -> str:
        inbox = {"name": INBOX, "storage": "file", "num_replicas": self.replicas, **SetClient.shape}
        self.ask(f"$JS.API.STREAM.CREATE.{INBOX}", json.dumps(inbox).encode())
        return super().create()

    def invoke(self, op: Invocation) -> Reply:
        if op.f == "write":  # a probe of capsize; as text, it is not taken for a job
            return Reply(None, self.publish(op.key, str(op.value)))
        meta = {} if op.f == "read" else self.publish(op.key, op.value)
        if self.system.begun:
            with contextlib.suppress(OSError, JetStreamError, DefiniteError):
                self._work()
        if op.f == "add":
            self.system.put_in.add(op.value)
            return Reply(None, meta)
        given = tuple(job for job in self.system.given.values() if isinstance(job, int))
        enough_s = QUIET_S if self.system.put_in <= set(given) else CLIENT_TIMEOUT_S
        if time.monotonic() < self.system.last_s + enough_s:
            raise DefiniteError("there are jobs that nobody was given yet")
        return Reply(given, {"asked": self.node.name})

    def _work(self) -> None:
        """Take all jobs that are there, unless somebody else is at it."""
        assert self.connection is not None
        if not self.system.at_work.acquire(blocking=False):
            return
        try:
            self._ensure_consumer("all")
            while True:
                asked = json.dumps({"batch": 1, "no_wait": True}).encode()
                message = self.connection.fetch(f"$JS.API.CONSUMER.MSG.NEXT.{self.stream}.of-all", asked)
                if message.status or not message.answer_to:
                    return
                sequence = int(message.answer_to.split(".")[-4])
                self.system.given[sequence] = json.loads(message.payload)
                self.system.last_s = time.monotonic()
                self.connection.request(message.answer_to, b"+ACK")
        finally:
            self.system.at_work.release()


class Jobs(Nats):
    """nats-server, with an inbox and a work queue that takes over what is in it."""

    name = "nats-jobs"
    has = frozenset({"add"})
    begun = False
    options = {**Nats.options, "room": "how many jobs the work queue has room for, 20"}

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        room = number(options, "room", 20, least=1, most=1_000_000)
        self.shape: Mapping[str, Any] = {
            "retention": "workqueue", "discard": "new", "max_msgs": room, "sources": [{"name": INBOX}],
        }  # fmt: skip
        self.at_work = threading.Lock()
        self.put_in = set[Value]()
        self.given = dict[int, Value]()
        """By its number in the work queue: a job that was taken over twice is there twice."""
        self.last_s = time.monotonic()

    def capabilities(self) -> frozenset[str]:
        return super().capabilities() | {"snapshot"}

    def snapshot(self, node: Node) -> None:
        """Have the workers begin."""
        self.begun = True

    def own_client(self, workload: str, node: Node, process: int) -> Client | None:
        if workload != "g-set":
            return super().own_client(workload, node, process)
        client = self._client(Worker, node)
        assert isinstance(client, Worker)
        client.shape, client.system = self.shape, self
        return client
