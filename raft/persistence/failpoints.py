"""Failpoints: named points in the code where a test can make a node die, wait or get a disk error.

Arm them in the configuration (`"failpoints": {"after_append": "kill"}`), or in a running node with
`RaftClient.failpoint`. Actions: `kill` (SIGKILL), `stop` (SIGSTOP, until another process sends SIGCONT), `error` (an
I/O error) or `sleep:<ms>`. `@<n>` after the action waits until the point is reached for the n-th time. A failpoint
fires once, and first logs its name and the server's state (`who`).
"""

from __future__ import annotations

import errno
import logging
import os
import signal
import threading
import time
from collections.abc import Callable, Mapping

log = logging.getLogger(__name__)

FAILPOINT_NAMES = frozenset(
    {
        "before_meta_write",
        "after_meta_write",
        "before_append",
        "after_append",
        "after_fsync",
        "before_truncate",
        "after_truncate",
        "before_snapshot_rename",
        "after_snapshot",
        "before_compact",
        "after_compact",
        "before_vote_persist",
        "after_vote_persist",
        "before_send",
        "before_reply",
    }
)


class Failpoints:
    """The failpoints of one node; safe to use from any thread."""

    def __init__(self, armed: Mapping[str, str] | None = None, *, who: Callable[[], str] = str) -> None:
        self._who = who
        self._armed: dict[str, tuple[str, int]] = {}
        self._lock = threading.Lock()
        for name, action in (armed or {}).items():
            self.arm(name, action)

    def arm(self, name: str, action: str) -> None:
        """Arm a failpoint; an empty action disarms it. Raises ValueError for an unknown name or action."""
        if name not in FAILPOINT_NAMES:
            raise ValueError(f"unknown failpoint {name!r}; known: {', '.join(sorted(FAILPOINT_NAMES))}")
        what, _, count = action.partition("@")
        valid = what in ("", "kill", "stop", "error") or (what.startswith("sleep:") and what[6:].isdigit())
        if not valid or (count and not count.isdigit()):
            raise ValueError(
                f"failpoint {name}: unknown action {action!r}; use kill, stop, error or sleep:<ms>, then perhaps @<n>"
            )
        with self._lock:
            if what:
                self._armed[name] = (what, int(count or 1))
            else:
                self._armed.pop(name, None)

    def reach(self, name: str) -> None:
        """Run the action armed at `name`, if any."""
        if name not in self._armed:
            return
        with self._lock:
            what, left = self._armed.pop(name, ("", 0))
            if left > 1:
                self._armed[name] = (what, left - 1)
                return
        if what:
            log.warning("failpoint %s: %s; %s", name, what, self._who())
        if what == "stop":
            os.kill(os.getpid(), signal.SIGSTOP)
        elif what == "kill":
            os.kill(os.getpid(), signal.SIGKILL)
        elif what == "error":
            raise OSError(errno.EIO, f"failpoint {name}")
        elif what:
            time.sleep(int(what[6:]) / 1000)
