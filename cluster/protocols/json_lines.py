"""The JSON-lines client protocol: each line is a request or an answer, with Jepsen's names for outcomes.

    -> {"id": 1, "f": "write", "key": 3, "value": 17}
    <- {"id": 1, "type": "ok", "result": null, "meta": {"term": 4}}
    <- {"id": 1, "type": "fail", "error": "no leader is known; nothing was sent"}      certainly no effect
    <- {"id": 1, "type": "info", "error": "the leader changed"}                        outcome unknown

It works over a TCP connection, or over stdin and stdout of a program. See docs/reference/client-protocol.md.
"""

import json
import time
from abc import abstractmethod
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.protocols.program import Program, close_programs
from capsize.cluster.protocols.stream import Stream
from capsize.credentials import note_command
from capsize.errors import AdapterError, DefiniteError, NotLeader
from capsize.history.operation import Invocation, Reply, RequestId, freeze
from capsize.history.unknown_replies import UnknownReply
from capsize.masking import masked


class NotKnown(Exception):
    """The outcome is unknown: the answer was `info`, or not valid."""


def is_answer(error: BaseException | None) -> bool:
    """Return whether a client program gave this error as its answer, which shows that the program has started."""
    return isinstance(error, DefiniteError | NotKnown)


def request_line(number: int, op: Invocation, **fields: float) -> bytes:
    """Return the request line for `op`. Generated clients rely on the order of its keys.

    >>> request_line(1, Invocation("cas", "x", (1, 2)))
    b'{"id": 1, "f": "cas", "key": "x", "value": [1, 2]}\\n'
    """
    request: dict[str, Any] = {"id": number, **fields, "f": op.f, "key": op.key, "value": op.value}
    if isinstance(op.request_id, RequestId):
        request["request_id"] = op.request_id._asdict()
    return json.dumps(request).encode() + b"\n"


def load_answer(line: bytes) -> dict[str, Any]:
    """Return the answer in a line; raises NotKnown unless it has a number as `id`, and a `type`."""
    text = line.decode("utf-8-sig", errors="replace")  # a damaged value is evidence
    try:
        answer: dict[str, Any] = json.loads(text)
        if isinstance(answer["id"], int | float) and "type" in answer:
            return answer
    except ValueError, KeyError, TypeError, RecursionError:
        pass
    raise NotKnown(f'{masked(text)[:200].strip()!r} is not a valid answer; expected {{"id": NUMBER, "type": …}}')


def parse_reply(answer: Mapping[str, Any]) -> Reply:
    """Return the reply in an answer. Raises DefiniteError for `fail`, NotKnown for `info` and for an invalid answer."""
    _require_ok(answer)
    meta = answer.get("meta") or {}
    if not isinstance(meta, dict):
        raise NotKnown(f"meta is {meta!r}; expected an object")
    return Reply(freeze(answer.get("result")), {str(name): freeze(value) for name, value in meta.items()})


def _require_ok(answer: Mapping[str, Any]) -> None:
    if (kind := answer["type"]) == "ok":
        return
    error = str(answer.get("error", "no reason was given"))
    if isinstance(file := answer.get("unlisted"), str):
        error = str(UnknownReply(error, file))
    if kind == "fail":
        raise NotLeader(error) if answer.get("not_leader") is True else DefiniteError(error)
    raise NotKnown(error if kind == "info" else f"type {kind!r}; expected ok, fail or info")


def answer_to(number: int, next_line: Callable[[], bytes]) -> dict[str, Any]:
    """Return the answer to the last request, `number`, and skip late answers to earlier ones."""
    while (answer := load_answer(next_line()))["id"] < number:
        continue
    if answer["id"] != number:
        raise NotKnown(f"an answer to request {answer['id']!r}, which does not exist (the last one is {number})")
    return answer


