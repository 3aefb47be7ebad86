"""Logs like Kafka's: each message gets an offset, and a consumer continues where it, or another one, stopped."""

from collections.abc import Iterator

from capsize.checker.workloads.log import nothing_is_skipped
from capsize.history.operation import Invocation
from capsize.workloads.framework.workload import Workload

SHARES = {"send": 0.5, "poll": 0.4, "commit": 0.06, "assign": 0.04}


class Logs(Workload):
    """send messages, poll them, commit offsets; no message may be skipped, reordered or duplicated"""

    name = "kafka"
    needs = frozenset(SHARES)
    reads = ("read", "poll", "assign")
    checkers = (nothing_is_skipped,)
    settles_s = 10.0

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, key, number in self.draws(thread):
            (f,) = rng.choices(list(SHARES), list(SHARES.values()))
            yield Invocation(f, key, number if f == "send" else None)
