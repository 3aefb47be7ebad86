"""The client for Maelstrom programs: each request has a number, which the answer repeats.

Whether an error is definite follows Maelstrom's table of error codes; a program's own codes are not definite.
"""

import contextlib
import json
from collections.abc import Mapping
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.cluster import READY_KEY
from capsize.cluster.protocols.stream import Stream
from capsize.errors import DefiniteError, UsageError
from capsize.history.operation import Invocation, Reply, Value, freeze

DEFINITE_CODES = frozenset({1, 10, 11, 12, 14, 20, 21, 22, 30})
NOT_SUPPORTED, NO_SUCH_KEY, PRECONDITION_FAILED = 10, 20, 22
NO_KEY = "no such key"
MAX_SHOWN = 200
MAX_POLLS = 1000
"""A read of a whole log gives up after this many answers."""

REQUESTS: Mapping[str, Mapping[str, tuple[str, str]]] = {
    "echo": {"echo": ("echo", "echo")},
    "unique-ids": {"generate": ("", "id")},
    "broadcast": {"read": ("", "messages"), "broadcast": ("message", "")},
    "g-set": {"read": ("", "value"), "add": ("element", "")},
    "g-counter": {"read": ("", "value"), "add": ("delta", "")},
    "pn-counter": {"read": ("", "value"), "add": ("delta", "")},
    "txn-append": {"txn": ("txn", "txn")},
    "txn-register": {"txn": ("txn", "txn")},
}
"""Workload -> operation -> the fields with the argument and the result. The first operation changes least."""
READY_ARGUMENTS: Mapping[str, Value] = {"txn": (("r", 0, None),), "echo": "ready?"}
"""Arguments for the request that checks whether a program is ready; an invalid one could crash it."""
SPARE_KEY = 1_000_000_000
"""A map is ready when it accepts a write of this key, which no workload uses. `read` proves less: sets have it, too."""
RESULTS: Mapping[str, tuple[type, ...]] = {
    "broadcast": (tuple,),
    "g-set": (tuple,),
    "g-counter": (int, float),
    "pn-counter": (int, float),
    "txn-append": (tuple,),
    "txn-register": (tuple,),
}
"""The type of the first answer in each workload; None is accepted, too: some programs send it for an empty list."""
MAELSTROMS_NAMES = {"": "lin-kv", "txn-append": "txn-list-append", "txn-register": "txn-rw-register"}
GUESS_S = 1.0
"""The timeout for each try to guess the workload that a program supports."""


class Indefinite(Exception):
    """An error after which the operation may have taken effect."""


class UnexpectedAnswer(Indefinite):
    """An answer without the expected fields."""


class NotSupportedError(DefiniteError):
    """The program does not know the request."""


