"""The client for JetStream's key-value bucket, over NATS' text protocol: one request, one answer, no retries.

The value of a key is the last message with the subject `$KV.<bucket>.<key>`. Its revision is the message's sequence
number in the stream. A conditional write has a header with the expected revision, which the stream's leader compares.
If no server handles a subject, the server answers 503 at once: the request certainly had no effect.
"""

import base64
import contextlib
import hashlib
import json
import random
import secrets
import time
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.node import Node
from capsize.cluster.protocols.revisions import Versioned, change, create
from capsize.cluster.protocols.stream import Stream
from capsize.cluster.systems.nats.dedup import WINDOW_S, Repeats
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply, Value, freeze

BUCKET = "capsize"
STREAM = f"KV_{BUCKET}"
READY = "capsize-ready"
"""The key that capsize writes before the load."""
WRONG_LAST_SEQUENCE = (10071, 10164)
TOO_MANY_REQUESTS = 10167
"""The leader dropped the message before it processed it. Other errors of a write are not definite: "insufficient
resources" and "store failed" may come from one replica while the others store the message.
"""
WRONG_LAST_ID = 10070
NO_MESSAGE = 10037
NO_STREAM = 10059
INVALID_CONFIG = 10052
NO_LEADER = 10008
UNREADY_S = 0.2
"""How long a client waits after a refusal because there is no server or no leader.

Otherwise it would ask hundreds of times until the next leader is there, and have moved on to other keys by then.
"""
GONE_S = 1.0
"""How long the cluster must report that the stream does not exist before the client believes it."""
BATCH = 1000
"""How many messages to read at once from a replica."""
LOG_BYTES = 8 * 1024 * 1024
"""A server takes a snapshot and compacts its Raft log when the log is longer."""
TRIES_FOR_OWN_REPLICA = 60
"""Among five replicas, one is missed that often in two of a million cases."""
MESSAGE_BYTES = 1_000_000
"""JetStream's limit for one message is a little higher."""


@dataclass(frozen=True, slots=True)
class Message:
    """One message; `status` is 0 if it has no status line, `answer_to` is the subject for an answer."""

    status: int
    headers: Mapping[str, str]
    payload: bytes
    answer_to: str = ""


class JetStreamError(Exception):
    """JetStream answered with an error (`err_code`). The request may still have had an effect."""

    def __init__(self, code: int, description: str) -> None:
        super().__init__(f"{description} (err_code {code})")
        self.code = code


