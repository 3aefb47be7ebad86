"""Sends single requests of the workload, to one node or to any that serves. Each is an operation of the history."""

import threading
from dataclasses import dataclass, field

from capsize.history.operation import Invocation
from capsize.run.clients.lanes import NOT_SENT, Answer, Lanes
from capsize.run.clients.object_cost import ObjectCost
from capsize.run.clients.pace import IDLE_PER_START
from capsize.run.clients.routing import Routing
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

    def send_to(self, op: Invocation, node: str, together: threading.Barrier | None = None) -> Answer:
        """Send a request to one node, once. With `together`, it leaves at the same instant as another request."""
        answer = self.clients.perform(op, node, self.waiter, together)
        if answer.outcome == "ok" and op.f not in self.workload.reads:
            self.cost.note(op.key, answer.seconds)
        self.workload.on_answer(-1, op, answer.outcome, answer.result)
        return answer

    def send(self, op: Invocation) -> Answer:
        """Send a request to a node that serves. If it certainly failed, try another node, as a new operation."""
        answer, refusals, end_s = NOT_SENT, 0, self.waiter.now_s() + self.timeout_s
        while self.waiter.now_s() < end_s and not self.waiter.is_cancelled:
            node = self.routing.choose(op, self.waiter.now_s(), self.retry_s)
            if node is None:
                self.waiter.sleep(POLL_S, "a node that serves")
                continue
            answer = self.send_to(op, node)
            refusals += answer.is_refused
            if self.is_final(op, answer) or refusals >= len(self.routing.nodes):
                break
            op = self.workload.recordable_repetition(op) or op
        return answer

    @property
    def retry_s(self) -> float:
        """The pause before a node that has not served is tried again."""
        return min(MAX_RETRY_S, max(RETRY_S, IDLE_PER_START * self.clients.start_s))

    def is_final(self, op: Invocation, answer: Answer) -> bool:
        """Return whether the request must not be repeated: it may have happened, or a node that serves refused it."""
        serves = answer.node in self.routing.serving(is_query=op.f in self.workload.reads)
        return answer.outcome != "fail" or (answer.is_refused and serves)