class LineClient(Client):
    """Base class of the clients that speak the protocol."""

    def invoke(self, op: Invocation) -> Reply:
        return parse_reply(self._exchange(op))

    def request(self, f: str, value: Any = None) -> Any:
        """Send a request other than an operation, such as "members"; return the `result` of the answer.

        Raises DefiniteError for `fail`, NotKnown for `info` and for an invalid answer.
        """
        answer = self._exchange(Invocation(f, None, value))
        _require_ok(answer)
        return answer.get("result")

    def ask(self, question: str) -> dict[str, Any]:
        """Like `request`, for a result that is an object, such as that of "status".

        Raises AdapterError for `ok` without an object: that is a bug in the program, so waiting does not help.
        """
        result = self.request(question)
        if not isinstance(result, dict):
            shown = json.dumps(result)
            raise AdapterError(f"{shown} is not a valid answer to {question}; expected ok with an object as result")
        return result

    @abstractmethod
    def _exchange(self, op: Invocation) -> dict[str, Any]:
        """Send a request and return its answer; raises TimeoutError if that takes longer than `timeout_s`."""


class JsonLinesClient(LineClient):
    """The protocol over a TCP connection to `address`."""

    number = 0

    def __init__(self, address: tuple[str, int]) -> None:
        self.address = address
        self._stream: Stream | None = None

    def open(self) -> None:
        self._stream = Stream(self.address, self.timeout_s)

    def close(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.close()

    def _exchange(self, op: Invocation) -> dict[str, Any]:
        if (stream := self._stream) is None:
            raise DefiniteError("not connected")
        self.number += 1
        stream.timeout_s = self.timeout_s
        stream.send(request_line(self.number, op))
        return answer_to(self.number, stream.line)


class ClientOfProgram(LineClient):
    """Base class of the clients that talk to a program.

    The first request is {"f": "open"}: the program answers `ok` when it is connected, or `fail`. So its start does not
    count as time of an operation. If it ends, the last error on its stderr becomes part of the error.
    """

    start_s = 10.0  # enough for ten JVMs that start together
    is_concurrent: bool | None = None
    """Whether the program has declared that it answers concurrently; None until it has answered `open`."""

    def open(self) -> None:
        limit_s = self.timeout_s + self.start_s
        try:
            answer = self._exchange_until(Invocation("open"), time.monotonic() + limit_s)
        except TimeoutError:
            raise TimeoutError(f"the client program did not answer `open` within {limit_s:g} s") from None
        self.is_concurrent = answer.get("concurrent") is True
        _require_ok(answer)

    def _exchange(self, op: Invocation) -> dict[str, Any]:
        return self._exchange_until(op, time.monotonic() + self.timeout_s + Program.late_s)

    @abstractmethod
    def _exchange_until(self, op: Invocation, deadline: float) -> dict[str, Any]:
        """Like `_exchange`, with a time of `time.monotonic`."""

    def _timeout(self) -> TimeoutError:
        return TimeoutError(f"the client program did not answer within {self.timeout_s:g} s")


class ProgramClient(ClientOfProgram):
    """The protocol over stdin and stdout of the program `argv`, which runs in the folder `cwd` on this machine.

    Each logical process starts its own program.
    """

    def __init__(self, argv: Sequence[str], *, cwd: Path | None = None, env: Mapping[str, str] | None = None) -> None:
        self.env = dict(env or {})
        self.argv = tuple(argv)
        self.cwd = cwd
        note_command(self.argv, self.env, cwd or Path())
        self.program: Program | None = None
        self.own_timeout_s = 0.0
        """The timeout that the running program got at its start."""

    @property
    def is_running(self) -> bool:
        """Whether the program was started, and has not ended."""
        return (program := self.program) is not None and program.is_running

    def open(self) -> None:
        if not self.is_running:
            self.close()
            self.own_timeout_s = self.timeout_s
            self.program = Program(self.argv, self.cwd, {**self.env, "CAPSIZE_TIMEOUT_S": f"{self.timeout_s:g}"})
        super().open()

    def close(self) -> None:
        program, self.program = self.program, None
        if program is not None:
            close_programs([program])

    def _exchange_until(self, op: Invocation, deadline: float) -> dict[str, Any]:
        if (program := self.program) is None:
            raise DefiniteError("the client program has ended")

        def next_line() -> bytes:
            if (line := program.read_line(deadline)) is None:
                raise self._timeout()
            return line

        number = program.lines_written + 1
        program.write_line(request_line(number, op), deadline)
        return answer_to(number, next_line)
