"""Ends the runs of a command when its time is over, as Ctrl-C would."""

import threading
from collections.abc import Generator
from contextlib import contextmanager

from capsize.run.workers import Workers
from capsize.test.interrupts import Interruption, innermost, interruptible

TIME_LIMIT = "the time limit"
CLEAN_UP_S = 5.0
"""Runs are ended this long before the limit, as they must still heal and remove their clusters."""
POLL_S = 0.2


def usable_s(seconds: float) -> float:
    """Return how long runs may last under a limit of these seconds."""
    return max(seconds - CLEAN_UP_S, 0.9 * seconds)


@contextmanager
def time_limit(seconds: float, workers: Workers) -> Generator[Interruption]:
    """Yield an interruption that a signal or the end of the time sets. Both also end the runs that are under way."""
    thread, left = threading.get_ident(), threading.Event()
    with interruptible() as interruption:
        interruption.gentle = True

        def end_runs() -> None:
            if left.wait(min(threading.TIMEOUT_MAX, usable_s(seconds))):
                return
            interruption.end(TIME_LIMIT)
            workers.end(TIME_LIMIT)
            while not left.wait(POLL_S):  # a run in this process may be just starting
                innermost[thread].end(TIME_LIMIT)

        timer = threading.Thread(target=end_runs, name="time limit", daemon=True)
        timer.start()
        try:
            yield interruption
        finally:
            left.set()
            timer.join()
