"""Appends to strings, and reads of them.

Clients append unique items such as "17;". A read therefore shows every earlier append and their order, so one read
proves more than many reads of a register.
"""

from collections.abc import Iterator

from capsize.checker.models import KeyValue
from capsize.history.operation import Invocation
from capsize.workloads.framework.workload import Workload

GET = 0.4


class Texts(Workload):
    """append unique items to texts, get whole texts; linearizability"""

    name = "append"
    reads = ("get",)
    model = KeyValue
    needs = frozenset({"get", "append"})

    def requests(self, thread: int) -> Iterator[Invocation]:
        yield from self.reader_requests(thread)
        share = self.share_of_reads(GET)
        for rng, key, number in self.draws(thread):
            yield Invocation("get", key) if rng.random() < share else Invocation("append", key, f"{number};")
