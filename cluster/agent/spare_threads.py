"""Daemon threads that take another call after their first one: a new thread costs more than most calls do.

Unlike a pool's threads they have no limit, so a call that hangs delays no other, nor the end of the process.
"""

from __future__ import annotations

import os
import queue
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    Inbox = queue.SimpleQueue[tuple[str, Callable[[], object]]]

IDLE_S = 1.0
"""A thread ends after this time without a call."""

_idle: list[Inbox] = []
"""`pop` and `remove` are atomic, so either a caller gets a thread, or that thread ends."""
os.register_at_fork(after_in_child=_idle.clear)


def run_in_thread(name: str, call: Callable[[], object]) -> None:
    """Begin `call` now, in a thread with this name."""
    try:
        inbox = _idle.pop()
    except IndexError:
        inbox = queue.SimpleQueue()
        threading.Thread(target=_serve, args=(inbox,), name=name, daemon=True).start()
    inbox.put((name, call))


def _serve(inbox: Inbox) -> None:
    thread = threading.current_thread()
    while True:
        try:
            thread.name, call = inbox.get(timeout=IDLE_S)
        except queue.Empty:
            try:
                _idle.remove(inbox)
            except ValueError:  # a call is on its way
                continue
            return
        call()
        del call  # it may hold a client, or a whole cluster
        thread.name = "spare"
        _idle.append(inbox)
