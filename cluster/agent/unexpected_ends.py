"""The agent's threads and helper processes that have ended unexpectedly, on their way to the run's supervisor."""

from __future__ import annotations

import queue
import threading

SERVICE, STORAGE = "service", "storage"
"""The values of `capsize.supervisor.Part`, which the agent cannot import."""

ENDS: queue.SimpleQueue[tuple[str, str]] = queue.SimpleQueue()
"""The part and the reason of each end that the controller has not got yet."""


def watch_threads() -> None:
    """Report each thread of this process that ends with an exception."""
    print_traceback = threading.excepthook

    def report(failure: threading.ExceptHookArgs) -> None:
        print_traceback(failure)
        ENDS.put((SERVICE, f"a thread of the agent failed: {failure.exc_type.__name__}: {failure.exc_value}"))

    threading.excepthook = report
