"""Many registers: half of the requests are reads, and a third of the writes are followed by a cas.

Half of these cas compare with what the same client wrote before, the others with what another client is due to have
written last. Both succeed unless another client wrote in between, so both outcomes are common, although no request
depends on an earlier answer. If the system has no cas, the workload writes instead.

If the clients of the system can create a key, some of the cas expect that there is no value, and often a client's first
write to a key does, too. Several clients then try to create the same key; later attempts must be refused.

One key of four is hot (`Workload.hammers`). Another one is also deleted, if the system can do that. The other keys
never return to an earlier value, so that a lost write cannot pass for a deleted one.
"""

from collections.abc import Iterator

from capsize.checker.models import CasRegister
from capsize.cluster.system import System, clients_have
from capsize.history.operation import Invocation, Value
from capsize.seed import stream
from capsize.workloads.framework.comparing import Draft, compare_with_others
from capsize.workloads.framework.workload import LIVE_KEYS, Workload

READ, CAS_AFTER_WRITE = 0.5, 0.35
CREATE, CREATE_FIRST = 0.15, 0.5
"""The shares of cas, and of first writes to a key, that must create the key."""
DELETE = 0.3
"""The share of deletes among the writes to the last of the live keys."""


class Registers(Workload):
    """read, write, cas and delete on many registers; linearizability"""

    name = "register"
    model = CasRegister
    needs = frozenset({"read", "write"})
    optional = frozenset({"delete"})
    creates = False
    """Whether the clients can create a key, which fails if it exists; set by `fit`."""

    def fit(self, system: System) -> System:
        self.creates = clients_have(system, "create") and "cas" not in system.lacks
        return super().fit(system)

    def requests(self, thread: int) -> Iterator[Invocation]:
        yield from self.reader_requests(thread)
        rng, written = stream(self.seed, "workload", "create", thread), set[Value]()
        for op in compare_with_others(self, thread, self._drafts):
            if self.creates and op.f in ("write", "cas"):
                chance = CREATE if op.f == "cas" else 0.0
                if op.key not in written:
                    chance = CREATE_FIRST
                if rng.random() < chance:
                    op = Invocation("cas", op.key, (None, op.value[1] if isinstance(op.value, tuple) else op.value))
                written.add(op.key)
            if op.f == "cas" and "cas" in self.lacks and isinstance(op.value, tuple):
                op = Invocation("write", op.key, op.value[1])
            yield op

    def _drafts(self, thread: int) -> Iterator[Draft]:
        """Yield the draft of each request of a thread, without end."""
        share = self.share_of_reads(READ)
        written: tuple[int, int] | None = None
        hammers, deletes = self.hammers(thread), "delete" in self.confirmed
        for rng, sampled_key, number in self.draws(thread):
            key = sampled_key - sampled_key % LIVE_KEYS if hammers else sampled_key
            if written is not None and rng.random() < CAS_AFTER_WRITE:
                own, old = written
                foreign = rng.random() < 0.5
                yield Draft(Invocation("cas", own, (old, number)), key if foreign else None)
                written = None if foreign else (own, number)
            elif rng.random() < share:
                yield Draft(Invocation("read", key))
            elif deletes and key % LIVE_KEYS == LIVE_KEYS - 1 and rng.random() < DELETE:
                yield Draft(Invocation("delete", key))
            else:
                written = (key, number)
                yield Draft(Invocation("write", key, number))
                continue
            written = None if rng.random() < 0.5 else written
