"""Ask the adapter for the Raft group of each key, record it in `key-group` lines, and find keys to probe the groups.

A thread does the asking, so no client waits for it.
"""

import logging
import time
from collections.abc import Callable, Iterator

from capsize.cluster.cluster import READY_KEY, Cluster
from capsize.errors import in_words
from capsize.history.cluster.groups import KEY_GROUP
from capsize.history.operation import Value
from capsize.history.recorder import Recorder
from capsize.supervisor import SupervisedThread
from capsize.waiter import IDLE, Waiter

log = logging.getLogger(__name__)

POLL_S = 0.1
AGAIN_S = 1.0
"""A key in use is asked for this often: it may move."""
IN_USE_S = 2.0
ROUND_S = 0.2
"""The time of one round for the keys of the workload, and again for those of probes."""
TRIES_PER_GROUP = 20
"""With keys spread by a hash, so many tries for each group miss one with a chance of 2 in a billion."""


class KeyGroups:
    """`on_move` is called with each group that has lost a key."""

    def __init__(self, cluster: Cluster, recorder: Recorder, on_move: Callable[[str], object]) -> None:
        self.probe_keys: dict[str, str] = {}
        """For each group, the name of a spare object in it."""
        self.error: str | None = None
        """Why the adapter's hook fails, as long as it has never answered."""
        self._cluster, self._recorder, self._on_move = cluster, recorder, on_move
        self._groups: dict[str, str | None] = {}
        """By the text of a key, because 1 == True in Python."""
        self._wanted: dict[str, Value] = {}
        self._asked_at: dict[str, float] = {}
        self._used_at: dict[str, float] = {}
        self._examples: dict[str, Value] = {}
        self._tried: set[str] = set()
        self._searched: set[str] = set()
        self._node_number = 0
        self._waiter = Waiter()
        self._thread = SupervisedThread("key-groups", self._watch)

    def start(self) -> None:
        """Begin to ask, if the adapter can answer."""
        if "group_of" in self._cluster.system.capabilities():
            self._thread.start()

    def stop(self) -> None:
        """Ask no more."""
        self._waiter.cancel()

    def look_up(self, key: Value) -> None:
        """Have the group of a key asked for soon."""
        self._wanted[repr(key)] = key

    def group_of(self, key: Value) -> str | None:
        """Return the last known group of a key that is in use, and have it looked up again."""
        if key is None:
            return None
        self.look_up(key)
        group = self._groups.get(repr(key))
        if group is not None:
            self._used_at[group] = time.monotonic()
        return group

    def ask_now(self, key: Value) -> str | None:
        """Return the group of a key that no request has used yet, in the caller's thread. Raises what the hook does."""
        return self._ask(key)

    def _watch(self) -> None:
        for _ in self._waiter.ticks(POLL_S):
            try:
                self.poll()
            except Exception as error:  # the adapter may raise anything: the node may be down
                log.debug("the group of a key is unknown: %s", error)
                self.error = None if self._groups else in_words(error)
                self._node_number += 1
                self._waiter.sleep(2 * POLL_S, IDLE)

    def poll(self) -> None:
        """Look up the keys that are due, new ones first; then search for the missing keys of probes."""
        now = time.monotonic()
        due = sorted((self._asked_at.get(text, 0.0), text) for text in list(self._wanted))
        for asked_at, text in due:
            if now - asked_at < AGAIN_S or time.monotonic() - now > ROUND_S:
                break
            self._note(self._wanted[text], self._ask(self._wanted[text]))
            del self._wanted[text]
        self._cluster.groups.in_use = frozenset(name for name, at in list(self._used_at.items()) if now - at < IN_USE_S)
        self._search_probe_keys(time.monotonic() + ROUND_S)

    def _search_probe_keys(self, until: float) -> None:
        if new := set(self._cluster.groups.names) - self._searched:  # they may have taken keys that were tried
            self._searched |= new
            self._tried.clear()
        for key in self._untried_probe_keys():
            change = self._cluster.probe_requests.change(1, key)
            if change is None:
                return
            group = self._ask(change.key)
            self._tried.add(key)
            if group is not None and self.probe_keys.setdefault(group, key) == key:
                self._groups.setdefault(repr(change.key), group)
                self._note(change.key, group)
            if time.monotonic() >= until:
                return

    def _ask(self, key: Value) -> str | None:
        nodes = self._cluster.client_nodes
        node = nodes[self._node_number % len(nodes)]
        group = self._cluster.system_of(node).group_of(node, key) or None
        self.error = None
        return group

    def _note(self, key: Value, group: str | None) -> None:
        before = self._groups.get(repr(key))
        self._groups[repr(key)], self._asked_at[repr(key)] = group, time.monotonic()
        if group == before or self._waiter.is_cancelled:
            return
        self._recorder.nemesis(KEY_GROUP, {"key": key, "name": group})
        if group is not None:
            self._examples.setdefault(group, key)
        if before is not None:
            self.probe_keys.pop(before, None)  # it may have moved, too
            self._tried.clear()
            self._on_move(before)

    def _untried_probe_keys(self) -> Iterator[str]:
        """Yield keys while a group in use has none: first next to its own keys, for ranges; then any, for hashes."""
        missing = self._examples.keys() - self.probe_keys.keys()
        if not missing:
            return
        near = [f"{self._examples[name]}-{READY_KEY}" for name in sorted(missing)]
        spread = [f"{READY_KEY}-{number}" for number in range(TRIES_PER_GROUP * len(self._cluster.groups.names))]
        for key in (READY_KEY, *near, *spread):
            if key not in self._tried and not missing <= self.probe_keys.keys():
                yield key
