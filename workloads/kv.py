"""A key-value map. Of each four keys, one holds a growing text, one a counter, and two hold single values.

Where the system lacks one of the operations, the workload sends a `put` instead.
"""

from collections.abc import Iterator

from capsize.checker.models import KeyValue
from capsize.history.operation import Invocation
from capsize.workloads.framework.comparing import Draft, compare_with_others
from capsize.workloads.framework.workload import LIVE_KEYS, Workload

GET = 0.45


class Maps(Workload):
    """get, put, delete, cas, append and incr on a map; linearizability"""

    name = "kv"
    reads = ("get",)
    model = KeyValue
    needs = frozenset({"get", "put"})

    def requests(self, thread: int) -> Iterator[Invocation]:
        yield from self.reader_requests(thread)
        yield from compare_with_others(self, thread, self._drafts)

    def _drafts(self, thread: int) -> Iterator[Draft]:
        """Yield the draft of each request of a thread, without end."""
        share = self.share_of_reads(GET)
        written: tuple[int, int] | None = None
        for rng, key, number in self.draws(thread):
            if rng.random() < share:
                yield Draft(Invocation("get", key))
            elif key % LIVE_KEYS == 2 and "append" not in self.lacks:
                yield Draft(Invocation("append", key, f"{number};"))
            elif key % LIVE_KEYS == 3 and "incr" not in self.lacks:
                yield Draft(Invocation("incr", key, rng.randint(1, 9)))
            elif written is not None and "cas" not in self.lacks and rng.random() < 0.4:
                own, old = written
                foreign = rng.random() < 0.5
                yield Draft(Invocation("cas", own, (old, number)), key if foreign else None)
                written = None if foreign else (own, number)
            elif "delete" not in self.lacks and rng.random() < 0.1:
                written = None
                yield Draft(Invocation("delete", key))
            else:
                written = (key, number)
                yield Draft(Invocation("put", key, number))
