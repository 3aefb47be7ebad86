"""Clients that any thread may borrow for one request: a few for each node."""

import contextlib
import math
import threading
from collections.abc import Callable, Generator, Mapping, Sequence

from capsize.errors import StoreError
from capsize.test.clients.worker import Worker, close_clients
from capsize.waiter import IDLE, Waiter

MAX_LANES = 64
"""The most requests that may be open on one node."""


class Lanes:
    """Lends workers, which `new_worker` makes for a node. Safe from any thread.

    A client connects again if its node has another of the `pids`: on the old connection, its request would be lost.
    """

    def __init__(self, nodes: Sequence[str], new_worker: Callable[[str], Worker], pids: Mapping[str, int]) -> None:
        self._pids, self._new_worker = pids, new_worker
        self.start_s = 0.0
        """How long the last client program took to start. One that is not reused starts again after each failure."""
        self._idle: dict[str, list[Worker]] = {node: [] for node in nodes}
        self._busy: dict[str, set[Worker]] = {node: set() for node in nodes}
        self._connected_to: dict[Worker, int | None] = {}
        self._queues: dict[str, dict[Waiter, float]] = {node: {} for node in nodes}
        """The threads that wait for a client, each with the time at which it began."""
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def lend(self, node: str, waiter: Waiter) -> Generator[Worker | None]:
        """Yield a worker of the node as soon as one is free; None if `waiter` is cancelled first."""
        if (worker := self._borrow(node, waiter)) is None:
            yield None
            return
        try:
            if (pid := self._pids.get(node)) != self._connected_to.get(worker):
                self._connected_to[worker] = pid
                worker.close()
            yield worker
            self.start_s = worker.open_ns / 1e9
        finally:
            with self._lock:
                if worker in self._busy[node]:
                    self._busy[node].remove(worker)
                    self._idle[node].append(worker)
                self._wake_next(node)

    def count_idle(self, node: str) -> int:
        """Return how many clients of the node wait for a request."""
        return len(self._idle[node])

    def close(self) -> None:
        """Give the open requests an unknown outcome, and disconnect."""
        with self._lock:
            closed = [idle.pop() for idle in self._idle.values() for _ in range(len(idle))]
            for busy in self._busy.values():
                while busy:
                    closed.append(busy.pop())
                    with contextlib.suppress(StoreError):  # the recorder keeps it
                        closed[-1].retire()
        close_clients(closed)

    def _borrow(self, node: str, waiter: Waiter) -> Worker | None:
        own, queue, idle = waiter.child(), self._queues[node], self._idle[node]
        borrowed: list[Worker] = []

        def take() -> bool:
            with self._lock:
                is_next = min(queue, key=queue.__getitem__) is own
                if is_next and len(self._busy[node]) < MAX_LANES and not own.is_cancelled:
                    borrowed.append(idle.pop() if idle else self._new_worker(node))
                    self._busy[node].update(borrowed)
            return bool(borrowed)

        with self._lock:
            queue[own] = own.now_s()
        try:
            return borrowed[0] if own.until(take, math.inf, IDLE) else None
        finally:
            with self._lock:
                del queue[own]
                self._wake_next(node)

    def _wake_next(self, node: str) -> None:
        if queue := self._queues[node]:
            min(queue, key=queue.__getitem__).wake()