class NatsConnection:
    """A connection to one server; `tcp.timeout_s` limits every request."""

    def __init__(self, address: tuple[str, int], *, timeout_s: float) -> None:
        self.inbox = f"_INBOX.{secrets.token_hex(8)}"
        self.count = 0
        self.tcp = Stream(address, timeout_s)
        try:
            self.info: dict[str, Any] = json.loads(self.tcp.line().removeprefix(b"INFO "))
            hello = {
                "verbose": False,
                "pedantic": False,
                "headers": True,
                "no_responders": True,
                "protocol": 1,
                "lang": "capsize",
                "version": "1",
                "name": "capsize",
            }
            self.tcp.send(f"CONNECT {json.dumps(hello)}\r\nSUB {self.inbox}.* 1\r\n".encode())
        except (OSError, ValueError) as error:
            self.close()
            raise DefiniteError(f"{address[0]}:{address[1]} did not answer as a NATS server: {error}") from error

    def request(self, subject: str, payload: bytes = b"", headers: Mapping[str, str] | None = None) -> Message:
        """Publish a message and return the answer.

        Raises DefiniteError if no server handles the subject. After OSError or TimeoutError the effect is unknown.
        """
        self.count += 1
        return self._exchange(subject, payload, headers, f"{self.inbox}.{self.count}", b"1")

    def request_all(self, subject: str, payloads: Sequence[bytes]) -> list[Message]:
        """Like `request`, for several requests that are sent at once; return the first answer to each."""
        first, self.count = self.count + 1, self.count + len(payloads)
        inboxes = [f"{self.inbox}.{number}" for number in range(first, self.count + 1)]
        self.tcp.send(b"".join(_frame(subject, *request) for request in zip(payloads, inboxes, strict=True)))
        awaited, answers = set(inboxes), dict[str, Message]()
        for inbox, _, message in self._messages():
            if inbox in awaited:
                answers.setdefault(inbox, _handled(subject, message))
            if len(answers) == len(inboxes):
                break
        return [answers[inbox] for inbox in inboxes]

    def fetch(self, subject: str, payload: bytes = b"") -> Message:
        """Like `request`, for an answer that keeps its own subject, such as a consumer's message."""
        self.count += 1
        answer_to, subscription = f"{self.inbox}.m.{self.count}", str(self.count + 1).encode()
        self.tcp.send(f"SUB {answer_to} {self.count + 1}\r\nUNSUB {self.count + 1} 1\r\n".encode())
        return self._exchange(subject, payload, None, answer_to, subscription)

    def batch(self, subject: str, payload: bytes) -> list[Message] | None:
        """Like `request`, for several answers; the last one has a status. None if another server got the request.

        Of the servers that handle a subject, NATS picks one at random. Only the request's trace says which.
        """
        self.count += 1
        answer_to, trace_to = f"{self.inbox}.{self.count}", f"{self.inbox}.{self.count}-trace"
        self.publish(subject, payload, {"Nats-Trace-Dest": trace_to}, answer_to)
        answers, traced, messages = list[Message](), False, self._messages()
        while not (traced and answers and answers[-1].status):
            inbox, _, message = next(messages)
            if inbox == answer_to:
                answers.append(_handled(subject, message))
            elif inbox == trace_to:
                trace, traced = json.loads(message.payload), True
                if trace.get("hops") or trace["server"]["id"] != self.info["server_id"]:
                    return None
        return answers

    def publish(self, subject: str, payload: bytes, headers: Mapping[str, str] | None, answer_to: str = "") -> None:
        """Send a message; do not wait for an answer."""
        self.tcp.send(_frame(subject, payload, answer_to, headers))

    def _exchange(
        self, subject: str, payload: bytes, headers: Mapping[str, str] | None, answer_to: str, subscription: bytes
    ) -> Message:
        """Publish a request, and return its answer. Others are late answers to earlier requests."""
        self.publish(subject, payload, headers, answer_to)
        return next(
            _handled(subject, message)
            for inbox, its_subscription, message in self._messages()
            if its_subscription == subscription and (subscription != b"1" or inbox == answer_to)
        )

    def _messages(self) -> Iterator[tuple[str, bytes, Message]]:
        """Yield the subject, the subscription and the content of each message that arrives, until the time is over."""
        deadline = time.monotonic() + self.tcp.timeout_s
        while True:
            line = self.tcp.line()
            words = line.split()
            if words[:1] == [b"PING"]:
                self.tcp.send(b"PONG\r\n")
                self.tcp.expect_within(deadline - time.monotonic())
            elif words[:1] == [b"-ERR"]:
                raise ConnectionError(line.decode(errors="replace"))
            elif words[:1] in ([b"MSG"], [b"HMSG"]):
                body = self.tcp.exactly(int(words[-1]) + 2)[:-2]
                without_answer_to = 5 if words[0] == b"HMSG" else 4
                message = _message(body, int(words[-2]) if words[0] == b"HMSG" else 0)
                if len(words) > without_answer_to:
                    message = replace(message, answer_to=words[3].decode())
                yield words[1].decode(), words[2], message

    def close(self) -> None:
        """Disconnect; never raises."""
        self.tcp.close()


def _frame(subject: str, payload: bytes, answer_to: str, headers: Mapping[str, str] | None = None) -> bytes:
    if not headers:
        return f"PUB {subject} {answer_to} {len(payload)}\r\n".encode() + payload + b"\r\n"
    head = "NATS/1.0\r\n" + "".join(f"{name}: {value}\r\n" for name, value in headers.items()) + "\r\n"
    sizes = f"{len(head)} {len(head) + len(payload)}"
    return f"HPUB {subject} {answer_to} {sizes}\r\n{head}".encode() + payload + b"\r\n"


