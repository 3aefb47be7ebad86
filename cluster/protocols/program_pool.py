"""Keeps client programs running from one client to the next, for programs that reconnect by themselves.

Each outcome but `ok` ends a client. If every next one had to start a JVM, or import a large library, a fault would
leave the processors to starting clients, and few requests would reach the servers.
"""

import contextlib
import copy
import threading
import time
from collections.abc import Generator, Hashable
from typing import Any

from capsize.cluster.client import Client
from capsize.cluster.protocols.json_lines import ProgramClient
from capsize.errors import DefiniteError
from capsize.history.operation import Invocation, Reply
from capsize.supervisor import SupervisedThread

IDLE_S = 30.0
"""The idle programs end once no client has taken or returned one for this long, or with capsize.

They all stay while the pool is in use: the load and the hooks need theirs again after the scenarios.
"""
EXPIRE_EVERY_S = 1.0


class ProgramPool:
    """Running programs without a client. Safe from any thread."""

    def __init__(self) -> None:
        self._idle: dict[ProgramClient, Hashable] = {}
        """Each program with its key, the one that has waited longest first."""
        self._used_s = 0.0
        self._is_expiring = False
        self._lock = threading.Lock()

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
        """End the programs that have no client."""
        with self._lock:
            idle, self._idle = self._idle, {}
        ProgramClient.close_all(idle)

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
            ProgramClient.close_all(expired)


class PooledClient(Client):
    """Uses a program of `pool` that was started like the unopened `model`, or starts one.

    Each client begins with the request `open`. A program answers in order, so by then it has finished its last request.
    """

    start_s = ProgramClient.start_s
    reuses_program = True

    def __init__(self, pool: ProgramPool, model: ProgramClient) -> None:
        self._pool = pool
        self._model = model
        self._program: ProgramClient | None = None
        self._key = model.argv, tuple(model.env.items())
        self._in_use = False

    def open(self) -> None:
        used = self._pool.take(self._key, self.timeout_s)
        self._program = used or copy.copy(self._model)
        with self._using() as program:
            try:
                program.open()
            except TimeoutError:
                if used is not None:  # it hangs; a new one may still be starting, and gets a second chance
                    program.close()
                raise

    def invoke(self, op: Invocation) -> Reply:
        with self._using() as program:
            return program.invoke(op)

    def request(self, f: str, value: Any = None) -> Any:
        """Like `LineClient.request`."""
        with self._using() as program:
            return program.request(f, value)

    def close(self) -> None:
        program, self._program = self._program, None
        if program is None:
            return
        if self._in_use or not program.is_running:  # in use: another thread gave up on this client
            program.close()
        else:
            self._pool.put(self._key, program)

    @contextlib.contextmanager
    def _using(self) -> Generator[ProgramClient]:
        self._in_use = True
        try:
            program = self._program
            if program is None:
                raise DefiniteError("not connected")
            program.timeout_s = self.timeout_s
            try:
                yield program
            except TimeoutError:
                if program.own_timeout_s > self.timeout_s:  # it may keep trying for long, and delay the next client
                    program.close()
                raise
        finally:
            self._in_use = False
