"""Workloads for bugs of a single node: a wrong echo, or the same id for two clients."""

from collections.abc import Iterable, Iterator

from capsize.history.columns import History
from capsize.history.operation import Invocation, Operation, Value
from capsize.history.verdict import Anomaly
from capsize.workloads.framework.workload import Workload


def says_the_same(history: History) -> Iterator[Anomaly]:
    """A node returned a different text than the client had sent."""
    for op in history.with_f("echo"):
        if op.outcome == "ok" and op.result != op.value:
            yield Anomaly("wrong-echo", (f"{_client(op)} received {op.value!r} and returned {op.result!r}.",), (op,))


def _client(op: Operation) -> str:
    """Return the node that answered, or else the client that it answered."""
    return op.node or f"client p{op.process}"


def never_twice(history: History) -> Iterator[Anomaly]:
    """Two clients received the same id."""
    given: dict[Value, Operation] = {}
    for op in history.with_f("generate"):
        if op.outcome == "ok" and (first := given.setdefault(op.result, op)) is not op:
            because = f"{_client(first)} and {_client(op)} both received {op.result!r}."
            yield Anomaly("duplicate-id", (because,), (first, op))


class Echoes(Workload):
    """send a text; the answer must be the same text"""

    name = "echo"
    needs = frozenset({"echo"})
    reads = ()
    checkers = (says_the_same,)

    def requests(self, thread: int) -> Iterator[Invocation]:
        for rng, _, number in self.draws(thread):
            yield Invocation("echo", None, f"please echo {number}" + "!" * rng.randrange(100))

    def final_reads(self, keys: Iterable[Value]) -> list[Invocation]:
        return [Invocation("echo", None, "the last")]


class UniqueIds(Workload):
    """request ids; each id must be unique"""

    name = "unique-ids"
    needs = frozenset({"generate"})
    reads = ()
    checkers = (never_twice,)

    def requests(self, thread: int) -> Iterator[Invocation]:
        for _ in self.draws(thread):
            yield Invocation("generate")

    def final_reads(self, keys: Iterable[Value]) -> list[Invocation]:
        return [Invocation("generate")]
