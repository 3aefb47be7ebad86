"""Reads `base_index` from a server's own log, for systems whose API does not have it.

The names of the snapshot files would tell the same, but listing them blocks while a fault holds the disk.
"""

import re
import threading
from dataclasses import dataclass, field
from weakref import WeakKeyDictionary

from capsize.cluster.followed_log import FollowedLog
from capsize.cluster.node import Node
from capsize.errors import CapsizeError


@dataclass
class _Reading:
    """How far one node's log has been read, and what it said."""

    wipes: int
    log: FollowedLog
    begun: int | None = None
    saved: int = 0
    lock: threading.Lock = field(default_factory=threading.Lock)


class LoggedSnapshots:
    """Follows the logs of the nodes that the adapter starts itself.

    The group of `begun` is the index of a snapshot, in this `radix`. It counts once that line or a later one matches
    `saved`.
    """

    def __init__(self, begun: bytes, saved: bytes, radix: int = 10) -> None:
        self._begun, self._saved, self._radix = re.compile(begun), re.compile(saved), radix
        self._readings: WeakKeyDictionary[Node, _Reading] = WeakKeyDictionary()

    def note_start(self, node: Node) -> None:
        """Call this before each start. A node that was wiped has lost its snapshots, but not its log."""
        reading = self._readings.setdefault(node, _Reading(node.wipes, FollowedLog(f"{node.log_dir}/node.log")))
        with reading.lock:
            if reading.wipes != node.wipes:
                self._read_on(node, reading)
                reading.wipes, reading.begun, reading.saved = node.wipes, None, 0

    def base_index(self, node: Node) -> int | None:
        """Return the index of the node's newest snapshot, 0 without one; None if its log cannot be read."""
        reading = self._readings.get(node)
        if reading is None:
            return None
        with reading.lock:
            return reading.saved if self._read_on(node, reading) else None

    def _read_on(self, node: Node, reading: _Reading) -> bool:
        try:
            for line in reading.log.new_lines(node):
                if match := self._begun.search(line):
                    reading.begun = int(match[1], self._radix)
                if reading.begun is not None and self._saved.search(line):
                    reading.saved = reading.begun
                    reading.begun = None
        except CapsizeError:
            return False
        return True
