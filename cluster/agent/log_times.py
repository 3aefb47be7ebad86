"""Record when the system's logs grow, so that each line has a time even if the system writes none.

The system writes straight into its files, so nothing here can block it or change a byte. Beside `node.log` stands
`node.log.times`, with a line "TIME SIZE" for each time at which the log had grown: nanoseconds on the controller's
monotonic clock, and bytes. `capsize/trace/logs/` reads it.
"""
# ruff: noqa: PTH116, PTH123, PTH208 (paths are strings here)

from __future__ import annotations

import contextlib
import os
import threading
import time

POLL_S = 0.025
LIST_EVERY = 10
"""The folder is searched for new logs only in every tenth poll."""
SUFFIX = ".times"


class LogTimes:
    """Watches the output of the system, and all files named `*.log` in `folder`."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        self._sizes: dict[str, int] = {}
        self._behind_ns: int | None = None
        """How far this host's monotonic clock is behind the controller's."""
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def watch(self, name: str, controller_ns: int) -> None:
        """Watch the log `name`, too. `controller_ns` is the time at which the controller sent this request."""
        behind_ns = controller_ns - time.monotonic_ns()
        if self._behind_ns is None or behind_ns > self._behind_ns:  # the fastest request is the most exact
            self._behind_ns = behind_ns
        self._sizes.setdefault(name, 0)
        if self._thread.ident is None:
            self._thread.start()

    def stop(self) -> None:
        """Stop watching; no file is written afterwards."""
        self._stopped.set()
        if self._thread.is_alive():
            self._thread.join(1.0)

    def _run(self) -> None:
        polls = 0
        while not self._stopped.is_set():
            time.sleep(POLL_S)  # cheaper than a wait for the event
            if polls % LIST_EVERY == 0:
                try:
                    names = os.listdir(self.folder)
                except OSError:  # the node was removed
                    return
                for name in names:
                    if name.endswith(".log"):
                        self._sizes.setdefault(name, 0)
            polls += 1
            for name in list(self._sizes):
                self._record(name)

    def _record(self, name: str) -> None:
        path, before = f"{self.folder}/{name}", self._sizes[name]
        try:
            size = os.stat(path).st_size
        except OSError:  # the system has removed its log
            return
        if size == before:
            return
        now_ns = time.monotonic_ns() + (self._behind_ns or 0)
        self._sizes[name] = size
        mode = "ab" if size > before else "wb"  # a smaller log is a new one
        with contextlib.suppress(OSError), open(path + SUFFIX, mode, buffering=0) as times:  # the disk may be full
            times.write(b"%d %d\n" % (now_ns, size))
