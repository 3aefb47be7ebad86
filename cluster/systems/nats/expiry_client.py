"""The client of the workload `nats-expiry`: a method for each operation of its class.

A replaced leader still answers queries. The clients drop each answer that is older than one they have had.
"""

import base64
from dataclasses import dataclass, field
from typing import Any

from capsize.cluster.protocols.revisions import nothing_written_yet
from capsize.cluster.systems.nats.api_client import PREFIX, SECOND_NS, ApiClient
from capsize.cluster.systems.nats.client import JetStreamClient, JetStreamError
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, freeze, thaw

BUCKET = f"{PREFIX}entries"
"""The entries of all objects are in this stream, which is configured like a key-value bucket with limit markers."""
BUCKET_SETTINGS = {
    "subjects": [f"{BUCKET}.*.*"],
    "max_msgs_per_subject": 1,
    "allow_rollup_hdrs": True,
    "subject_delete_marker_ttl": 100 * 365 * 86_400 * SECOND_NS,
}
SUBJECTS = ("x", "y", "jobs")
NO_CONSUMER = 10014


@dataclass
class Known:
    """What all clients together have seen."""

    streams: set[str] = field(default_factory=set[str])
    sequences: dict[str, int] = field(default_factory=dict[str, int])
    """The highest sequence number of each stream and each entry."""
    ack_subjects: dict[str, str] = field(default_factory=dict[str, str])
    """By delivery."""
    deleted_consumers: set[str] = field(default_factory=set[str])

    def note(self, name: str, sequence: int) -> int:
        """Remember a sequence number of a stream or an entry, and return it."""
        self.sequences[name] = max(self.sequences.get(name, 0), sequence)
        return sequence


class ExpiryClient(ApiClient):
    """Creates each stream with the first request that needs it."""

    def __init__(self, bucket: JetStreamClient, created: set[str], known: Known, *, is_everywhere: bool) -> None:
        super().__init__(bucket, created, is_everywhere=is_everywhere)
        self._known = known

    def invoke(self, op: Invocation) -> Reply:
        result = getattr(self, op.f)(f"{PREFIX}{op.key}", **thaw(op.value))
        return Reply(freeze(result), {"asked": self._bucket.node.name})

    def publish(self, stream: str, subject: str, text: str, ttl: int | None = None) -> int:
        self._ensure(stream)
        return self._publish(stream, f"{stream}.{subject}", text, ttl)

    def count(self, stream: str) -> dict[str, int]:
        self._ensure(stream)
        subjects = self._subjects(stream, ">")
        return {subject: subjects.get(f"{stream}.{subject}", 0) for subject in SUBJECTS}

    def local_count(self, stream: str) -> int:
        if not self._is_everywhere:
            return sum(self.count(stream).values())
        info = self._local_info(stream)
        return 0 if info is None else int(info["state"]["messages"])

    def put(self, stream: str, key: str, text: str, ttl: int | None = None) -> None:
        self._ensure(BUCKET, **BUCKET_SETTINGS)
        subject = f"{BUCKET}.{stream}.{key}"
        self._known.note(subject, self._publish(BUCKET, subject, text, ttl))

    def get(self, stream: str, key: str) -> str | None:
        self._ensure(BUCKET, **BUCKET_SETTINGS)
        subject = f"{BUCKET}.{stream}.{key}"
        if not self._subjects(BUCKET, subject):  # "no message found" does not say how old that answer is
            return None
        at_least = self._known.sequences.get(subject, 0)
        message = self._api(f"STREAM.MSG.GET.{BUCKET}", last_by_subj=subject)["message"]
        _require_recent(message["seq"], at_least)
        self._known.note(BUCKET, self._known.note(subject, message["seq"]))
        if b"Nats-Marker-Reason" in base64.b64decode(message.get("hdrs", "")):
            return "expired"
        return base64.b64decode(message["data"]).decode()

    def submit(self, stream: str, job: str) -> int:
        return self.publish(stream, "jobs", job)

    def subscribe(self, stream: str, consumer: str, ack_wait: int, inactive: int) -> str:
        self._ensure(stream)
        self._put_consumer(
            stream, consumer, "jobs", ack_wait=ack_wait * SECOND_NS, inactive_threshold=inactive * SECOND_NS
        )
        return consumer

    def fetch(self, stream: str, consumer: str) -> str | None:
        try:
            message = self._pull(stream, consumer)
        except DefiniteError:  # the consumer is gone, or has no leader
            return None
        if message is None:
            return None
        delivery = f"{consumer}: {message.payload.decode()}"
        self._known.ack_subjects[delivery] = message.answer_to
        return delivery

    def acknowledge(self, stream: str, delivery: str) -> bool:
        if (subject := self._known.ack_subjects.get(delivery)) is None:
            raise DefiniteError(f"not sent: this process has not received {delivery}")
        try:
            self._connection().request(subject, b"+ACK")
        except DefiniteError:
            return False
        return True

    def exists(self, stream: str, consumer: str) -> bool:
        was_deleted = consumer in self._known.deleted_consumers
        if self._has_consumer(stream, consumer):
            if was_deleted:
                raise DefiniteError("a replaced leader has answered")
            return True
        if not was_deleted:
            # Only a current leader of the metadata can commit this update, which changes nothing.
            self._api(f"STREAM.UPDATE.{stream}", **self._config(stream), allow_msg_ttl=True)
            if self._has_consumer(stream, consumer):
                return True
            self._known.deleted_consumers.add(consumer)
        return False

    def _has_consumer(self, stream: str, consumer: str) -> bool:
        try:
            self._api(f"CONSUMER.INFO.{stream}.{consumer}")
        except JetStreamError as error:
            if error.code != NO_CONSUMER:
                raise
            return False
        return True

    def _ensure(self, stream: str, **settings: object) -> None:
        if stream not in self._known.streams:
            with nothing_written_yet():
                self._create_stream(stream, allow_msg_ttl=True, **settings)
            self._known.streams.add(stream)

    def _publish(self, stream: str, subject: str, text: str, ttl: int | None) -> int:
        headers = None if ttl is None else {"Nats-TTL": f"{ttl}s"}
        return self._known.note(stream, self._request(subject, text.encode(), headers)["seq"])

    def _subjects(self, stream: str, pattern: str) -> Any:
        """Return the number of messages of each subject that has one, on the stream's leader."""
        at_least = self._known.sequences.get(stream, 0)
        state = self._api(f"STREAM.INFO.{stream}", subjects_filter=pattern)["state"]
        _require_recent(state["last_seq"], at_least)
        self._known.note(stream, state["last_seq"])
        return state.get("subjects", {})


def _require_recent(sequence: int, at_least: int) -> None:
    if sequence < at_least:
        raise DefiniteError(f"the answer ends at sequence {sequence}, but {at_least} exists")
