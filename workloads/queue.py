"""Queues: enqueue and dequeue; the final reads show what is left.

Clients enqueue slightly more than they dequeue, because a queue can lose elements only while it has some. Sometimes it
is empty.
"""

from collections.abc import Iterator
from typing import Any

from capsize.checker.models import Queue
from capsize.history.operation import Invocation
from capsize.workloads.framework.workload import Workload

DEQUEUE = 0.45


class Queues(Workload):
    """enqueue and dequeue; first in, first out, with no element lost or duplicated"""

    name = "queue"
    model = Queue

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, key, number in self.draws(thread):
            yield Invocation("dequeue", key) if rng.random() < DEQUEUE else Invocation("enqueue", key, number)

    def on_map(self, op: Invocation, held: Any, process: int) -> tuple[Any, Any]:
        elements = held or ()
        if op.f == "enqueue":
            return (*elements, op.value), None
        if op.f == "dequeue" and elements:
            return elements[1:], elements[0]
        return held, (elements if op.f == "read" else None)
