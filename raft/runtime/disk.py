"""Runs the storage in its own thread, so that a slow disk does not block the node."""

from __future__ import annotations

import logging
import queue
import threading
from collections.abc import Callable, Sequence

from ..events import Persisted, Write, WriteFailed
from ..persistence.storage import DiskStorage

log = logging.getLogger(__name__)


class DiskThread:
    """Executes writes in order. All waiting writes share one fsync (group commit)."""

    def __init__(self, storage: DiskStorage, report: Callable[[Persisted | WriteFailed], None]) -> None:
        self._storage = storage
        self._report = report
        self._queue: queue.SimpleQueue[Sequence[Write] | None] = queue.SimpleQueue()
        self._error: Exception | None = None
        """The error of a failed batch. No later batch is written, since it may depend on the failed one."""
        self._thread = threading.Thread(target=self._run, name="disk", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def put(self, writes: Sequence[Write]) -> None:
        self._queue.put(writes)

    def stop(self, *, timeout_s: float) -> bool:
        """Finish all writes; return False if the disk was too slow."""
        self._queue.put(None)
        self._thread.join(timeout_s)
        return not self._thread.is_alive()

    def _run(self) -> None:
        while True:
            batch: list[Write] = []
            more: Sequence[Write] | None = self._queue.get()
            while more is not None:
                batch += more
                if self._queue.empty():
                    break
                more = self._queue.get()
            if batch:
                self._execute(batch)
            if more is None:
                return

    def _execute(self, batch: list[Write]) -> None:
        """Execute a batch and report the result. The core decides what an error means."""
        try:
            if self._error is not None:
                raise self._error
            self._storage.execute(batch)
        except Exception as error:  # if the thread died silently, the node would wait for ever
            if not isinstance(error, OSError):
                log.exception("the storage broke")
            self._error = error
            self._report(WriteFailed(batch[-1].write, str(error)))
        else:
            self._report(Persisted(batch[-1].write))
