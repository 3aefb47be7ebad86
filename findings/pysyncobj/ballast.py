"""Texts that only grow, beside a state that takes several messages to send."""

from collections.abc import Iterator
from itertools import islice

from capsize.history.operation import Invocation
from capsize.workloads.append import Texts


class Ballast(Texts):
    """append unique items to texts, get the whole; each client writes 20 KB of other values first"""

    needs = frozenset({"get", "append", "put"})

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, _, number in islice(self.draws(thread), 2):
            yield Invocation("put", f"page {number}", rng.randbytes(10_000).hex())
        yield from super().requests(thread)
