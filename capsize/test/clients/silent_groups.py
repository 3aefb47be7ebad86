"""Keeps the clients that wait for a dead Raft group from starving the live ones."""

import threading
from collections.abc import Hashable

from capsize.test.clients.pace import WAITING_NS

WAITING_SHARE = 0.3
"""The part of the clients that may wait where the last request got no answer; at least one, to notice service."""


class SilentGroups:
    """For the clients of one node. A *route* is a group and whether the request reads: a deposed leader may read."""

    def __init__(self, threads: int) -> None:
        self._max_waiting = max(1, int(WAITING_SHARE * threads))
        self._silent: set[Hashable] = set()
        self._waiting: set[int] = set()
        self._lock = threading.Lock()

    def admit(self, thread: int, route: Hashable) -> bool:
        """Return whether the client may send its request; if not, it leaves that one out."""
        with self._lock:
            self._waiting.discard(thread)
            if route not in self._silent:
                return True
            if len(self._waiting) >= self._max_waiting:
                return False
            self._waiting.add(thread)
            return True

    def note(self, thread: int, route: Hashable, took_ns: int, *, is_ok: bool) -> None:
        """Take the outcome of a request. A quick refusal keeps no client from other groups."""
        with self._lock:
            self._waiting.discard(thread)
            if is_ok or took_ns < WAITING_NS:
                self._silent.discard(route)
            else:
                self._silent.add(route)
