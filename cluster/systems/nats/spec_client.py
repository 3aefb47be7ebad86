"""The client of the workload `nats-streams`: a method for each operation of its class."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.protocols.http_client import get_json
from capsize.cluster.systems.nats.client import JetStreamClient, NatsConnection, answer_of
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, freeze, thaw

PREFIX = "capsize-stream-"
NEVER_NS = 24 * 3600 * 10**9
"""Longer than a run, so that no timer changes the state."""
PULL_NS = 20 * 10**6
"""Even with `no_wait`, a pull waits until it expires if the consumer has reached `max_ack_pending`."""
UNAVAILABLE = 503
"""The status of JetStream's errors that do not follow from its state, such as a missing leader."""


class _Refused(Exception):
    """JetStream refused a request because of its state. That is an answer."""


class StreamsClient(Client):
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

    def invoke(self, op: Invocation) -> Reply:
        try:
            result = getattr(self, op.f)(f"{PREFIX}{op.key}", **thaw(op.value))
        except _Refused as refusal:
            result = {"error": str(refusal)}
        return Reply(freeze(result), {"asked": self._bucket.node.name})

    def create_stream(self, stream: str, **settings: object) -> None:
        self._created.add(stream)
        self._api(f"STREAM.CREATE.{stream}", **self._config(stream), **settings)

    def update_stream(self, stream: str, **settings: object) -> None:
        self._api(f"STREAM.UPDATE.{stream}", **self._config(stream), **settings)

    def delete_stream(self, stream: str) -> None:
        self._api(f"STREAM.DELETE.{stream}")

    def publish(self, stream: str, subject: str, text: str) -> dict[str, int]:
        try:
            return {"seq": self._request(f"{stream}.{subject}", text.encode())["seq"]}
        except DefiniteError as error:  # a stream that does not exist has no responders
            raise _Refused("no stream takes the message") from error

    def delete_message(self, stream: str, subject: str) -> None:
        seq = self.last_message(stream, subject)["seq"]
        self._api(f"STREAM.MSG.DELETE.{stream}", seq=seq, no_erase=True)

    def purge(self, stream: str, subject: str | None = None, keep: int = 0) -> int:
        subjects = "" if subject is None else f"{stream}.{subject}"
        return int(self._api(f"STREAM.PURGE.{stream}", filter=subjects, keep=keep)["purged"])

    def put_consumer(self, stream: str, consumer: str, subject: str = "*", **settings: object) -> None:
        config = {
            "durable_name": consumer,
            "filter_subject": f"{stream}.{subject}",
            "ack_policy": "explicit",
            "ack_wait": NEVER_NS,
        }
        self._api(f"CONSUMER.DURABLE.CREATE.{stream}.{consumer}", stream_name=stream, config=config | settings)

    def delete_consumer(self, stream: str, consumer: str) -> None:
        self._api(f"CONSUMER.DELETE.{stream}.{consumer}")

    def fetch(self, stream: str, consumer: str, reply: str | None = None) -> str | None:
        request = json.dumps({"batch": 1, "no_wait": True, "expires": PULL_NS}).encode()
        try:
            message = self._connection().fetch(f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}", request)
        except DefiniteError as error:  # a consumer that does not exist has no responders
            raise _Refused("no consumer takes the request") from error
        if message.status:
            return None
        if reply is not None:
            self._connection().publish(message.answer_to, reply.encode(), None)
        return message.payload.decode()

    def is_listed(self, stream: str) -> bool:
        return stream in (self._api("STREAM.NAMES", subject=f"{stream}.*")["streams"] or ())

    def stream_info(self, stream: str) -> dict[str, object]:
        return _stream_state(self._api(f"STREAM.INFO.{stream}", subjects_filter=">"))

    def consumer_info(self, stream: str, consumer: str) -> dict[str, object]:
        return _consumer_state(self._api(f"CONSUMER.INFO.{stream}.{consumer}"))

    def last_message(self, stream: str, subject: str) -> dict[str, object]:
        message = self._api(f"STREAM.MSG.GET.{stream}", last_by_subj=f"{stream}.{subject}")["message"]
        return {"seq": message["seq"], "text": base64.b64decode(message["data"]).decode()}

    def local_copy(self, stream: str) -> dict[str, object] | None:
        if not self._is_everywhere:
            return None
        page = "/jsz?acc=%24G&streams=true&consumers=true&config=true"
        answer = get_json(self._bucket.node.reach("monitor"), page, timeout_s=self.timeout_s)
        if answer.get("disabled"):  # as after a full disk; the page then lists no stream, whatever is stored
            raise DefiniteError("JetStream is disabled on this server")
        for account in answer.get("account_details", ()):
            for info in account.get("stream_detail", ()):
                if info["name"] == stream:
                    consumers = {each["name"]: _consumer_state(each) for each in info.get("consumer_detail", ())}
                    return {**_stream_state(info), "consumers": consumers}
        return None

    def _config(self, stream: str) -> dict[str, object]:
        return {"name": stream, "subjects": [f"{stream}.*"], "storage": "file", "num_replicas": self._bucket.replicas}

    def _api(self, endpoint: str, **body: object) -> Any:
        return self._request(f"$JS.API.{endpoint}", json.dumps(body).encode() if body else b"")

    def _request(self, subject: str, payload: bytes) -> Any:
        message = self._connection().request(subject, payload)
        error = json.loads(message.payload).get("error")
        if error is not None and error["code"] != UNAVAILABLE:
            raise _Refused(error["description"])
        return answer_of(message)

    def _connection(self) -> NatsConnection:
        connection = self._bucket.connection
        assert connection is not None
        connection.tcp.timeout_s = self.timeout_s
        return connection


def _stream_state(info: Mapping[str, Any]) -> dict[str, object]:
    """Return the replicated part of a stream's description."""
    names = ("messages", "bytes", "first_seq", "last_seq", "subjects", "consumer_count")
    return {"config": _settings(info), **{name: info["state"].get(name) for name in names}}


def _consumer_state(info: Mapping[str, Any]) -> dict[str, object]:
    """Return the replicated part of a consumer's description."""
    return {
        "config": _settings(info),
        "delivered": info["delivered"]["consumer_seq"],
        "unacknowledged": info["num_ack_pending"],
    }


def _settings(info: Mapping[str, Any]) -> dict[str, object]:
    """Return the settings that the workload varies. An upgrade may add others."""
    names = ("description", "allow_direct", "filter_subject", "deliver_policy", "max_ack_pending")
    return {name: info["config"][name] for name in names if name in info["config"]}
