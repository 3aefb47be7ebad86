"""The client of the workload `nats-expiry`: a method for each operation of its class."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.protocols.revisions import nothing_written_yet
from capsize.cluster.systems.nats.client import JetStreamClient, NatsConnection, answer_of
from capsize.cluster.systems.nats.spec_client import PREFIX, PULL_NS
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, freeze, thaw

CONSUMER = "worker"
SUBJECTS = ("x", "y", "jobs")
ACK_WAIT_NS = 2 * 10**9


@dataclass
class KnownStream:
    """What all clients together know of one stream."""

    is_created: bool = False
    last_sequence: int = 0
    ack_subjects: dict[str, str] = field(default_factory=dict[str, str])
    """By the text of a delivered message."""


class ExpiryClient(Client):
    """Creates each stream with its first request. It adds the stream's name to `created`."""

    def __init__(self, bucket: JetStreamClient, created: set[str], known: dict[str, KnownStream]) -> None:
        self._bucket, self._created, self._known = bucket, created, known

    def open(self) -> None:
        self._bucket.timeout_s = self.timeout_s
        self._bucket.open()

    def close(self) -> None:
        self._bucket.close()

    def invoke(self, op: Invocation) -> Reply:
        stream = f"{PREFIX}{op.key}"
        if not self._known.setdefault(stream, KnownStream()).is_created:
            with nothing_written_yet():
                self._create(stream)
        result = getattr(self, op.f)(stream, **thaw(op.value))
        return Reply(freeze(result), {"asked": self._bucket.node.name})

    def publish(self, stream: str, subject: str, text: str, ttl: int | None = None) -> int:
        headers = None if ttl is None else {"Nats-TTL": f"{ttl}s"}
        sequence = int(self._request(f"{stream}.{subject}", text.encode(), headers)["seq"])
        self._note_sequence(stream, sequence)
        return sequence

    def submit(self, stream: str, job: str) -> int:
        return self.publish(stream, "jobs", job)

    def fetch(self, stream: str) -> str | None:
        request = json.dumps({"batch": 1, "no_wait": True, "expires": PULL_NS}).encode()
        message = self._connection().fetch(f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{CONSUMER}", request)
        if message.status:
            return None
        self._known[stream].ack_subjects[message.payload.decode()] = message.answer_to
        return message.payload.decode()

    def acknowledge(self, stream: str, job: str) -> None:
        if (subject := self._known[stream].ack_subjects.get(job)) is None:
            raise DefiniteError(f"not sent: this process has not received {job}")
        self._connection().request(subject, b"+ACK")

    def count(self, stream: str) -> dict[str, int]:
        """A replaced leader still answers. Its answer is dropped if it lacks a message that a client has seen."""
        at_least = self._known[stream].last_sequence
        state = self._api(f"STREAM.INFO.{stream}", subjects_filter=">")["state"]
        if state["last_seq"] < at_least:
            raise DefiniteError(f"the answer ends at sequence {state['last_seq']}, but {at_least} exists")
        self._note_sequence(stream, state["last_seq"])
        return {subject: state.get("subjects", {}).get(f"{stream}.{subject}", 0) for subject in SUBJECTS}

    def _create(self, stream: str) -> None:
        self._created.add(stream)
        settings = {"subjects": [f"{stream}.*"], "storage": "file", "num_replicas": self._bucket.replicas}
        self._api(f"STREAM.CREATE.{stream}", name=stream, allow_msg_ttl=True, **settings)
        config = {
            "durable_name": CONSUMER,
            "filter_subject": f"{stream}.jobs",
            "ack_policy": "explicit",
            "ack_wait": ACK_WAIT_NS,
        }
        self._api(f"CONSUMER.DURABLE.CREATE.{stream}.{CONSUMER}", stream_name=stream, config=config)
        self._known[stream].is_created = True

    def _note_sequence(self, stream: str, sequence: int) -> None:
        self._known[stream].last_sequence = max(self._known[stream].last_sequence, sequence)

    def _api(self, endpoint: str, **body: object) -> Any:
        return self._request(f"$JS.API.{endpoint}", json.dumps(body).encode())

    def _request(self, subject: str, payload: bytes, headers: Mapping[str, str] | None = None) -> Any:
        return answer_of(self._connection().request(subject, payload, headers))

    def _connection(self) -> NatsConnection:
        connection = self._bucket.connection
        assert connection is not None
        connection.tcp.timeout_s = self.timeout_s
        return connection
