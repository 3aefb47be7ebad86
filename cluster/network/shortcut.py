"""Forwards the data of undisturbed connections inside the selector of the proxy's event loop.

Nearly all messages of a run travel over a flow without a fault. A turn of the event loop for each would cost more
than its system calls. All else stays with the loop: faults, full buffers, errors, and the end of a connection.
On other systems than Linux, the loop does everything.
"""

import os
import select
import selectors
import sys
import time
from collections.abc import Callable

Forward = Callable[[], bool]
"""Forwards what a socket has received; returns False if the event loop has to run."""

forwards: dict[int, Forward] = {}
"""By the descriptor of the socket. It is called only while the event loop wants to read from that socket."""
MAX_EVENTS = 32
"""Of one system call; the others come with the next."""

if sys.platform == "linux":

    class ForwardingSelector(selectors.EpollSelector):
        """A selector that returns only when its timeout is over, or something is left that `forwards` cannot do."""

        def __init__(self) -> None:
            super().__init__()
            self._epoll = select.epoll.fromfd(os.dup(self.fileno()))
            """The same kernel object, for its events without their translation."""

        def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
            deadline = None if timeout is None else time.monotonic() + timeout
            while deadline is None or (timeout := deadline - time.monotonic()) > 0:
                for descriptor, events in self._epoll.poll(timeout, MAX_EVENTS):
                    forward = forwards.get(descriptor)
                    if events != select.EPOLLIN or forward is None or not forward():
                        return super().select(0)
            return super().select(0)

        def close(self) -> None:
            self._epoll.close()
            super().close()

else:
    ForwardingSelector = selectors.DefaultSelector
