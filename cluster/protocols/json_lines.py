"""The JSON-lines client protocol: each line is a request or an answer, with Jepsen's names for outcomes.

    -> {"id": 1, "f": "write", "key": 3, "value": 17}
    <- {"id": 1, "type": "ok", "result": null, "meta": {"term": 4}}
    <- {"id": 1, "type": "fail", "error": "no leader is known; nothing was sent"}      certainly no effect
    <- {"id": 1, "type": "info", "error": "the leader changed"}                        outcome unknown

It works over a TCP connection, or over stdin and stdout of a program. See docs/reference/client-protocol.md.
"""

import atexit
import contextlib
import json
import os
import select
import subprocess
import tempfile
import time
from abc import abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import IO, Any

from capsize.cluster.agent.startable import why_not_startable
from capsize.cluster.client import Client
from capsize.cluster.protocols.process_tree import kill_tree
from capsize.cluster.protocols.stream import Stream
from capsize.credentials import note_command
from capsize.errors import AdapterError, DefiniteError, NotLeader
from capsize.history.operation import Invocation, Reply, RequestId, freeze
from capsize.history.unknown_replies import UnknownReply
from capsize.masking import masked
from capsize.trace.logs.last_error import last_error

MAX_POLL_MS = 2**31 - 1
MAX_LINE = 1 << 24
STDERR_END = 4096
"""How many bytes at the end of stderr are searched for the reason why a program ended."""

_programs: set[subprocess.Popen[bytes]] = set()
"""The client programs that were not closed yet."""
os.register_at_fork(after_in_child=_programs.clear)


@atexit.register
def _kill_programs() -> None:
    """End the programs that pools keep. One that hangs notices neither its closed stdin nor the terminal's signals."""
    kill_tree(*_programs)


class NotKnown(Exception):
    """The outcome is unknown: the answer was `info`, or not valid."""


def is_answer(error: BaseException | None) -> bool:
    """Return whether a client program gave this error as its answer, which shows that the program has started."""
    return isinstance(error, DefiniteError | NotKnown)


def request_line(number: int, op: Invocation) -> bytes:
    """Return the request line for `op`.

    >>> request_line(1, Invocation("cas", "x", (1, 2)))
    b'{"id": 1, "f": "cas", "key": "x", "value": [1, 2]}\\n'
    """
    request: dict[str, Any] = {"id": number, "f": op.f, "key": op.key, "value": op.value}
    if isinstance(op.request_id, RequestId):
        request["request_id"] = op.request_id._asdict()
    return json.dumps(request).encode() + b"\n"


def parse_answer(line: bytes, number: int) -> Reply | None:
    """Return the reply to request `number`; None if the line answers an earlier request.

    Raises DefiniteError for `fail`, NotKnown for `info` and for an invalid answer.
    """
    answer = _ok_answer(line, number)
    if answer is None:
        return None
    meta = answer.get("meta") or {}
    if not isinstance(meta, dict):
        raise NotKnown(f"meta is {meta!r}; expected an object")
    return Reply(freeze(answer.get("result")), {str(name): freeze(value) for name, value in meta.items()})


def _ok_answer(line: bytes, number: int) -> dict[str, Any] | None:
    """Like `parse_answer`, but return the answer as it was sent."""
    try:
        answer: Any = json.loads(line)
        answered, kind = answer["id"], answer["type"]
    except ValueError, KeyError, TypeError:
        text = masked(line.decode(errors="replace"))[:200].strip()
        raise NotKnown(f'{text!r} is not a valid answer; expected {{"id": {number}, "type": …}}') from None
    if isinstance(answered, int) and answered < number:
        return None
    if answered != number:
        raise NotKnown(f"an answer to request {answered!r}, which does not exist (the last one is {number})")
    if kind == "ok":
        return dict(answer)
    error = str(answer.get("error", "no reason was given"))
    if isinstance(file := answer.get("unlisted"), str):
        error = str(UnknownReply(error, file))
    if kind == "fail":
        raise NotLeader(error) if answer.get("not_leader") is True else DefiniteError(error)
    raise NotKnown(error if kind == "info" else f"type {kind!r}; expected ok, fail or info")


class LineClient(Client):
    """Base class: numbers its requests, and skips late answers to earlier ones."""

    number = 0

    def invoke(self, op: Invocation) -> Reply:
        self._ask(op)
        while True:
            reply = parse_answer(self._line(), self.number)
            if reply is not None:
                return reply

    def request(self, f: str, value: Any = None) -> Any:
        """Send a request other than an operation, such as "members"; return the `result` of the answer.

        Raises DefiniteError for `fail`, NotKnown for `info` and for an invalid answer.
        """
        self._ask(Invocation(f, None, value))
        while True:
            answer = _ok_answer(self._line(), self.number)
            if answer is not None:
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

    def _ask(self, op: Invocation) -> None:
        self.number += 1
        self._send(request_line(self.number, op))

    @abstractmethod
    def _send(self, line: bytes) -> None:
        """Send a request; its answer must arrive within `timeout_s`."""

    @abstractmethod
    def _line(self) -> bytes:
        """Return the next line; raises TimeoutError if it comes too late."""


