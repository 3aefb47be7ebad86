"""What the clients of `nats-streams` and `nats-expiry` share: requests to JetStream's API."""

import json
from collections.abc import Mapping
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.protocols.http_client import get_json
from capsize.cluster.systems.nats.client import JetStreamClient, Message, NatsConnection, answer_of
from capsize.errors import DefiniteError

PREFIX = "capsize-stream-"
SECOND_NS = 10**9
PULL_NS = 20 * 10**6
"""Even with `no_wait`, a pull waits until it expires if the consumer has reached `max_ack_pending`."""


class ApiClient(Client):
    """Manages streams and consumers over the connection of `bucket`, which the adapter's hooks need.

    The client adds the name of each stream that it creates to `created`.
    `is_everywhere` says whether each server has a copy of each stream. If not, their copies cannot be compared.
    """

    def __init__(self, bucket: JetStreamClient, created: set[str], *, is_everywhere: bool) -> None:
        self._bucket = bucket
        self._created = created
        self._is_everywhere = is_everywhere

    def open(self) -> None:
        self._bucket.timeout_s = self.timeout_s
        self._bucket.open()

    def close(self) -> None:
        self._bucket.close()

    def _create_stream(self, stream: str, **settings: object) -> None:
        self._created.add(stream)
        self._api(f"STREAM.CREATE.{stream}", **self._config(stream) | settings)

    def _config(self, stream: str) -> dict[str, object]:
        return {"name": stream, "subjects": [f"{stream}.*"], "storage": "file", "num_replicas": self._bucket.replicas}

    def _put_consumer(self, stream: str, consumer: str, subject: str, **settings: object) -> None:
        config = {"durable_name": consumer, "filter_subject": f"{stream}.{subject}", "ack_policy": "explicit"}
        self._api(f"CONSUMER.DURABLE.CREATE.{stream}.{consumer}", stream_name=stream, config=config | settings)

    def _pull(self, stream: str, consumer: str) -> Message | None:
        """Return a consumer's next message, if it has one. Raises DefiniteError if no server has the consumer."""
        request = json.dumps({"batch": 1, "no_wait": True, "expires": PULL_NS}).encode()
        message = self._connection().fetch(f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}", request)
        return None if message.status else message

    def _local_info(self, stream: str, details: str = "") -> Any:
        """Return what the connected server's monitoring page says of its copy of a stream; None if it has none."""
        page = f"/jsz?acc=%24G&streams=true{details}"
        answer = get_json(self._bucket.node.reach("monitor"), page, timeout_s=self.timeout_s)
        if answer.get("disabled"):  # as after a full disk; the page then lists no stream, whatever is stored
            raise DefiniteError("JetStream is disabled on this server")
        streams = (info for account in answer.get("account_details", ()) for info in account.get("stream_detail", ()))
        return next((info for info in streams if info["name"] == stream), None)

    def _api(self, endpoint: str, **body: object) -> Any:
        return self._request(f"$JS.API.{endpoint}", json.dumps(body).encode() if body else b"")

    def _request(self, subject: str, payload: bytes, headers: Mapping[str, str] | None = None) -> Any:
        return self._answer_of(self._connection().request(subject, payload, headers))

    def _answer_of(self, message: Message) -> Any:
        return answer_of(message)

    def _connection(self) -> NatsConnection:
        connection = self._bucket.connection
        assert connection is not None
        connection.tcp.timeout_s = self.timeout_s
        return connection
