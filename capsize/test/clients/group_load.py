"""Keeps a part of the load on the Raft groups that faults aim at: a fault in an idle group shows little."""

import threading
from itertools import chain, zip_longest

from capsize.cluster.groups import KnownGroups
from capsize.history.operation import Value
from capsize.history.recorder import Recorder
from capsize.workloads.framework.kept_keys import KeptKeys

AFTER_HEAL_NS = 2_000_000_000
"""The load stays a little longer, while the healed node catches up."""
WRITTEN_NS = 1_000_000_000
"""A group is being written if it got a change within this time."""
KEYS_PER_GROUP = 2


class GroupLoad:
    """Tells the nemesis which groups are being written, and the workload which keys to keep. Safe from any thread."""

    def __init__(self, groups: KnownGroups, recorder: Recorder, kept: KeptKeys) -> None:
        self._groups, self._recorder, self._kept = groups, recorder, kept
        self._written_ns: dict[str, int] = {}
        self._keys: dict[str, list[int]] = {}
        """The newest keys of each group."""
        self._lock = threading.Lock()

    def note_change(self, key: Value, group: str, now_ns: int) -> None:
        """Take a change that a client has sent to a group."""
        with self._lock:
            self._written_ns[group] = now_ns
            if isinstance(key, int):
                self._keys[group] = sorted({key, *self._keys.get(group, ())}, reverse=True)[:KEYS_PER_GROUP]
            targets = self._targets(now_ns)
            in_turns = chain.from_iterable(zip_longest(*(self._keys.get(name, ()) for name in targets)))
            self._kept.keys = tuple(kept for kept in in_turns if kept is not None)
            written = frozenset(name for name, at_ns in self._written_ns.items() if now_ns - at_ns < WRITTEN_NS)
            # Without this, a kept group would attract every further fault.
            self._groups.written = written.difference(targets) or written

    def _targets(self, now_ns: int) -> list[str]:
        """Return the groups of the faults that are active or just healed, the latest first."""
        with self._recorder.live.timeline() as timeline:
            faults = reversed(timeline.faults.values())
            groups = [each.group for each in faults if each.over_ns is None or now_ns < each.over_ns + AFTER_HEAL_NS]
        return list(dict.fromkeys(filter(None, groups)))
