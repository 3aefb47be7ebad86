"""JetStream's counters: increments that answer the new number, and now and then a reset, by a purge of the subject."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator, Mapping
from typing import Any

from capsize.checker.models import Counter, Inconsistent
from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.systems.nats import Nats
from capsize.cluster.systems.nats.client import NO_MESSAGE, JetStreamClient, JetStreamError, token_of
from capsize.history.operation import Invocation, Operation, Reply
from capsize.workloads.framework.workload import LIVE_KEYS, Workload

RESET = 0.01


class ResettableCounter(Counter):
    """A counter that `reset` sets to 0."""

    name: str = "resettable-counter"
    words: frozenset[str] = Counter.words | {"reset"}

    def step(self, state: int, op: Operation) -> int | Inconsistent:
        return 0 if op.f == "reset" else super().step(state, op)


class Resets(Workload):
    """increment one counter after the other, reset them now and then; linearizability"""

    model = ResettableCounter

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, key, _ in self.draws(thread):
            counter = key - key % LIVE_KEYS
            yield Invocation("reset", counter) if rng.random() < RESET else Invocation("incr", counter, 1)


class CounterClient(JetStreamClient):
    """`incr n`, `reset`, `read`."""

    stream = "capsize-counters"
    shape: Mapping[str, Any] = {"subjects": ["capsize-counters.*"], "allow_msg_counter": True}

    def invoke(self, op: Invocation) -> Reply:
        subject = f"{self.stream}.{token_of(op.key)}"
        match op.f:
            case "incr":
                return Reply(int(self.ask(subject, b"", {"Nats-Incr": f"+{op.value}"})["val"]))
            case "reset":
                self.ask(f"$JS.API.STREAM.PURGE.{self.stream}", json.dumps({"filter": subject}).encode())
                return Reply(None)
            case "read":
                return Reply(self._number(subject))
            case _:  # whoever asks whether the cluster serves
                return Reply(self.ask(subject, b"", {"Nats-Incr": "+0"})["seq"])

    def _number(self, subject: str) -> int:
        try:
            body = json.dumps({"last_by_subj": subject}).encode()
            message = self.ask(f"$JS.API.STREAM.MSG.GET.{self.stream}", body)["message"]
        except JetStreamError as error:
            if error.code == NO_MESSAGE:
                return 0
            raise
        return int(json.loads(base64.b64decode(message["data"]))["val"])


class Counters(Nats):
    """nats-server, with a stream of counters."""

    name = "nats-counters"

    def own_client(self, workload: str, node: Node, process: int) -> Client:
        return self._client(CounterClient, node)
