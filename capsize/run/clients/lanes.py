"""Clients that any thread may borrow for one request: a few for each node."""

import contextlib
import math
import threading
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from capsize.cluster.client import Client
from capsize.errors import DefiniteError, NotLeader, StoreError
from capsize.history.operation import Invocation, Outcome, Reply, thaw
from capsize.run.clients.worker import MakeClient, Worker, close_clients
from capsize.waiter import IDLE, Waiter

TOGETHER_S = 0.2
"""One of two simultaneous requests waits this long for the other, whose client may have to connect."""

NewWorker = Callable[[str, MakeClient], Worker]


class Answer(NamedTuple):
    """The outcome of a request. `is_refused`: the node itself said no, and not because another node leads."""

    outcome: Outcome
    result: Any = None
    node: str | None = None
    was_sent: bool = False
    is_refused: bool = False
    seconds: float = 0.0


NOT_SENT = Answer("fail")


class Lanes:
    """Sends and records requests. Safe from any thread.

    A client connects again if its node has another of the `pids`: on the old connection, its request would be lost.
    """

    def __init__(
        self, nodes: Sequence[str], per_node: int, connect: MakeClient, new_worker: NewWorker, pids: Mapping[str, int]
    ) -> None:
        self.per_node, self._pids = per_node, pids
        self.start_s = 0.0
        """How long the last client program took to start. One that is not reused starts again after each failure."""
        self._connect, self._new_worker = connect, new_worker
        self._idle: dict[str, list[_Lane]] = {node: [] for node in nodes}
        self._busy: dict[str, set[_Lane]] = {node: set() for node in nodes}
        self._queues: dict[str, dict[Waiter, float]] = {node: {} for node in nodes}
        """The threads that wait for a client, each with the time at which it began."""
        self._lock = threading.Lock()

    def perform(self, op: Invocation, node: str, waiter: Waiter, together: threading.Barrier | None = None) -> Answer:
        """Send one request when a client is free. With `together`, it leaves at the same instant as another one."""
        if (lane := self._borrow(node, waiter)) is None:
            return NOT_SENT
        try:
            lane.together, worker = together, lane.worker
            if (pid := self._pids.get(node)) != lane.pid:
                lane.pid = pid
                worker.close()
            began_s = waiter.now_s()
            outcome = worker.perform(op)
            self.start_s = worker.open_ns / 1e9
            is_refused = isinstance(worker.raised, DefiniteError) and not isinstance(worker.raised, NotLeader)
            result = thaw(worker.reply.result) if worker.reply else None
            return Answer(
                outcome or "info",
                result,
                node,
                worker.was_sent,
                is_refused and worker.was_sent,
                waiter.now_s() - began_s,
            )
        finally:
            with self._lock:
                if lane in self._busy[node]:
                    self._busy[node].remove(lane)
                    self._idle[node].append(lane)
                self._wake_next(node)

    def count_idle(self, node: str) -> int:
        """Return how many clients of the node wait for a request."""
        return len(self._idle[node])

    def close(self) -> None:
        """Give the open requests an unknown outcome, and disconnect."""
        with self._lock:
            for node, lanes in self._busy.items():
                while lanes:
                    lane = lanes.pop()
                    with contextlib.suppress(StoreError):  # the recorder keeps it
                        lane.worker.retire()
                    self._idle[node].append(lane)
            closed = [idle.pop().worker for idle in self._idle.values() for _ in range(len(idle))]
        close_clients(closed)

    def _borrow(self, node: str, waiter: Waiter) -> _Lane | None:
        own, queue, idle = waiter.child(), self._queues[node], self._idle[node]
        borrowed: list[_Lane] = []

        def take() -> bool:
            with self._lock:
                is_next = min(queue, key=queue.__getitem__) is own
                if is_next and len(self._busy[node]) < self.per_node and not own.is_cancelled:
                    borrowed.append(idle.pop() if idle else _Lane(self._connect, partial(self._new_worker, node)))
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


class _Lane:
    """A worker whose next request can wait for another one."""

    def __init__(self, connect: MakeClient, new_worker: Callable[[MakeClient], Worker]) -> None:
        self.together: threading.Barrier | None = None
        self.pid: int | None = None
        self.worker = new_worker(lambda node, process: _SimultaneousClient(connect(node, process), self))


class _SimultaneousClient(Client):
    """Waits at the last moment, when the request is recorded and the connection is open."""

    def __init__(self, client: Client, lane: _Lane) -> None:
        self.start_s, self.keeps_s = client.start_s, client.keeps_s
        self._client, self._lane = client, lane

    def open(self) -> None:
        self._client.timeout_s = self.timeout_s
        self._client.open()

    def invoke(self, op: Invocation) -> Reply:
        if (barrier := self._lane.together) is not None:
            with contextlib.suppress(threading.BrokenBarrierError):
                barrier.wait(TOGETHER_S)
        return self._client.invoke(op)

    def close(self) -> None:
        self._client.close()
