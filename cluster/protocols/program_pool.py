"""Keeps client programs running from one client to the next, for programs that reconnect by themselves.

Each outcome but `ok` ends a client. If every next one had to start a JVM, or import a large library, a fault would
leave the processors to starting clients, and few requests would reach the servers.
A program that answers concurrently serves all clients of its node at once (`shared_program.py`).
"""

import contextlib
import copy
import threading
import time
from collections.abc import Generator, Hashable, Iterable
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.cluster.protocols.program import Program, close_programs
from capsize.cluster.protocols.shared_program import Connection, SharedProgram
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply
from capsize.supervisor import SupervisedThread

IDLE_S = 30.0
"""The idle programs end once no client has taken or returned one for this long, or with capsize.

They all stay while the pool is in use: the load and the hooks need theirs again after the scenarios.
"""
EXPIRE_EVERY_S = 1.0
FIRST_START_S = ProgramClient.start_s / 2
"""How long a client waits for the program that another client has started, before it starts its own."""


class ProgramPool:
    """Running programs that can take a client. Programs with one key have one command. Safe from any thread."""

    def __init__(self) -> None:
        self._idle: dict[ProgramClient, Hashable] = {}
        """Each program with its key, the one that has waited longest first."""
        self._used_s = 0.0
        self._is_expiring = False
        self._shared: list[tuple[Hashable, SharedProgram]] = []
        self._starts: dict[Hashable, threading.Lock | None] = {}
        """None once a program with this key has shown that it answers one request at a time."""
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def first_start(self, key: Hashable) -> Generator[None]:
        """Let only one client at a time look for a program and start it, if that program may serve all."""
        lock = self._starts.setdefault(key, threading.Lock())
        if lock is None or not lock.acquire(timeout=FIRST_START_S):
            yield
            return
        if self._starts[key] is None:  # the clients that have waited start their programs together
            lock.release()
            yield
            return
        try:
            yield
        finally:
            lock.release()

    def note_sequential(self, key: Hashable) -> None:
        """Note that each client needs a program of its own."""
        self._starts[key] = None

    def share(self, key: Hashable, program: Program) -> Connection | None:
        """Let `program` serve all clients with this key; return the connection that its first `open` has used."""
        shared = SharedProgram(program)
        first = shared.connect()
        with self._lock:
            self._shared.append((key, shared))
        return first

    def connect(self, key: Hashable) -> Connection | None:
        """Return a connection of a shared program with this key, if one takes clients."""
        return next(filter(None, (shared.connect() for its, shared in self._shared if its == key)), None)

    def take(self, key: Hashable, timeout_s: float) -> ProgramClient | None:
        """Return a running program with this key: that with the shortest timeout of at least `timeout_s`."""
        while True:
            with self._lock:
                self._used_s = time.monotonic()
                fit = (each for each, its in self._idle.items() if its == key and each.own_timeout_s >= timeout_s)
                program = min(fit, key=lambda each: each.own_timeout_s, default=None)
                if program is None:
                    return None
                del self._idle[program]
            if program.is_running:
                return program
            program.close()

    def put(self, key: Hashable, program: ProgramClient) -> None:
        """Keep `program` for the next client with this key."""
        with self._lock:
            self._idle[program], self._used_s = key, time.monotonic()
            if not self._is_expiring:
                self._is_expiring = True
                SupervisedThread("idle programs", self._expire).start()

    def close_idle(self) -> None:
        """End the programs that have no client, and the shared ones."""
        with self._lock:
            idle, self._idle = self._idle, {}
            shared, self._shared = self._shared, []
        close_programs([*_programs_of(idle), *(each.program for _, each in shared)])

    def _expire(self) -> None:
        """Wait until no program is idle, and end them all if the pool is no longer used."""
        has_more = True
        while has_more:
            time.sleep(EXPIRE_EVERY_S)
            with self._lock:
                expired = list(self._idle) if time.monotonic() >= self._used_s + IDLE_S else []
                for program in expired:
                    del self._idle[program]
                has_more = self._is_expiring = bool(self._idle)
            close_programs(_programs_of(expired))


def _programs_of(clients: Iterable[ProgramClient]) -> list[Program]:
    return [client.program for client in clients if client.program is not None]


class PooledClient(Client):
    """Uses a program of `pool` that was started like the unopened `model`, or starts one.

    Each client begins with the request `open`. A program answers in order, so by then it has finished its last request.
    """

    start_s = ProgramClient.start_s
    reuses_program = True

    def __init__(self, pool: ProgramPool, model: ProgramClient) -> None:
        self._pool = pool
        self._model = model
        self._client: ProgramClient | Connection | None = None
        self._key = model.argv, tuple(model.env.items())
        self._in_use = False

    def open(self) -> None:
        self.close()
        with self._pool.first_start(self._key):
            self._client = self._pool.connect(self._key) or self._pool.take(self._key, self.timeout_s)
            if self._client is None:
                self._start()
                return
        with self._using() as client:
            try:
                client.open()
            except TimeoutError:  # it hangs; one that is still starting gets a second chance
                client.close()
                raise

    def _start(self) -> None:
        client = self._client = copy.copy(self._model)
        try:
            with self._using():
                client.open()
        finally:
            if client.is_concurrent is False:
                self._pool.note_sequential(self._key)
            elif client.is_concurrent and client.program is not None:
                self._client = self._pool.share(self._key, client.program)

    def invoke(self, op: Invocation) -> Reply:
        with self._using() as client:
            return client.invoke(op)

    def request(self, f: str, value: Any = None) -> Any:
        """Like `LineClient.request`."""
        with self._using() as client:
            return client.request(f, value)

    def close(self) -> None:
        client, self._client = self._client, None
        # in use: another thread gave up on this client
        if isinstance(client, ProgramClient) and client.is_running and not self._in_use:
            self._pool.put(self._key, client)
        elif client is not None:
            client.close()

    @contextlib.contextmanager
    def _using(self) -> Generator[ProgramClient | Connection]:
        self._in_use = True
        try:
            client = self._client
            if client is None:
                raise DefiniteError("not connected")
            client.timeout_s = self.timeout_s
            try:
                yield client
            except TimeoutError:
                if isinstance(client, ProgramClient) and client.own_timeout_s > self.timeout_s:
                    client.close()  # it may keep trying for long, and delay the next client
                raise
        finally:
            self._in_use = False
