"""Some clients write, others watch the changes. A watcher continues where it, or another watcher, stopped.

The last of several clients on a node only watches, and always continues. So each node has a watch that stays open while
the node is cut off, and while it installs a snapshot.
"""

import time
from collections import deque
from collections.abc import Iterable, Iterator
from itertools import repeat
from typing import TYPE_CHECKING, Any

from capsize.checker.workloads.watch import every_change_once
from capsize.cluster.client import Client, GuardedClient
from capsize.cluster.cluster import READY_KEY
from capsize.history.operation import Invocation, Reply, Value
from capsize.workloads.framework.workload import Workload, with_wrapped_clients

if TYPE_CHECKING:
    from capsize.cluster.system import System

AGAIN = 0.2
"""Share of watches that start up to `FAR` revisions before or after the newest one."""
FAR = 60
READ = 0.1
"""Share of a watcher's requests that read a key at the last revision that the watcher has seen."""
SHARES = {"write": 0.6, "delete": 0.2, "txn": 0.1, "watch": 0.1}
"""The requests of clients that do not only watch."""


class Watches(Workload):
    """write, delete and watch; a watcher must see each change once, complete and in order"""

    name = "watch"
    needs = frozenset({*SHARES, "read"})
    reads = ("replay", "watch", "read")
    checkers = (every_change_once,)

    def __init__(self, seed: int, threads: int) -> None:
        super().__init__(seed, threads)
        self.newest = 0
        """The newest revision that any client knows of."""
        self.left = deque[int]()
        """The revisions from which other watchers can continue."""

    def requests(self, thread: int) -> Iterator[Invocation]:
        if self.only_reads(thread):
            yield from repeat(Invocation("watch"))
        samples = self.draws(thread)
        for rng, key, number in samples:
            (f,) = rng.choices(list(SHARES), list(SHARES.values()))
            watches = thread > self.threads // 2 or f == "watch"
            if watches and rng.random() < READ:
                yield Invocation("read", key)
            elif watches:
                yield Invocation("watch", None, rng.randint(-FAR, FAR) if rng.random() < AGAIN else None)
            elif f == "txn":
                _, other, another = next(samples)
                parts = {key: number} | {other: another}
                yield Invocation("txn", None, tuple(("w", *part) for part in parts.items()))
            else:
                yield Invocation(f, key, number if f == "write" else None)

    def final_reads(self, keys: Iterable[Value]) -> list[Invocation]:
        return [Invocation("replay")]

    def fit(self, system: System) -> System:
        return with_wrapped_clients(super().fit(system), lambda client: Watcher(self, client))


class Watcher(GuardedClient):
    """A client that remembers how far it has watched, and lets the system's own client continue from there."""

    def __init__(self, workload: Watches, client: Client) -> None:
        super().__init__(client)
        self.workload = workload
        self.next_revision: int | None = None

    def close(self) -> None:
        if self.next_revision is not None:
            self.workload.left.append(self.next_revision)
        super().close()

    def invoke(self, op: Invocation) -> Reply:
        if op.f == "replay":
            return self._replay()
        if op.f == "watch":
            reply, self.next_revision = self._changes(self._start(op.value))
            return reply
        if op.f == "read":
            at = (self.next_revision or self.workload.newest + 1) - 1
            reply = super().invoke(Invocation("read", op.key, at))
            return Reply(reply.result, {**reply.meta, "at": at})
        reply = super().invoke(op)
        self._note_revision(reply.meta.get("revision"))
        return reply

    def _start(self, back: Any) -> int:
        """Return the first revision to watch: `back` revisions before the newest, or where a watcher stopped."""
        if back is not None:
            return max(1, self.workload.newest - back)
        if self.next_revision is None:
            return self.workload.left.popleft() if self.workload.left else self.workload.newest + 1
        return self.next_revision

    def _changes(self, start: int) -> tuple[Reply, int]:
        """Return the changes from revision `start` on, and the revision from which to continue."""
        reply = super().invoke(Invocation("watch", None, start))
        result: Any = reply.result
        shown = [(revision, tuple(item for item in changes if item[0] != READY_KEY)) for revision, changes in result]
        last = max((revision for revision, _ in shown), default=0)
        next_revision: Any = max(start, last + 1, reply.meta.get("next", 0))  # type: ignore[type-var]
        self._note_revision(last)
        return Reply(
            tuple(item for item in shown if item[1]), {"from": start, **reply.meta, "next": next_revision}
        ), next_revision

    def _replay(self) -> Reply:
        """Return every change, from the oldest that the system still has to the newest known one."""
        newest, next_revision, shown, start = self.workload.newest, 1, list[Any](), 1
        deadline = time.monotonic() + self.timeout_s
        while next_revision <= newest:
            if time.monotonic() > deadline:
                raise TimeoutError(
                    f"the watch ended at revision {next_revision - 1}, but revision {newest} was acknowledged"
                )
            reply, following = self._changes(next_revision)
            began: Any = reply.meta["from"]
            if began > next_revision:  # the system has compacted the revisions before
                shown, start = [], began
            result: Any = reply.result
            shown += result
            next_revision = following
        return Reply(tuple(shown), {"from": start, "next": next_revision})

    def _note_revision(self, revision: Any) -> None:
        self.workload.newest = max(self.workload.newest, revision or 0)
