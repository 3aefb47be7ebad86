"""A client program that answers concurrently, and so serves all clients of its node.

Each client has a numbered connection of the program. A connection is what a whole program is otherwise: it gets one
request at a time, and goes to the next client, with an `open`, only when the last request has been answered.
"""

import itertools
import queue
import threading
import time
from dataclasses import dataclass
from typing import Any

from capsize.cluster.protocols.json_lines import ClientOfProgram, NotKnown, load_answer, request_line
from capsize.cluster.protocols.program import Program, close_programs
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation
from capsize.supervisor import SupervisedThread

IDLE_S = 30.0
"""A program without a client ends once it has printed nothing for this long."""
OVERDUE_S = 2.0
"""A program gets no new clients once it has owed an answer for twice the request's timeout, and this much more."""


@dataclass(frozen=True, slots=True)
class _Request:
    connection: Connection
    overdue_at_s: float


class SharedProgram:
    """Takes over a `program` that has answered its first `open`, on connection 0. Safe from any thread."""

    def __init__(self, program: Program) -> None:
        self.program = program
        self._ids = itertools.count(program.lines_written + 1)
        self._unanswered: dict[int, _Request] = {}
        self._open: set[Connection] = set()
        self._is_retired = False
        """Whether the program ends with its last client."""
        self._lock = threading.Lock()
        SupervisedThread("client program", self._read).start()

    def connect(self) -> Connection | None:
        """Return an unused connection; None if the program has ended, or hangs in a request."""
        with self._lock:
            requests, now_s = self._unanswered.values(), time.monotonic()
            self._is_retired |= not self.program.is_running or any(each.overdue_at_s < now_s for each in requests)
            if not self._is_retired:
                used = {each.number for each in self._open} | {each.connection.number for each in requests}
                connection = Connection(self, next(number for number in itertools.count() if number not in used))
                self._open.add(connection)
                return connection
        self._end_if_unused()
        return None

    def send(self, connection: Connection, op: Invocation, deadline: float) -> None:
        """Send a request, whose answer goes to `connection.answers`."""
        timeout_s = connection.timeout_s
        with self._lock:
            if connection not in self._open:
                raise DefiniteError("not connected")
            number = next(self._ids)
            self._unanswered[number] = _Request(connection, deadline + timeout_s + OVERDUE_S)
        line = request_line(number, op, connection=connection.number, timeout_s=round(timeout_s, 6))
        self.program.write_line(line, deadline)

    def disconnect(self, connection: Connection) -> None:
        """Take a connection back."""
        with self._lock:
            self._open.discard(connection)
        if self._is_retired:
            self._end_if_unused()

    def _end_if_unused(self) -> None:
        with self._lock:
            if self._open:
                return
            self._is_retired = True
        close_programs([self.program])

    def _read(self) -> None:
        try:
            while True:  # until the program ends
                line = self.program.read_line(time.monotonic() + IDLE_S)
                if line is None:
                    self._end_if_unused()
                else:
                    self._deliver(line)
        except OSError as error:
            self._is_retired = True
            self._fail_all(error)

    def _deliver(self, line: bytes) -> None:
        try:
            answer = load_answer(line)
        except NotKnown as error:  # it may be the answer to any request
            self._fail_all(error)
            return
        with self._lock:
            request = self._unanswered.pop(answer["id"], None)
        if request is not None:
            request.connection.answers.put(answer)

    def _fail_all(self, error: Exception) -> None:
        with self._lock:
            for request in self._unanswered.values():
                request.connection.answers.put(type(error)(*error.args))


class Connection(ClientOfProgram):
    """One client of a shared program."""

    def __init__(self, shared: SharedProgram, number: int) -> None:
        self.number = number
        self.answers: queue.SimpleQueue[dict[str, Any] | Exception] = queue.SimpleQueue()
        self._shared = shared
        self._is_owed = False

    def close(self) -> None:
        self._shared.disconnect(self)
        self.answers.put(ConnectionResetError("the client was closed"))  # another thread may still wait

    def _exchange_until(self, op: Invocation, deadline: float) -> dict[str, Any]:
        if self._is_owed:
            self._next_answer(deadline)  # the late one of the last request
        self._shared.send(self, op, deadline)
        self._is_owed = True
        return self._next_answer(deadline)

    def _next_answer(self, deadline: float) -> dict[str, Any]:
        try:
            answer = self.answers.get(timeout=min(max(0.0, deadline - time.monotonic()), threading.TIMEOUT_MAX))
        except queue.Empty:
            raise self._timeout() from None
        if isinstance(answer, Exception):
            raise answer
        self._is_owed = False
        return answer
