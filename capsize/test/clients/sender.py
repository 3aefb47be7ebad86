"""Sends single requests for scenarios, scripts, probes, experiments and a test's own clients.

A *route* yields the nodes that get the tries of one request, and waits between them.
"""

import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from capsize.history.operation import Invocation
from capsize.test.clients.answer import NOT_SENT, Answer
from capsize.test.clients.lanes import Lanes
from capsize.test.clients.object_cost import ObjectCost
from capsize.test.clients.pace import IDLE_PER_START
from capsize.test.clients.routing import Routing
from capsize.test.clients.worker import Worker
from capsize.waiter import Waiter
from capsize.workloads import Workload

RETRY_S, MAX_RETRY_S = 0.15, 1.0
"""While no node serves, each is tried once in this time; less often if each try starts a program."""
POLL_S = 0.02


@dataclass(frozen=True)
class Sender:
    """Safe from any thread. `send` waits `timeout_s` for a node that serves."""

    workload: Workload
    clients: Lanes
    routing: Routing
    waiter: Waiter
    timeout_s: float
    cost: ObjectCost = field(default_factory=ObjectCost)

    def send(self, op: Invocation, route: Iterable[str] | None = None, *, first: str | None = None) -> Answer:
        """Send a request along a route, until its answer `is_final`. Each try is an operation of its own.

        By default it goes to `first`, and then to any node that serves, until as many have refused as there are nodes.
        """
        answer, refusals = NOT_SENT, 0
        for node in self._any_node(op, first) if route is None else route:
            answer = self.send_to(op, node)
            refusals += answer.is_refused
            if self.is_final(op, answer) or (
                route is None and refusals >= len(self.routing.nodes) + (first is not None)
            ):
                break
            op = self.workload.recordable_repetition(op) or op
        return answer

    def send_to(
        self, op: Invocation, node: str, together: threading.Barrier | None = None, *, record: bool = True
    ) -> Answer:
        """Like `send_with`, through a client of the node that all threads share."""
        with self.clients.lend(node, self.waiter) as worker:
            return NOT_SENT if worker is None else self.send_with(worker, op, together, record=record)

    def send_with(
        self,
        worker: Worker,
        op: Invocation,
        together: threading.Barrier | None = None,
        *,
        record: bool = True,
        is_last: bool = False,
    ) -> Answer:
        """Send a request once, and tell the workload its answer. Without `record`, it is no operation of the history.

        With `together`, the request leaves at the same instant as another one. `is_last` is that of `Worker.send`.
        """
        answer = worker.send(op, record=record, is_last=is_last, together=together)
        if record:
            if answer.outcome == "ok" and op.f not in self.workload.reads:
                self.cost.note(op.key, answer.took_s)
            self.workload.on_answer(-1, op, answer.outcome, answer.result)
        return answer

    def is_final(self, op: Invocation, answer: Answer) -> bool:
        """Return whether the request must not be repeated: it may have happened, or a node that serves refused it."""
        serves = answer.node in self.routing.serving(is_query=op.f in self.workload.reads)
        return answer.outcome != "fail" or (answer.is_refused and serves)

    @property
    def retry_s(self) -> float:
        """The pause before a node that has not served is tried again."""
        return min(MAX_RETRY_S, max(RETRY_S, IDLE_PER_START * self.clients.start_s))

    def _any_node(self, op: Invocation, first: str | None) -> Iterator[str]:
        if first is not None:
            yield first
        end_s = self.waiter.now_s() + self.timeout_s
        while self.waiter.now_s() < end_s and not self.waiter.is_cancelled:
            if (node := self.routing.choose(op, self.waiter.now_s(), self.retry_s)) is None:
                self.waiter.sleep(POLL_S, "a node that serves")
            else:
                yield node
