"""The final reads: every key on every node, until the node answers or its time is over."""

import contextlib
from collections import deque
from collections.abc import Callable, Collection, Iterable, Sequence

from capsize.cluster.client import GRACE_S
from capsize.errors import StoreError
from capsize.history.clock import Clock
from capsize.history.operation import Invocation
from capsize.supervisor import SupervisedThread
from capsize.test.clients.answer import Answer
from capsize.test.clients.worker import Worker, close_clients
from capsize.waiter import IDLE, Waiter

RETRY_S, POLL_S = 0.1, 0.2
REFUSED_ENOUGH = 30
"""Refusals in a row, `RETRY_S` apart, after which a node is taken not to serve a read: no election takes longer."""
NOT_LEADER_S = REFUSED_ENOUGH * RETRY_S
"""A node that forwards reads may answer `not_leader` for this long, until it knows the leader."""
READS_PER_CLIENT = 32
"""Fewer reads are not worth another client, which may have to start a program."""
SILENT_S = 2.0
"""A node that gives no answer for this long gets one more client."""


class FinalReads:
    """The `workers` of one node share its `requests`.

    A read that a node keeps refusing is skipped if another node answers it: perhaps only the leader serves reads. With
    `one_refusal`, the first such refusal is enough for all its keys. `LastRequests` asks again where followers serve.
    One `not_leader` is enough for a read of `leader_reads`, and for any read once the node has had `NOT_LEADER_S`.
    With `in_turns`, a read that fails is repeated after the others: their keys may be in groups that serve.
    """

    def __init__(
        self,
        requests: Sequence[Invocation],
        workers: Sequence[Worker],
        clock: Clock,
        waiter: Waiter,
        *,
        timeout_s: float,
        first_within_s: float,
        one_refusal: bool,
        in_turns: bool = False,
        leader_reads: Collection[str] = (),
    ) -> None:
        self._leader_reads = leader_reads
        self._first_not_leader_ns: dict[str, int] = {}
        self._in_turns = in_turns
        self._requests, self._workers, self._clock, self._waiter = requests, workers, clock, waiter
        self._timeout_s, self._first_within_s, self._one_refusal = timeout_s, first_within_s, one_refusal
        self._deadline_ns = clock.now_ns() + int(max(timeout_s, first_within_s) * 1e9)
        self._left = {worker.node: set(range(len(requests))) for worker in workers}
        """The numbers of the requests that each node still has to answer."""
        self._answered: set[int] = set()
        self._answered_ns = dict.fromkeys(self._left, clock.now_ns())
        self._given_up: set[str] = set()
        self._spares: dict[str, Worker] = {}

    def run(self, join_s: float, on_poll: Callable[[str], object], dead: Callable[[], Iterable[str]]) -> int:
        """Read, and return the number of missing answers. A request that is under way gets `join_s` more."""
        shares: dict[Worker, range] = {}
        for node in self._left:
            of_node = [worker for worker in self._workers if worker.node == node]
            del of_node[1 + len(self._requests) // READS_PER_CLIENT :]
            shares |= {worker: range(at, len(self._requests), len(of_node)) for at, worker in enumerate(of_node)}
        reading = {worker: self._launch(worker, share) for worker, share in shares.items()}
        while alive := [thread for thread in reading.values() if thread.is_alive()]:
            if self._clock.now_ns() >= self._deadline_ns + int(join_s * 1e9):
                break
            self._waiter.detached().join(alive, POLL_S, "the final reads")
            self._given_up.update(dead())
            for worker, share in shares.items():
                if worker.abandon_if_stuck():
                    reading[worker] = self._launch(worker, share)
                self._add_spare(worker)
            if silent := [node for node, left in self._left.items() if left]:
                on_poll(f"{self._missing():,} answers from {', '.join(silent)}")
        self._given_up.update(self._left)
        for spare in self._spares.values():
            with contextlib.suppress(StoreError):  # the recorder keeps it
                spare.retire()
        close_clients(list(self._spares.values()))
        return self._missing()

    def _missing(self) -> int:
        return sum(map(len, self._left.values()))

    def _add_spare(self, worker: Worker) -> None:
        """Give a silent node a client that waits until the deadline: the node may be slow, or its old clients stuck.

        A program is started for one timeout, so this client gets a new one even if the others are kept running.
        """
        node, now_ns = worker.node, self._clock.now_ns()
        if self._left[node] and node not in self._spares and now_ns - self._answered_ns[node] >= SILENT_S * 1e9:
            left_s = max(0.0, (self._deadline_ns - now_ns) / 1e9)
            self._spares[node] = worker.with_timeout(left_s + GRACE_S)
            self._launch(self._spares[node], range(len(self._requests)))

    def _launch(self, worker: Worker, share: range) -> SupervisedThread:
        thread = SupervisedThread(f"reader-{worker.process}", self._read, worker, share)
        thread.start()
        return thread

    def _read(self, worker: Worker, share: range) -> None:
        left = self._left[worker.node]
        with contextlib.suppress(StoreError):  # the recorder keeps it, and the test ends
            numbers, tried = deque(share), set[int]()
            while numbers:
                number = numbers.popleft()
                while number in left and not self._is_over(worker.node):
                    match worker.perform(self._requests[number], final=True):
                        case Answer(outcome="ok"):
                            self._note_answer(worker.node, number)
                        case None:  # abandoned: another thread continues with what is left
                            return
                        case _ if self._one_refusal and worker.refusals and number in self._answered:
                            left.difference_update(share)
                        case Answer(is_not_leader=True) if self._is_left_to_leader(worker, number):
                            left.discard(number)
                        case _ if worker.refusals >= REFUSED_ENOUGH and number in self._answered:
                            left.discard(number)
                        case _ if self._in_turns and worker.refusals and number not in tried:
                            tried.add(number)  # no pause: a node refuses all keys of the groups that it lacks
                            numbers.append(number)
                            break
                        case _:
                            self._waiter.sleep(RETRY_S, IDLE)
                            if self._in_turns:
                                numbers.append(number)
                                break

    def _is_left_to_leader(self, worker: Worker, number: int) -> bool:
        """Return whether asking a node again would not help, which has just refused a read as a follower."""
        if not (worker.refusals and number in self._answered):
            return False
        now_ns = self._clock.now_ns()
        refusing_s = (now_ns - self._first_not_leader_ns.setdefault(worker.node, now_ns)) / 1e9
        return self._requests[number].f in self._leader_reads or refusing_s >= NOT_LEADER_S

    def _is_over(self, node: str) -> bool:
        return self._clock.now_ns() >= self._deadline_ns or self._waiter.is_cancelled or node in self._given_up

    def _note_answer(self, node: str, number: int) -> None:
        now_ns = self._answered_ns[node] = self._clock.now_ns()
        if self._first_within_s and not self._answered:
            self._deadline_ns = now_ns + int(self._timeout_s * 1e9)
        self._answered.add(number)
        self._left[node].discard(number)
