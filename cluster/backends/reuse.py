"""Keeps what the next cluster of this process can use again: Docker's containers, and the parent of local hosts.

Agents, disks, the proxy and the relay are never kept. Each cluster gets new forks of a process that only waits.
"""

import contextlib
import logging
import threading
from collections.abc import Generator, Hashable

from capsize.cluster.backends.backend import Backend
from capsize.cluster.backends.fork_server import ForkServer

log = logging.getLogger(__name__)

MAX_KINDS = 2
"""Enough for tests that alternate between two systems, or two kinds of disks."""


class KeptHosts:
    """Backends whose hosts wait for a cluster, by their kind. Safe from any thread."""

    def __init__(self) -> None:
        self.forks = ForkServer()
        self._idle: dict[Hashable, Backend] = {}
        self._unfit: set[Hashable] = set()
        self._is_closed = False
        self._lock = threading.Lock()

    def wants(self, kind: Hashable) -> bool:
        """Return whether it is worth keeping hosts of this kind."""
        return not self._is_closed and kind not in self._unfit

    def give_up(self, kind: Hashable) -> None:
        """Keep no more hosts of this kind, because its system leaves something on them."""
        self._unfit.add(kind)

    def take(self, kind: Hashable) -> Backend | None:
        """Return the backend that holds hosts of this kind. The caller must remove them, or put them back."""
        with self._lock:
            return self._idle.pop(kind, None)

    def put(self, kind: Hashable, holder: Backend) -> None:
        """Keep the hosts of `holder`, and remove the oldest ones if there are too many."""
        with self._lock:
            surplus = [self._idle.pop(kind)] if kind in self._idle else []
            self._idle[kind] = holder
            while len(self._idle) > (0 if self._is_closed else MAX_KINDS):
                surplus.append(self._idle.pop(next(iter(self._idle))))
        _remove(surplus)

    def clear(self) -> None:
        """Remove the hosts that wait now."""
        with self._lock:
            idle, self._idle = self._idle, {}
        _remove(list(idle.values()))

    def close(self) -> None:
        """Remove all hosts, also those that are put back later."""
        self._is_closed = True
        self.clear()
        self.forks.close()


def _remove(holders: list[Backend]) -> None:
    for holder in holders:
        try:
            holder.destroy()  # it logs what is left
        except Exception:  # the other hosts must still be removed
            log.exception("the hosts of %s could not be removed; run `capsize cleanup`", holder.label)


_blocks: list[KeptHosts] = []


def kept_hosts() -> KeptHosts | None:
    """Return the hosts of the current `keeping_hosts` block; None outside such a block."""
    return _blocks[-1] if _blocks else None


@contextlib.contextmanager
def keeping_hosts() -> Generator[None]:
    """Let each cluster in this block take the hosts of an earlier one that has passed its test.

    The hosts keep the label and the manifest of their first cluster, so `capsize cleanup` removes them after a kill.
    """
    kept = KeptHosts()
    _blocks.append(kept)
    try:
        yield
    finally:
        _blocks.remove(kept)
        kept.close()