class MaelstromClient(Client):
    """Sends the operations of `workload` to one node; "" means those of a map."""

    def __init__(
        self, address: tuple[str, int], node: str, workload: str = "", greeting: Mapping[str, Any] | None = None
    ) -> None:
        self.address = address
        self.node = node
        self.workload = workload
        self.requests = REQUESTS.get(workload, {})
        self.greeting = json.dumps(greeting) if greeting else ""
        self._stream: Stream | None = None
        self._number = 0

    def open(self) -> None:
        self._stream = Stream(self.address, self.timeout_s)
        self._stream.send(f"{self.node} {self.greeting}".rstrip().encode() + b"\n")

    def close(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.close()

    def invoke(self, op: Invocation) -> Reply:
        if op.key == READY_KEY:
            return self.first_answer()
        if op.f in self.requests:
            argument, result = self.requests[op.f]
            answer = self.ask({"type": op.f} | ({argument: op.value} if argument else {}), result)
            return reply(answer, answer.get(result))
        match op.f:
            case "read":
                answer = self.ask({"type": "read", "key": op.key}, "value")
                return reply(answer, answer.get("value"))
            case "write":
                return reply(self.ask({"type": "write", "key": op.key, "value": op.value}), None)
            case "cas":
                assert isinstance(op.value, tuple)
                answer = self.ask({"type": "cas", "key": op.key, "from": op.value[0], "to": op.value[1]})
                return reply(answer, answer["type"] == "cas_ok")
            case _:
                raise DefiniteError(f"the Maelstrom client does not support the operation {op.f!r}")

    def request(self, f: str, value: Any = None) -> Any:
        """Send the request of a hook, such as "members"; return the `value` of the answer."""
        return self.ask({"type": f, "value": value}).get("value")

    def first_answer(self) -> Reply:
        """Return the answer to a first, harmless request of the workload.

        Raises UsageError if the program supports another workload: its answers would look like anomalies.
        """
        try:
            return self.first_request()
        except (NotSupportedError, UnexpectedAnswer) as error:
            supported = next(filter(self._supports, ("", *REQUESTS, "kafka")), None)
            advice = "name its workload with -w, as in `capsize run -w broadcast` (docs/how-to/maelstrom.md)"
            if supported is not None:
                advice = f"it seems to speak another one: -w {MAELSTROMS_NAMES.get(supported, supported)}"
            wanted = MAELSTROMS_NAMES.get(self.workload, self.workload)
            raise UsageError(f"--workload: {self.node} does not speak {wanted} ({error}); {advice}") from None

    def first_request(self) -> Reply:
        """Send the workload's first request; raises UnexpectedAnswer if the answer belongs to another workload."""
        if not self.requests:
            return self.invoke(Invocation("write", SPARE_KEY, 0))
        word = next(iter(self.requests))
        answer = self.invoke(Invocation(word, 0, READY_ARGUMENTS.get(word)))
        expected = RESULTS.get(self.workload)
        if expected and answer.result is not None and not isinstance(answer.result, expected):
            raise UnexpectedAnswer(f"it answered {word} with {json.dumps(answer.result)[:MAX_SHOWN]}")
        return answer

    def _supports(self, workload: str) -> bool:
        """Return whether the program correctly answers the first request of another workload."""
        if workload == self.workload:
            return False
        client = MaelstromClient(self.address, self.node, workload)
        if workload == "kafka":
            client = LogClient(self.address, self.node)
        client.timeout_s = GUESS_S
        # A program may do anything with an unknown request.
        with contextlib.suppress(Exception), contextlib.closing(client):
            client.open()
            client.first_request()
            return True
        return False

    def ask(self, body: dict[str, Any], result: str = "") -> dict[str, Any]:
        """Send a request; return the body of the answer, which has the field `result`.

        "No such key" and "precondition failed" are answers, not errors.
        """
        if self._stream is None:
            raise DefiniteError("not connected")
        self._number += 1
        self._stream.timeout_s = self.timeout_s
        self._stream.send(json.dumps({**body, "msg_id": self._number}).encode() + b"\n")
        while True:
            message = json.loads(self._stream.line())
            if message["body"].get("in_reply_to") == self._number:
                break
        answer: dict[str, Any] = message["body"] | {"served_by": str(message.get("src", self.node))}
        kind = body["type"]
        if answer.get("type") == f"{kind}_ok" and (not result or result in answer):
            return answer
        if answer.get("type") != "error":
            expected = f"a message of type {kind}_ok" + (f" with {result!r}" if result else "")
            raise self.unexpected(kind, message["body"], expected)
        code, text = answer.get("code"), str(answer.get("text") or f"error {answer.get('code')}")
        if code == NO_SUCH_KEY and kind in ("read", "cas", "poll"):
            return answer | {"type": NO_KEY}
        if code == PRECONDITION_FAILED and kind == "cas":
            return answer | {"type": "precondition failed"}
        if code == NOT_SUPPORTED:
            raise NotSupportedError(text)
        raise DefiniteError(text) if code in DEFINITE_CODES else Indefinite(text)

    def unexpected(self, kind: str, answer: Any, expected: str) -> UnexpectedAnswer:
        """Return an error with the answer and the expected one."""
        return UnexpectedAnswer(
            f"{self.node} answered {kind} with {json.dumps(answer)[:MAX_SHOWN]}; expected {expected}"
        )


def reply(answer: Mapping[str, Any], result: Any) -> Reply:
    """Return the result, with the node that answered."""
    return Reply(freeze(result), {"served_by": answer["served_by"]})


class LogClient(MaelstromClient):
    """The client of the workload kafka: sends to logs, and polls from its own position, as a consumer does."""

    def __init__(self, address: tuple[str, int], node: str) -> None:
        super().__init__(address, node, "kafka")
        self.next: dict[int, int] = {}
        """Log -> the offset of the next poll."""

    def first_request(self) -> Reply:
        return reply(self.ask({"type": "list_committed_offsets", "keys": []}, "offsets"), None)

    def invoke(self, op: Invocation) -> Reply:
        if op.key == READY_KEY:
            return self.first_answer()
        assert isinstance(op.key, int)
        key = str(op.key)
        match op.f:
            case "send":
                answer = self.ask({"type": "send", "key": key, "msg": op.value}, "offset")
                return reply(answer, answer["offset"])
            case "poll":
                start = self.next.get(op.key, 0)
                answer, pairs = self._poll(key, start)
                self.next[op.key] = max([start, *(offset + 1 for offset, _ in pairs)])
                return Reply(freeze(pairs), {"served_by": answer["served_by"], "from": start})
            case "read":
                return self._whole(key)
            case "commit":
                done = {key: self.next[op.key] - 1} if self.next.get(op.key) else {}
                return reply(self.ask({"type": "commit_offsets", "offsets": done}), done.get(key))
            case "assign":
                answer = self.ask({"type": "list_committed_offsets", "keys": [key]}, "offsets")
                self.next[op.key] = answer["offsets"].get(key) or 0
                return reply(answer, answer["offsets"].get(key))
            case _:
                raise DefiniteError(f"a log does not support the operation {op.f!r}")

    def _poll(self, key: str, start: int) -> tuple[dict[str, Any], list[tuple[int, Any]]]:
        answer = self.ask({"type": "poll", "offsets": {key: start}}, "msgs")
        if answer["type"] == NO_KEY:
            return answer, []
        try:
            return answer, [(int(offset), message) for offset, message in answer["msgs"].get(key) or ()]
        except AttributeError, TypeError, ValueError:
            raise self.unexpected("poll", answer["msgs"], "{key: [[offset, message], …]}") from None

    def _whole(self, key: str) -> Reply:
        """Read a log from its beginning until a poll returns nothing new."""
        whole: list[tuple[int, Any]] = []
        for _ in range(MAX_POLLS):
            start = whole[-1][0] + 1 if whole else 0
            answer, pairs = self._poll(key, start)
            whole += pairs
            if not pairs or pairs[-1][0] < start:
                return Reply(freeze(whole), {"served_by": answer["served_by"], "from": 0})
        raise Indefinite(f"{self.node} answered {MAX_POLLS} polls of log {key} and still returned new entries")
