"""Counters: each increment returns the new value.

So every later answer shows an increment that was lost or applied twice.
"""

from collections.abc import Iterator

from capsize.checker.models import Counter
from capsize.history.operation import Invocation
from capsize.workloads.framework.workload import Workload

READ = 0.4


class Counters(Workload):
    """increment and read counters; linearizability"""

    name = "counter"
    model = Counter
    needs = frozenset({"read", "incr"})

    def requests(self, thread: int) -> Iterator[Invocation]:
        yield from self.reader_requests(thread)
        share = self.share_of_reads(READ)
        for rng, key, _ in self.draws(thread):
            yield Invocation("read", key) if rng.random() < share else Invocation("incr", key, rng.randint(1, 9))
