"""Logs what takes minutes: downloads, builds and images. `cli/progress.py` shows the messages to the user."""

import logging
import threading
import time
from collections.abc import Generator
from contextlib import contextmanager

log = logging.getLogger(__name__)

AGAIN_S = 10.0


def announce(what: str) -> None:
    """Log one line about a system's files."""
    log.info("%s", what, extra={"word": "files"})


@contextmanager
def announced(what: str, *, after_s: float = 0.0, word: str = "files") -> Generator[None]:
    """Log what this block does, and every 10 s how long it has taken; nothing if it ends within `after_s`.

    `word` comes first in the line that the user sees.
    """
    first = {"word": word}
    over = threading.Event()
    began = time.monotonic()

    def remind() -> None:
        if after_s and not over.wait(after_s):
            log.info("%s", what, extra=first)
        while not over.wait(AGAIN_S):
            log.info("%s: %.0f s so far", what, time.monotonic() - began, extra=first)

    if not after_s:
        log.info("%s", what, extra=first)
    reminder = threading.Thread(target=remind, name="announce", daemon=True)
    reminder.start()
    try:
        yield
    finally:
        over.set()
        reminder.join()
