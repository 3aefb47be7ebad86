"""The client of the workload `nats-streams`: a method for each operation of its class."""

import base64
import json
from collections.abc import Mapping
from typing import Any

from capsize.cluster.systems.nats.api_client import PREFIX, SECOND_NS, ApiClient
from capsize.cluster.systems.nats.client import Message, answer_of
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, freeze, thaw

NEVER_NS = 24 * 3600 * SECOND_NS
"""Longer than a run, so that no timer changes the state."""
UNAVAILABLE = 503
"""The status of JetStream's errors that do not follow from its state, such as a missing leader."""


class _Refused(Exception):
    """JetStream refused a request because of its state. That is an answer."""


class StreamsClient(ApiClient):
    """Its answers include JetStream's refusals."""

    def invoke(self, op: Invocation) -> Reply:
        try:
            result = getattr(self, op.f)(f"{PREFIX}{op.key}", **thaw(op.value))
        except _Refused as refusal:
            result = {"error": str(refusal)}
        return Reply(freeze(result), {"asked": self._bucket.node.name})

    def create_stream(self, stream: str, **settings: object) -> None:
        self._create_stream(stream, **settings)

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
        self._put_consumer(stream, consumer, subject, ack_wait=NEVER_NS, **settings)

    def delete_consumer(self, stream: str, consumer: str) -> None:
        self._api(f"CONSUMER.DELETE.{stream}.{consumer}")

    def fetch(self, stream: str, consumer: str, reply: str | None = None) -> str | None:
        try:
            message = self._pull(stream, consumer)
        except DefiniteError as error:  # a consumer that does not exist has no responders
            raise _Refused("no consumer takes the request") from error
        if message is None:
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
        info = self._local_info(stream, "&consumers=true&config=true") if self._is_everywhere else None
        if info is None:
            return None
        consumers = {each["name"]: _consumer_state(each) for each in info.get("consumer_detail", ())}
        return {**_stream_state(info), "consumers": consumers}

    def _answer_of(self, message: Message) -> Any:
        error = json.loads(message.payload).get("error")
        if error is not None and error["code"] != UNAVAILABLE:
            raise _Refused(error["description"])
        return answer_of(message)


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