class JsonLinesClient(LineClient):
    """The protocol over a TCP connection to `address`."""

    def __init__(self, address: tuple[str, int]) -> None:
        self.address = address
        self._stream: Stream | None = None

    def open(self) -> None:
        self._stream = Stream(self.address, self.timeout_s)

    def close(self) -> None:
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.close()

    def _send(self, line: bytes) -> None:
        if self._stream is None:
            raise DefiniteError("not connected")
        self._stream.timeout_s = self.timeout_s
        self._stream.send(line)

    def _line(self) -> bytes:
        assert self._stream is not None
        return self._stream.line()


class ProgramClient(LineClient):
    """The protocol over stdin and stdout of the program `argv`, which runs in the folder `cwd` on this machine.

    Each logical process starts its own program. The first request is {"f": "open"}: the program answers `ok` when it is
    connected, or `fail`. So its start does not count as time of an operation. If it ends, the last error on its stderr
    becomes part of the error.
    """

    start_s = 10.0  # enough for ten JVMs that start together

    def __init__(self, argv: Sequence[str], *, cwd: Path | None = None, env: Mapping[str, str] | None = None) -> None:
        self.env = dict(env or {})
        self.argv = tuple(argv)
        self.cwd = cwd
        note_command(self.argv, self.env, cwd or Path())
        self._process: subprocess.Popen[bytes] | None = None
        self._stderr: IO[bytes] | None = None
        self._buffer = b""
        self._deadline = 0.0
        self.own_timeout_s = 0.0
        """The timeout that the running program got at its start."""

    @property
    def is_running(self) -> bool:
        """Whether the program was started, and has not ended."""
        return self._process is not None and self._process.poll() is None

    def open(self) -> None:
        if not self.is_running:
            self.close()
            self._start()
        self._ask(Invocation("open"))
        self._deadline += self.start_s
        try:
            while parse_answer(self._line(), self.number) is None:
                continue
        except TimeoutError:
            limit_s = self.timeout_s + self.start_s
            raise TimeoutError(f"the client program did not answer `open` within {limit_s:g} s") from None

    def _start(self) -> None:
        if problem := why_not_startable(self.argv[0], self.cwd):
            raise AdapterError(f"the client program {self.argv[0]} could not be started: {problem}")
        self._buffer, self.own_timeout_s = b"", self.timeout_s
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115 (lives as long as the program)
        environment = {**os.environ, **self.env, "CAPSIZE_TIMEOUT_S": f"{self.timeout_s:g}", "PYTHONUNBUFFERED": "1"}
        try:
            self._process = subprocess.Popen(
                self.argv,
                cwd=self.cwd,
                env=environment,
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self._stderr,
                process_group=0,
            )
        except OSError as error:
            self._stderr.close()
            raise AdapterError(f"the client program {self.argv[0]} could not be started: {error.strerror}") from error
        _programs.add(self._process)

    def close(self) -> None:
        self.close_all([self])

    @staticmethod
    def close_all(clients: Iterable[ProgramClient]) -> None:
        """Close several clients, with one search for the children of their programs."""
        running: dict[subprocess.Popen[bytes], IO[bytes] | None] = {}
        for client in clients:
            process, client._process = client._process, None
            if process is not None:
                running[process] = client._stderr
        kill_tree(*running)  # first: a script that sees the end of its input would leave orphans
        for process, stderr in running.items():
            _programs.discard(process)
            for stream in (process.stdin, process.stdout, stderr):
                if stream is not None:
                    with contextlib.suppress(OSError):
                        stream.close()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(2.0)

    def _send(self, line: bytes) -> None:
        process = self._process
        if process is None or process.poll() is not None:
            raise DefiniteError(f"the client program has ended{self._crash_output()}")
        assert process.stdin is not None
        self._deadline = time.monotonic() + self.timeout_s
        process.stdin.write(line)

    def _line(self) -> bytes:
        assert self._process is not None
        assert self._process.stdout is not None
        out = self._process.stdout.fileno()
        readable = select.poll()  # select() fails for descriptors from 1,024 on
        readable.register(out, select.POLLIN)
        while b"\n" not in self._buffer:
            left = self._deadline - time.monotonic()
            if left <= 0 or not readable.poll(min(left * 1000, MAX_POLL_MS)):
                raise TimeoutError(f"the client program did not answer within {self.timeout_s:g} s")
            part = os.read(out, 65536)
            if not part:
                raise ConnectionResetError(f"the client program ended{self._crash_output()}")
            self._buffer += part
            if len(self._buffer) > MAX_LINE:
                raise NotKnown("an answer of more than 16 MB")
        line, _, self._buffer = self._buffer.partition(b"\n")
        return line

    def _crash_output(self) -> str:
        """Return the exit code and the last error on stderr."""
        if self._process is None or self._stderr is None:
            return ""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(0.2)
        self._stderr.seek(0)
        error = last_error(self._stderr.read()[-STDERR_END:].decode(errors="replace"))
        return f" (code {self._process.returncode}{': ' + error if error else ''})"
