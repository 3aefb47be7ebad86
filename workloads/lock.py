"""Locks: each thread acquires a lock, then releases it, even if it does not know whether it has acquired it.

If locks have leases, a few clients take turns with one further lock, and keep it for longer than a lease before they
answer. So a lease that expires too early gives this lock to two clients. All other clients keep theirs for a moment.
Clients may also find that they got a lock although their lease had ended while they waited (`meta["ended"]`).
"""

from collections.abc import Iterator
from typing import Any

from capsize.checker.checker import Checker
from capsize.checker.linearizability import Linearizability
from capsize.checker.models import FencedLock
from capsize.checker.workloads.lock_leases import LocksAcrossSkips
from capsize.cluster.system import System
from capsize.errors import DefiniteError
from capsize.history.columns import History
from capsize.history.operation import Invocation
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds
from capsize.workloads.framework.workload import Workload

FREE = "free"
KEPT = -1
"""The lock that some clients keep. It lasts for the whole run, because these clients send few requests."""
KEEPERS = 7
"""One in this many clients keeps it. With three or five nodes, these clients are on different ones."""
LEASES = (1.25, 2.5)
"""How many leases they keep it for, from and to."""
LONGEST_LEASE_S = 4.0
"""With longer leases no client keeps the lock: a run would see only a few turns."""


def locks_without_lease(history: History) -> Iterator[Anomaly]:
    """A client got a lock although its lease had ended while it waited, so the next client can get it, too."""
    for op in history.with_f("acquire"):
        if op.outcome == "ok" and op.meta.get("ended"):
            yield Anomaly(
                "lock-without-lease",
                (
                    f"Client p{op.process} on {op.node} asked for "
                    f"lock {op.key} at {seconds(op.call_ns)}, waited, and got it at "
                    f"{seconds(op.return_ns or op.call_ns)}.",
                    f"Its lease had ended meanwhile: the system granted the lock in "
                    f"revision {op.meta.get('revision')}, in "
                    f"which the client's claim to it no longer existed.",
                ),
                (op,),
            )


class Locks(Workload):
    """acquire and release locks; only one process at a time may hold a lock"""

    name = "lock"
    model = FencedLock
    checkers = (locks_without_lease,)
    acquiring = frozenset({"acquire"})
    lease_s = 0.0
    """The lease of the system's locks, if clients shall keep one for longer; set by `fit`."""

    def fit(self, system: System) -> System:
        self.lease_s = system.lock_lease_s if system.lock_lease_s <= LONGEST_LEASE_S else 0.0
        return super().fit(system)

    def judges(self) -> list[Checker]:
        return [LocksAcrossSkips(each.model) if type(each) is Linearizability else each for each in super().judges()]

    def requests(self, thread: int) -> Iterator[Invocation]:
        keeps = self.lease_s > 0 and self.threads > 3 and thread % min(KEEPERS, self.threads - 1) == 0
        for rng, key, _ in self.draws(thread):
            if keeps:
                yield Invocation("acquire", KEPT, round(self.lease_s * rng.uniform(*LEASES), 1))
                yield Invocation("release", KEPT)
            else:
                yield Invocation("acquire", key)
                yield Invocation("release", key)

    def on_map(self, op: Invocation, held: Any, process: int) -> tuple[Any, Any]:
        """Keep (last token, holder) for each lock. Each grant returns a larger token.

        A lock has no timeout. That is safe, but if its holder disappears, the lock is never free again.
        """
        token, holder = held or (0, FREE)
        if op.f == "acquire":
            if holder != FREE:
                raise DefiniteError(f"process {holder} holds the lock")
            return (token + 1, process), token + 1
        if op.f == "release":
            if holder != process:
                raise DefiniteError("this process does not hold the lock")
            return (token, FREE), None
        return held, token or None
