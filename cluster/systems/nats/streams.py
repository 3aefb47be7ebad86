"""JetStream's streams as sets and queues: an acknowledged message must not get lost.

A set is a stream that keeps all messages, with one subject for each set; `read` reads the whole subject from the
stream's leader. A queue is a stream with work-queue retention and one durable pull consumer for each queue. `dequeue`
returns after JetStream has confirmed the acknowledgement of the message. JetStream promises at-least-once delivery, so
every reply has `meta.delivery` for the checker.
"""

import base64
import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from capsize.cluster.systems.nats.client import (
    NO_MESSAGE,
    WRONG_LAST_ID,
    JetStreamClient,
    JetStreamError,
    Message,
    answer_of,
    token_of,
)
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value, freeze

ACK_WAIT_S = 5.0
"""JetStream delivers a message again if it is not acknowledged for this long."""
AT_LEAST_ONCE = "at-least-once"
NOTHING_NOW = (404, 408)
MAX_AT_ONCE = 100
"""How many messages a read asks for without waiting for an answer."""


@dataclass(slots=True)
class LastId:
    """The id of a stream's last message, shared by its clients; "" if they do not know it yet."""

    value: str = ""


class StreamClient(JetStreamClient):
    """Base of both: publishes messages, and reads all messages of a subject. Each key has its subject."""

    last_id: LastId | None = None
    """For `publish=chained`: each message names its predecessor, and JetStream rejects it if that is wrong."""
    sequences: dict[str, list[int]] | None = None
    """Subject -> the sequence numbers of its messages that any client has seen. Reads use them as a guess."""

    def subject(self, key: Value) -> str:
        return f"{self.stream}.{token_of(key)}"

    def publish(self, key: Value, value: Value) -> Mapping[str, Value]:
        """Add a message to the stream."""
        if self.last_id is not None:
            answer = self._publish_chained(key, value)
        else:
            answer = self.send(self.subject(key), json.dumps(value).encode())
        if self.sequences is not None:
            self.sequences.setdefault(self.subject(key), []).append(answer["seq"])
        return {"sequence": answer["seq"], "asked": self.node.name}

    def _publish_chained(self, key: Value, value: Value) -> Any:
        """Publish with the id of the last message; if that id is wrong, JetStream's error names the right one."""
        assert self.last_id is not None
        payload, before = json.dumps(value), self.last_id.value
        message_id = f"{token_of(key)}:{payload}"
        headers = {"Nats-Msg-Id": message_id} | ({"Nats-Expected-Last-Msg-Id": before} if before else {})
        try:
            answer = self.ask(self.subject(key), payload.encode(), headers)
        except JetStreamError as error:
            if error.code != WRONG_LAST_ID:
                raise
            self.last_id.value = str(error).partition(": ")[2].partition(" (err_code")[0]
            raise DefiniteError(f"{before} was not the last message: {error}") from error
        self.last_id.value = message_id
        return answer

    def read_all(self, key: Value) -> Reply:
        """Return all messages of the subject, oldest first, from the stream's leader.

        Messages are only appended, so the result is the whole set at the moment when the end was reached.

        JetStream returns one message a request: the next one after a sequence number. To save round trips, the client
        asks at once what follows each number that it expects. The result follows the server's answers alone.
        """
        deadline = time.monotonic() + self.timeout_s
        subject = self.subject(key)
        expected = sorted(set((self.sequences or {}).get(subject, ())))
        values: dict[int, Value] = {}
        after: dict[int, Message] = {}
        sequence = 0
        while True:
            if sequence not in after:
                if time.monotonic() > deadline:
                    raise TimeoutError(f"read {len(values)} messages in {self.timeout_s:g} s, but there are more")
                later = [number for number in expected if number > sequence and number not in after]
                after |= self._messages_after(subject, [sequence, *later[: MAX_AT_ONCE - 1]])
            try:
                message = answer_of(after[sequence])["message"]
            except JetStreamError as error:
                if error.code != NO_MESSAGE:
                    raise
                if self.sequences is not None:
                    self.sequences.setdefault(subject, []).extend(values.keys() - expected)
                return Reply(tuple(values.values()), {"asked": self.node.name})
            sequence = int(message["seq"])
            values[sequence] = freeze(json.loads(base64.b64decode(message.get("data", ""))))

    def _messages_after(self, subject: str, sequences: Sequence[int]) -> dict[int, Message]:
        """Return for each sequence number the leader's answer with the subject's next message."""
        requests = [json.dumps({"seq": sequence + 1, "next_by_subj": subject}).encode() for sequence in sequences]
        return dict(zip(sequences, self.ask_all(f"$JS.API.STREAM.MSG.GET.{self.stream}", requests), strict=True))

    def invoke(self, op: Invocation) -> Reply:
        match op.f:
            case "write" | "add" | "enqueue":
                return Reply(None, self.publish(op.key, op.value))
            case "read":
                return self.read_or_empty(lambda: self.read_all(op.key), ())
            case _:
                raise DefiniteError(f"the JetStream stream client does not support the operation {op.f!r}")


