"""Threads take several calls, a call that hangs delays no other, and idle threads end."""

from __future__ import annotations

import queue
import threading

import pytest

from capsize.cluster.agent import spare_threads
from capsize.cluster.agent.polling import wait_until
from capsize.cluster.agent.spare_threads import run_in_thread


@pytest.mark.slow
def test_threads_are_used_again_and_end_when_idle() -> None:
    hanging, threads = threading.Event(), queue.SimpleQueue[threading.Thread]()
    run_in_thread("hangs", hanging.wait)
    used = set()
    for _ in range(20):
        run_in_thread("quick", lambda: threads.put(threading.current_thread()))
        used.add(threads.get(timeout=60))
        wait_until(lambda: spare_threads._idle, 1.0, 0.001)
    hanging.set()
    assert len(used) < 20
    assert wait_until(lambda: not all(thread.is_alive() for thread in used), 60.0)
