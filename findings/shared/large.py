"""Registers that are written a few times each, with values larger than a page of memory."""

from collections.abc import Iterator

from capsize.history.operation import Invocation
from capsize.workloads.register import Registers


class Large(Registers):
    """write and read of many short-lived registers, 5 KB each; linearizability"""

    ops_per_key = 12

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, key, number in self.draws(thread):
            yield Invocation("read", key) if rng.random() < 0.1 else Invocation("write", key, f"{number:.<5000}")
