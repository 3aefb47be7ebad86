"""An agent reports the end of its threads and helper processes."""

import os
import signal
import threading

import pytest

from capsize.cluster.agent.launch import Helper
from capsize.cluster.agent.unexpected_ends import ENDS, SERVICE, STORAGE, watch_threads
from capsize.supervisor import Part


@pytest.fixture(autouse=True)
def without_ends_of_other_tests():
    while not ENDS.empty():
        ENDS.get()


def test_only_a_helper_that_may_not_end_is_reported():
    Helper("the first", signal.pause, part=STORAGE).end(0.0)
    os.kill(Helper("the second", signal.pause, part=STORAGE).pid, signal.SIGKILL)
    assert ENDS.get(timeout=30) == (Part.STORAGE, "the second ended with code -9")
    assert ENDS.empty()


def test_a_thread_that_raises_is_reported(monkeypatch):
    monkeypatch.setattr(threading, "excepthook", lambda failure: None)
    watch_threads()
    threading.Thread(target={}.pop, args=("oops",)).start()
    assert ENDS.get(timeout=30) == (Part(SERVICE), "a thread of the agent failed: KeyError: 'oops'")
