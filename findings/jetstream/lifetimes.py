"""JetStream sets whose messages are to be kept, on a stream that drops messages after `lifetime_s` seconds.

With `keep=marked` each message says that it never expires. With `keep=raised` the stream's operator has it keep
everything: that is what the fault `snapshot` does. `Newest` drops all but the newest `messages` until then.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.system import choice, number
from capsize.cluster.systems.nats import Nats
from capsize.cluster.systems.nats.streams import SetClient
from capsize.history.operation import Value

SECOND_NS = 1_000_000_000


class Marked(SetClient):
    """Marks what it adds to never expire."""

    def publish(self, key: Value, value: Value) -> Mapping[str, Value]:
        answer = self.ask(self.subject(key), json.dumps(value).encode(), {"Nats-TTL": "never"})
        return {"sequence": answer["seq"], "asked": self.node.name}


class Lifetimes(Nats):
    """nats-server, with a stream of a limited age."""

    name = "nats-lifetimes"
    unlimited: Mapping[str, int] = {"max_age": 0}
    options = {
        **Nats.options,
        "lifetime_s": "after how many seconds the stream drops what it may, 5",
        "keep": "marked: each message never expires, or raised: the fault snapshot has the stream keep everything",
    }

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.marked = choice(options, "keep", ("marked", "raised")) == "marked"
        lifetime_ns = number(options, "lifetime_s", 5, least=1, most=3600) * SECOND_NS
        age = {"max_age": lifetime_ns, "duplicate_window": SECOND_NS}
        self.shape = {**SetClient.shape, **age, "allow_msg_ttl": True}

    def capabilities(self) -> frozenset[str]:
        return super().capabilities() | {"snapshot"}

    def own_client(self, workload: str, node: Node, process: int) -> Client:
        client = self._client(Marked if self.marked else SetClient, node)
        client.shape = self.shape
        return client

    def snapshot(self, node: Node) -> None:
        """Have the stream keep everything from now on."""
        client = self._client(SetClient, node)
        client.open()
        try:
            config = client.ask(f"$JS.API.STREAM.INFO.{SetClient.stream}", b"")["config"]
            wish = json.dumps({**config, **self.unlimited}).encode()
            client.ask(f"$JS.API.STREAM.UPDATE.{SetClient.stream}", wish)
        finally:
            client.close()


class Newest(Lifetimes):
    """nats-server, with a stream of a limited length."""

    name = "nats-newest"
    options = {**Nats.options, "messages": "how many messages the stream keeps, 60"}
    unlimited: Mapping[str, int] = {"max_msgs": -1}

    def __init__(self, **options: Any) -> None:
        super().__init__(keep="raised", **options)
        self.shape = {**SetClient.shape, "max_msgs": number(options, "messages", 60, least=1, most=1_000_000)}