class SetClient(StreamClient):
    """A set: `add v`, `read`."""

    stream = "capsize-set"
    shape: Mapping[str, Any] = {"subjects": ["capsize-set.*"], "retention": "limits", "allow_direct": True}


class QueueClient(StreamClient):
    """A queue: `enqueue v`, `dequeue`, `read`."""

    stream = "capsize-queue"
    shape: Mapping[str, Any] = {"subjects": ["capsize-queue.*"], "retention": "workqueue", "allow_direct": True}

    _consumers = frozenset[Value]()
    """The keys whose consumers this client has created."""

    def invoke(self, op: Invocation) -> Reply:
        reply = self._take(op.key) if op.f == "dequeue" else super().invoke(op)
        return Reply(reply.result, {"delivery": AT_LEAST_ONCE, **reply.meta})

    def _take(self, key: Value) -> Reply:
        """Take the next message; the result is None if the queue is empty.

        An error before the acknowledgement is definite: the message stays in the queue and is delivered again.
        """
        try:
            self._ensure_consumer(key)
            request = json.dumps({"batch": 1, "no_wait": True}).encode()
            message = self.connected.fetch(f"$JS.API.CONSUMER.MSG.NEXT.{self.stream}.{_consumer(key)}", request)
        except (OSError, JetStreamError) as error:
            raise DefiniteError(f"nothing was taken: {error}") from error
        if message.status in NOTHING_NOW:
            return Reply(None, {"asked": self.node.name})
        if message.status or not message.answer_to:
            raise DefiniteError(
                f"nothing was taken: status {message.status} {message.payload.decode(errors='replace')}"
            )
        value = freeze(json.loads(message.payload))
        self.connected.request(message.answer_to, b"+ACK")
        delivered, sequence = _counts(message.answer_to)
        meta: dict[str, Value] = {"delivered": delivered, "sequence": sequence, "asked": self.node.name}
        return Reply(value, meta)

    def _ensure_consumer(self, key: Value) -> None:
        if key in self._consumers:
            return
        name = _consumer(key)
        config = {
            "durable_name": name,
            "filter_subject": self.subject(key),
            "ack_policy": "explicit",
            "ack_wait": int(ACK_WAIT_S * 1e9),
            "deliver_policy": "all",
            "num_replicas": self.replicas,
        }
        body = json.dumps({"stream_name": self.stream, "config": config}).encode()
        self.ask(f"$JS.API.CONSUMER.DURABLE.CREATE.{self.stream}.{name}", body)
        self._consumers |= {key}


def _consumer(key: Value) -> str:
    return f"of-{token_of(key)}"


def _counts(answer_to: str) -> tuple[int, int]:
    """Return how often a message was delivered, and its sequence number, from its acknowledgement subject.

    >>> _counts("$JS.ACK.capsize-queue.of-1.2.17.5.1795436524676871072.0")
    (2, 17)
    """
    parts = answer_to.split(".")
    at = 4 if len(parts) == 9 else 6
    return int(parts[at]), int(parts[at + 1])
