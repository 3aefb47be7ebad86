"""Registers that everybody reads and one client writes; what nodes show counts in the end only."""

from collections.abc import Iterator

from capsize.checker.explain.anomalies.phrases import client, short
from capsize.history.columns import History
from capsize.history.operation import Invocation
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds
from capsize.workloads import Workload
from capsize.workloads.framework.workload import LIVE_KEYS


def shown_in_the_end(history: History) -> Iterator[Anomaly]:
    """A node showed an old value when everything was healed and had had time to settle."""
    for operations in map(history.only, history.keys()):
        written = [op for op in operations if op.f == "write" and op.outcome == "ok"]
        possible = {op.value for op in operations if op.f == "write" and op.outcome == "info"}
        possible.add(written[-1].value if written else None)
        for read in operations:
            if read.meta.get("final") and read.outcome == "ok" and read.result not in possible:
                old = f"Client {client(read)} read {short(read.result)} in the end, at {seconds(read.call_ns)}."
                new = f"{short(written[-1].value)} was acknowledged last."
                yield Anomaly("stale-read", (old, new), (written[-1], read))


class Settled(Workload):
    """registers with one writer each, read all the time; what every node shows in the end"""

    checkers = (shown_in_the_end,)
    needs = frozenset({"read", "write"})
    ops_per_key = 60
    settles_s = 5.0

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, key, number in self.draws(thread):
            first = key // LIVE_KEYS * self.threads
            if rng.random() < 0.6:
                yield Invocation("read", first + rng.randrange(self.threads))
            else:
                yield Invocation("write", first + thread, number)


class LargeSettled(Settled):
    """the same, with values of 5 KB"""

    def requests(self, thread: int) -> Iterator[Invocation]:
        for asked in super().requests(thread):
            yield asked if asked.f == "read" else Invocation("write", asked.key, f"{asked.value:.<5000}")
