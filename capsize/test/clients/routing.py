"""Which nodes serve, as the answers to all clients show. A `Sender` tries the others only now and then."""

import itertools
import threading
from collections import Counter
from collections.abc import Mapping, Sequence

from capsize.history.operation import Invocation, Outcome
from capsize.workloads import Workload
from capsize.workloads.framework.spec_workload import SpecWorkload

MAX_FAILURES = 3
"""A node counts as serving until this many requests in a row have failed: each may have had a reason of its own."""


def operations_of(workload: Workload) -> dict[str, bool]:
    """Return the operations whose answers show that a node serves, each with whether it is a query."""
    if isinstance(workload, SpecWorkload):
        return {name: each.is_query for name, each in workload.definition.methods.items() if not each.is_local}
    words = () if workload.model is None else workload.model.words
    return {name: name in workload.reads for name in (*words, *workload.reads)}


class Routing:
    """Tracks which nodes serve commands, and which serve queries, as followers may. Safe from any thread.

    `is_query` has the operations whose answers show that a node serves.
    """

    def __init__(self, nodes: Sequence[str], is_query: Mapping[str, bool]) -> None:
        self.nodes = tuple(nodes)
        self._is_query = is_query
        self._serving: dict[bool, set[str]] = {False: set(), True: set()}
        self._failures = Counter[tuple[str, bool]]()
        self._tried_s = dict.fromkeys(nodes, float("-inf"))
        self._turns = itertools.count()
        self._lock = threading.Lock()

    def note(self, op: Invocation, node: str, outcome: Outcome, error: str, not_leader: bool) -> None:
        """Take a completed request, as a listener of the recorder."""
        if (is_query := self._is_query.get(op.f)) is None:
            return
        with self._lock:
            if outcome == "ok":
                self._serving[is_query].add(node)
                self._serving[True].add(node)
                self._failures[node, is_query] = 0
                return
            self._failures[node, is_query] += 1
            if not_leader or outcome == "info" or self._failures[node, is_query] >= MAX_FAILURES:
                self._serving[is_query].discard(node)
                if not_leader:
                    self._serving[False].discard(node)

    def serving(self, *, is_query: bool = False) -> list[str]:
        """Return the nodes that serve commands, or queries."""
        with self._lock:
            return [node for node in self.nodes if node in self._serving[is_query]]

    def choose(self, op: Invocation, now_s: float, pause_s: float) -> str | None:
        """Return a node for a request; None if none serves, and all were tried within `pause_s`."""
        if serving := self.serving(is_query=self._is_query.get(op.f, True)):
            return serving[next(self._turns) % len(serving)]
        with self._lock:
            node = min(self.nodes, key=self._tried_s.__getitem__, default=None)
            if node is None or now_s < self._tried_s[node] + pause_s:
                return None
            self._tried_s[node] = now_s
            return node
