"""The requests of each thread of the load. Probes take changes from them if the workload has no spare object.

A request is taken only once, so written values stay unique.
"""

import threading
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import islice

from capsize.history.operation import Invocation
from capsize.workloads import Workload
from capsize.workloads.framework.workload import LIVE_KEYS

MAX_SKIPPED = 100
SEARCH_S = 2.0
"""A workload may sleep between its requests."""


class RequestStream(Iterator[Invocation]):
    """The requests of one thread; safe from any thread."""

    def __init__(self, requests: Iterator[Invocation]) -> None:
        self._requests = requests
        self._lock = threading.Lock()

    def __next__(self) -> Invocation:
        with self._lock:
            return next(self._requests)


class RequestStreams:
    """Thread number i talks to `nodes[i % len(nodes)]`. `used_keys` has the `repr` of each key that was requested."""

    def __init__(self, workload: Workload, nodes: Sequence[str], used_keys: Collection[str]) -> None:
        self.threads = [RequestStream(workload.load_requests(thread)) for thread in range(workload.threads)]
        self.has_new_keys = True
        """False once a search has shown that the workload stays with its keys."""
        self._nodes, self._used_keys = nodes, used_keys
        self._taken_keys: set[str] = set()
        self._per_generation = max(MAX_SKIPPED, workload.ops_per_key * LIVE_KEYS // workload.threads)
        self._lock = threading.Lock()

    def take(self, node: str, accepts: Callable[[Invocation], bool], limit: int = MAX_SKIPPED) -> Invocation | None:
        """Return the next acceptable request of the node's clients; those before it are never sent."""
        end = time.monotonic() + SEARCH_S
        for stream in self.threads[self._nodes.index(node) :: len(self._nodes)] or self.threads:
            for op in islice(stream, limit):
                if accepts(op):
                    return op
                if time.monotonic() >= end:
                    return None
        return None

    def take_for_new_key(self, node: str, kinds: Collection[str]) -> Invocation | None:
        """Return a request of one of these kinds for a key that no request has named yet."""

        def accepts(op: Invocation) -> bool:
            return op.f in kinds and repr(op.key) not in self._used_keys and repr(op.key) not in self._taken_keys

        with self._lock:
            if not kinds or not self.has_new_keys:
                return None
            # The other nodes' clients may be ahead by all the keys that their probes have taken.
            op = self.take(node, accepts, (LIVE_KEYS + len(self._taken_keys)) * self._per_generation)
            if op is not None:
                self._taken_keys.add(repr(op.key))
            self.has_new_keys = bool(self._taken_keys)
            return op