def _handled(subject: str, answer: Message) -> Message:
    """Return the answer; raises DefiniteError if it says that no server handles the subject."""
    if answer.status == 503 and not answer.payload:
        raise DefiniteError(f"no server handles {subject} (no responders)")
    return answer


def _message(body: bytes, head_size: int) -> Message:
    head, payload = body[:head_size].decode(errors="replace"), body[head_size:]
    first, *lines = head.split("\r\n")
    status = first.removeprefix("NATS/1.0").split()
    pairs = (line.partition(":") for line in lines if line)
    return Message(int(status[0]) if status else 0, {name: value.strip() for name, _, value in pairs}, payload)


class JetStreamClient(Client):
    """One logical process, connected to one server. Any replica answers `direct` reads. `open` calls `opened`."""

    stream = STREAM
    shape: Mapping[str, Any] = {
        "subjects": [f"$KV.{BUCKET}.>"],
        "retention": "limits",
        "discard": "new",
        "max_msgs_per_subject": 1,
        "allow_direct": True,
        "allow_rollup_hdrs": True,
        "deny_delete": True,
    }
    """The configuration that makes the stream a key-value bucket."""
    history = 1
    """How many values of each key the bucket keeps."""
    repeats: Repeats | None = None
    """For `publish=repeated`: what to send again."""
    filler_bytes = 0
    """How much to add to the Raft log with each write, so that the servers compact it sooner."""

    def __init__(
        self, node: Node, *, direct: bool, replicas: int, opened: Callable[[JetStreamClient], object] | None = None
    ) -> None:
        self.node = node
        self.direct = direct
        self.replicas = replicas
        self.opened = opened
        self.connection: NatsConnection | None = None

    def open(self) -> None:
        with _pause_if_unhandled():
            self.connection = NatsConnection(self.node.reach("client"), timeout_s=self.timeout_s)
        if self.opened is not None:
            self.opened(self)

    def close(self) -> None:
        if self.connection is not None:
            self.connection.close()
            self.connection = None

    @property
    def connected(self) -> NatsConnection:
        """The open connection, with this client's timeout."""
        assert self.connection is not None
        self.connection.tcp.timeout_s = self.timeout_s
        return self.connection

    def create(self) -> str:
        """Create the stream unless it exists; return the name of its Raft group, or "" if it has one replica."""
        config = {"name": self.stream, "storage": "file", "num_replicas": self.replicas, **self.shape}
        if "max_msgs_per_subject" in config:
            config["max_msgs_per_subject"] = self.history
        if self.repeats is None:
            answer = self._create(config)
        else:
            try:
                answer = self._create({**config, "duplicate_window": WINDOW_S * 10**9})
            except JetStreamError as error:
                if error.code != INVALID_CONFIG:
                    raise
                answer = self._create(config)  # the user's own server limits the window
            self.repeats.window_s = answer["config"].get("duplicate_window", 0) / 1e9
        return str(answer.get("cluster", {}).get("raft_group", ""))

    def _create(self, config: Mapping[str, Any]) -> Any:
        return self.ask(f"$JS.API.STREAM.CREATE.{self.stream}", json.dumps(config).encode())

    def compact(self) -> None:
        """Let all replicas of the stream take a snapshot and compact their Raft logs, by filling these up."""
        subject = f"{self.shape['subjects'][0][:-1]}filler"
        for _ in range(LOG_BYTES // MESSAGE_BYTES):
            self.connected.publish(subject, filler(MESSAGE_BYTES), None)
        self.ask(subject, filler(MESSAGE_BYTES))
        self.ask(f"$JS.API.STREAM.PURGE.{self.stream}", json.dumps({"filter": subject}).encode())

    def contents(self) -> str:
        """Return a digest of all messages that the connected server's replica holds, with their sequence numbers."""
        digest, last = hashlib.sha256(), 0
        while True:
            count = 0
            for message in self._own_messages(last + 1):
                if message.status in (204, 404):
                    break
                if message.status:
                    raise JetStreamError(message.status, "the replica cannot be read")
                last, count = int(message.headers["Nats-Sequence"]), count + 1
                digest.update(f"{last} {message.headers['Nats-Subject']} {len(message.payload)} ".encode())
                digest.update(message.payload)
            if count < BATCH:
                return digest.hexdigest()[:12]

    def _own_messages(self, first: int) -> list[Message]:
        """Return a batch from the connected server's replica. Each replica answers, but not right after a start."""
        request = json.dumps({"seq": first, "batch": BATCH}).encode()
        for _ in range(TRIES_FOR_OWN_REPLICA):
            if messages := self.connected.batch(f"$JS.API.DIRECT.GET.{self.stream}", request):
                return messages
        raise JetStreamError(503, "only the replicas of other servers answer")

    def drop_history(self) -> None:
        """Drop all but the newest message of each subject, and the write that showed that the cluster was ready.

        So the stream begins with messages that are dropped, as one that has existed for long. Keys with `history`
        messages stay as they are: they may have had older ones, and 2.15.3 brings those back if it is killed later.
        """
        state = self.ask(f"$JS.API.STREAM.INFO.{self.stream}", b'{"subjects_filter": ">"}')["state"]
        done = False
        try:
            for subject, count in state.get("subjects", {}).items():
                keep = 0 if subject.endswith(f".{READY}") else 1
                if keep < count < self.history:
                    request = json.dumps({"filter": subject, "keep": keep}).encode()
                    self.ask(f"$JS.API.STREAM.PURGE.{self.stream}", request)
            done = True
        finally:
            if self.repeats is not None:
                self.repeats.forget(for_good=not done)  # a request without an answer may be executed later

    def invoke(self, op: Invocation) -> Reply:
        match op.f:
            case "read" | "get":
                return self.read_or_empty(lambda: self._read(op.key), None)
            case "write" | "put":
                return Reply(None, self._write(op.key, op.value))
            case "delete":
                answer = self.ask(_subject(op.key), b"", {"KV-Operation": "DEL"})
                return Reply(None, {"revision": answer["seq"], "asked": self.node.name})
            case "cas" if isinstance(op.value, tuple) and op.value[0] is None:
                return create(self, op)
            case "cas" | "append" | "incr":
                return change(self, op)
            case _:
                raise DefiniteError(f"the JetStream client does not support the operation {op.f!r}")

    def read_or_empty(self, read: Callable[[], Reply], empty: Value) -> Reply:
        """Return the reply of `read`, or `empty` if the cluster reports for `GONE_S` that the stream does not exist.

        The stream was created before the first operation, and no client deletes it. If it is gone, all acknowledged
        writes are lost, and the reply must show that. A short "not found" is only an error.
        """
        began = time.monotonic()
        while True:
            try:
                return read()
            except JetStreamError as error:
                waited_s = time.monotonic() - began
                if error.code != NO_STREAM or waited_s > self.timeout_s:
                    raise
                if waited_s >= min(GONE_S, self.timeout_s / 2):
                    return Reply(empty, {"asked": self.node.name, "stream": "not found"})
                time.sleep(0.1)

    def _read(self, key: Value) -> Reply:
        latest = self._direct(key) if self.direct else self.latest(key)
        return Reply(latest.value, {"revision": latest.revision, "asked": self.node.name})

    def latest(self, key: Value) -> Versioned:
        """Read from the stream's leader."""
        try:
            body = json.dumps({"last_by_subj": _subject(key)}).encode()
            answer = self.ask(f"$JS.API.STREAM.MSG.GET.{STREAM}", body)["message"]
        except JetStreamError as error:
            if error.code == NO_MESSAGE:
                return Versioned(None, 0)
            raise
        deleted = b"KV-Operation: DEL" in base64.b64decode(answer.get("hdrs", ""))
        data = base64.b64decode(answer.get("data", ""))
        return Versioned(None if deleted else freeze(json.loads(data)), answer["seq"])

    def write_if(self, key: Value, value: Value, revision: int) -> Mapping[str, Value] | None:
        """Write if the key still has this revision; return None if it does not."""
        try:
            return self._write(key, value, {"Nats-Expected-Last-Subject-Sequence": str(revision)})
        except JetStreamError as error:
            if error.code in WRONG_LAST_SEQUENCE:
                return None
            raise

    def _write(self, key: Value, value: Value, headers: Mapping[str, str] | None = None) -> Mapping[str, Value]:
        subject, payload = _subject(key), json.dumps(value).encode()
        answer = self.ask(subject, payload, headers) if headers else self.send(subject, payload)
        if self.filler_bytes and self.connection is not None:
            self.connection.publish(_subject("filler"), filler(self.filler_bytes), None)
        return {"revision": answer["seq"], "asked": self.node.name}

    def send(self, subject: str, payload: bytes) -> Any:
        """Publish a message and return JetStream's answer; with `repeats`, also send an older message again."""
        if self.repeats is None:
            return self.ask(subject, payload)
        message = subject, payload, {"Nats-Msg-Id": secrets.token_hex(8)}
        sent_s = time.monotonic()
        answer = self.ask(*message)
        self.repeats.add(answer["seq"], message, sent_s)
        again = self.repeats.next()
        if again is not None and self.connection is not None:
            self.connection.publish(*again)
        return answer

    def _direct(self, key: Value) -> Versioned:
        """Read from any replica; the value may be stale."""
        message = self.connected.request(f"$JS.API.DIRECT.GET.{STREAM}.{_subject(key)}")
        if message.status == 404:
            return Versioned(None, 0)
        if message.status:
            raise JetStreamError(message.status, message.payload.decode(errors="replace"))
        deleted = message.headers.get("KV-Operation") == "DEL"
        sequence = int(message.headers["Nats-Sequence"])
        return Versioned(None if deleted else freeze(json.loads(message.payload)), sequence)

    def ask(self, subject: str, payload: bytes, headers: Mapping[str, str] | None = None) -> Any:
        """Send a request or a message to JetStream and return its JSON answer; raises JetStreamError for an error."""
        with _pause_if_unhandled():
            message = self.connected.request(subject, payload, headers)
        return answer_of(message)

    def ask_all(self, subject: str, payloads: Sequence[bytes]) -> list[Message]:
        """Send several requests at once and return the answers, for `answer_of`."""
        with _pause_if_unhandled():
            return self.connected.request_all(subject, payloads)


@contextlib.contextmanager
def _pause_if_unhandled() -> Generator[None]:
    try:
        yield
    except DefiniteError:
        time.sleep(UNREADY_S)
        raise


def answer_of(message: Message) -> Any:
    """Return JetStream's JSON answer; raises JetStreamError for an error, or DefiniteError if it had no effect."""
    answer: Any = json.loads(message.payload)
    if "error" in answer:
        error = answer["error"]
        code, description = int(error.get("err_code", error.get("code", 0))), str(error.get("description", ""))
        if code == TOO_MANY_REQUESTS:
            raise DefiniteError(description)
        if code == NO_LEADER:
            time.sleep(UNREADY_S)
        raise JetStreamError(code, description)
    return answer


@cache
def filler(size: int) -> bytes:
    """Return bytes that cannot be compressed, always the same."""
    return random.Random(size).randbytes(size)


def token_of(key: Value) -> str:
    """Return a key as part of a subject: integers and simple words unchanged, other keys encoded.

    >>> token_of(7), token_of("ready-1"), token_of("7")
    ('7', 'ready-1', '=Ijci')
    """
    text = str(key)
    plain = isinstance(key, int) and not isinstance(key, bool)
    if isinstance(key, str):
        plain = key.isascii() and key[:1].isalpha() and all(c.isalnum() or c in "-_" for c in key)
    return text if plain else "=" + base64.urlsafe_b64encode(json.dumps(key).encode()).decode().rstrip("=")


def _subject(key: Value) -> str:
    return f"$KV.{BUCKET}.{token_of(key)}"
