"""Handle Ctrl-C, SIGTERM and SIGHUP: the run heals, checks what it recorded, and cleans up."""

import os
import signal
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from types import FrameType

from capsize.errors import CapsizeError
from capsize.waiter import Waiter

ENDING_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)

forward: list[Callable[[str], None]] = []
"""Functions that pass the first signal, by its name, to runs in other processes."""
innermost: dict[int, Interruption] = {}
"""The innermost interruption of each thread. Signals reach only the main thread; for others, call its `end`."""


class Interrupted(KeyboardInterrupt):
    """Raised in the main thread if a signal comes before there is anything to check. `by` is the signal's name."""

    def __init__(self, by: str) -> None:
        super().__init__(by)
        self.by = by


class EndedEarly(CapsizeError):
    """A signal ended the command before there was anything to check."""


class Interruption(threading.Event):  # noqa: TID251 (campaigns wait for it outside any run)
    """Set by the first signal, whose name is in `by`. Unless `gentle` is set, the signal also raises Interrupted.

    It also ends `outer`: a signal that ends a run ends its campaign, too.
    """

    def __init__(self, outer: Interruption | None = None) -> None:
        super().__init__()
        self._outer = outer
        self.by = ""
        self._count = 0
        self._last_s = -1.0
        self.gentle = False
        self.waiter = Waiter()
        """Is cancelled when the interruption is set."""

    def set(self) -> None:
        super().set()
        self.waiter.cancel()

    def on_signal(self, number: int, frame: FrameType | None) -> None:
        """Handle a signal. The second one has no effect, because the run is ending; the third ends capsize at once.

        Signals within half a second count as one: a key may be held down, or a parent process may repeat the signal.
        """
        now = time.monotonic()
        if now - self._last_s >= 0.5:
            self._count, self._last_s = self._count + 1, now
        if self._count >= 3:
            os.write(2, b"\ncapsize: ended without cleaning up; run `capsize cleanup` to remove what is left\n")
            os._exit(255)
        again = self.is_set()
        self.end(signal.Signals(number).name)
        if not again:
            for pass_on in forward:
                pass_on(self.by)
        if not self.gentle and not again:
            raise Interrupted(self.by)

    def end(self, by: str) -> None:
        """Do what the signal `by` would do, but raise nothing."""
        self.by = self.by or by
        self.set()
        if self._outer is not None:
            self._outer.end(by)

    @contextmanager
    def postponed(self) -> Generator[None]:
        """Protect this block, a clean-up, from signals. One that comes meanwhile is raised at its end."""
        gentle, self.gentle, came_before = self.gentle, True, self.is_set()
        try:
            yield
        finally:
            self.gentle = gentle
        if self.is_set() and not (came_before or gentle):
            raise Interrupted(self.by)


@contextmanager
def watching() -> Generator[Interruption]:
    """Yield an interruption that is set if a signal ends an `interruptible` block inside this one."""
    here = threading.get_ident()
    outer = innermost.get(here)
    interruption = innermost[here] = Interruption(outer)
    try:
        yield interruption
    finally:
        if outer is None:
            del innermost[here]
        else:
            innermost[here] = outer


@contextmanager
def interruptible() -> Generator[Interruption]:
    """Handle the ending signals in this block. In other threads than the main one, use `innermost`."""
    caught = list(ENDING_SIGNALS) if threading.current_thread() is threading.main_thread() else []
    if caught and signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:  # under `nohup`
        caught.remove(signal.SIGHUP)
    with watching() as interruption:
        before = {number: signal.getsignal(number) for number in caught}
        try:
            for number in caught:
                signal.signal(number, interruption.on_signal)
            yield interruption
        finally:
            for number, handler in before.items():
                signal.signal(number, handler)
