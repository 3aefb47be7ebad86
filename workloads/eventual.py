"""Eventual consistency: sets and counters that nodes spread by gossip.

Each workload uses a single object. Reads during the load may show anything. Some time after all faults have healed,
every node must show all writes.
"""

from collections.abc import Iterable, Iterator

from capsize.checker.workloads.eventual import everything_arrives, everything_is_counted
from capsize.history.operation import Invocation, Value
from capsize.workloads.framework.workload import Workload

READ = 0.05


class Broadcasts(Workload):
    """broadcast numbers, read those that a node received; in the end every node must have all of them"""

    name = "broadcast"
    needs = frozenset({"read", "broadcast"})
    checkers = (everything_arrives,)
    settles_s = 10.0
    writes = "broadcast"

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, _, number in self.draws(thread):
            yield Invocation("read") if rng.random() < READ else Invocation(self.writes, None, number)

    def final_reads(self, keys: Iterable[Value]) -> list[Invocation]:
        return [Invocation("read")]


class GrowingSets(Broadcasts):
    """add to a set, read it; in the end every node must have every element"""

    name = "g-set"
    needs = frozenset({"read", "add"})
    writes = "add"


class GrowingCounters(Broadcasts):
    """add to a counter, read it; in the end every node must show the sum"""

    name = "g-counter"
    needs = frozenset({"read", "add"})
    checkers = (everything_is_counted,)
    least = 0

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, _, _ in self.draws(thread):
            yield Invocation("read") if rng.random() < READ else Invocation("add", None, rng.randint(self.least, 9))


class TwoWayCounters(GrowingCounters):
    """add to and subtract from a counter, read it; in the end every node must show the sum"""

    name = "pn-counter"
    least = -9
