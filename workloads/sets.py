"""Sets that only grow. Most requests are adds, because the test looks for acknowledged elements that disappear."""

from collections.abc import Iterator
from typing import Any

from capsize.checker.models import Set
from capsize.history.operation import Invocation
from capsize.workloads.framework.workload import Workload

READ = 0.15


class Sets(Workload):
    """add to sets, read whole sets; no acknowledged element may be missing from a later read"""

    name = "set"
    model = Set

    def requests(self, thread: int) -> Iterator[Invocation]:
        yield from self.reader_requests(thread)
        for rng, key, number in self.draws(thread):
            yield Invocation("read", key) if rng.random() < READ else Invocation("add", key, number)

    def on_map(self, op: Invocation, held: Any, process: int) -> tuple[Any, Any]:
        elements = held or ()
        return ((*elements, op.value), None) if op.f == "add" else (held, elements)
