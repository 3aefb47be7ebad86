"""Logs files whose changes stay unsynced for seconds while the system keeps running.

That is fine for most files. An adapter names those that its system must sync at once (`System.synced_files`).
"""

from __future__ import annotations

import json
from typing import Any

from capsize.cluster.disk.volume import OURS, Volume

OVERDUE_NS = 2 * 10**9


class UnsyncedFiles:
    """Call `poll` about once a second; each file is noted once for each change that stays unsynced."""

    def __init__(self, volume: Volume, log: Any) -> None:
        self.volume = volume
        self.log = log
        self.changed_ns = 0
        """When the system last changed or synced anything; it did not go on if that was before the change."""
        self.noted: dict[int, int] = {}
        """Inode -> the newest change that was noted."""
        self.due: dict[int, int] = {}
        """Inode -> the change that was overdue at the last poll. A system that was paused syncs it until the next."""

    def poll(self, now_ns: int, *, stalled: bool) -> None:
        """Log each overdue change that was already overdue at the last poll; none while the disk is `stalled`."""
        due: dict[int, int] = {}
        for number, inode in {} if stalled else self.volume.inodes.items():
            noted_ns = self.noted.get(number, 0)
            at_ns = next((change.at_ns for change in inode.unsynced() if change.at_ns > noted_ns), None)
            if at_ns is None or now_ns < at_ns + OVERDUE_NS or self.changed_ns < at_ns + OVERDUE_NS // 2:
                continue
            due[number] = at_ns
            if self.due.get(number) == at_ns and not inode.where[1].startswith(OURS):
                self.noted[number] = inode.changes[-1].at_ns
                line = {"at_ns": now_ns, "unsynced_ns": at_ns, "file": inode.path()}
                self.log.write(json.dumps(line) + "\n")
        self.due = due
