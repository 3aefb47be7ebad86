"""The program of a local worker (`processes.py`): it executes one pickled task after the other."""

import contextlib
import gc
import os
import pickle
import signal
import threading
import time
import traceback
from multiprocessing.connection import Connection

from capsize.cluster.backends.reuse import keeping_hosts
from capsize.errors import CapsizeError, in_words
from capsize.run.workers.processes import END_TASK_S
from capsize.test.interrupts import EndedEarly, Interrupted, Interruption, interruptible


def serve(tasks_handle: int, signals_handle: int) -> None:
    """Answer tasks until the main process closes the connection, or is gone."""
    gc.set_threshold(100_000, 20, 20)  # as the command line does
    for handle in (tasks_handle, signals_handle):
        os.set_inheritable(handle, False)
    with interruptible() as interruption, Connection(tasks_handle) as tasks, contextlib.suppress(EOFError, OSError):
        interruption.gentle = True
        threading.Thread(target=_follow_main_process, args=(signals_handle,), name="signals", daemon=True).start()
        with keeping_hosts():
            while True:
                tasks.send_bytes(_answer(tasks.recv_bytes(), interruption))
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    gc.freeze()


def _follow_main_process(handle: int) -> None:
    """Raise the first signal of the main process here. If that process is killed, end the task, and then this one."""
    signals = Connection(handle, writable=False)
    name = "SIGTERM"
    with contextlib.suppress(EOFError):
        name = signals.recv_bytes().decode()
    os.kill(os.getpid(), signal.Signals.__members__.get(name, signal.SIGTERM))  # a time limit is no signal
    with contextlib.suppress(EOFError):
        while True:
            signals.recv_bytes()
    time.sleep(END_TASK_S)
    os.killpg(os.getpid(), signal.SIGKILL)


def _answer(request: bytes, interruption: Interruption) -> bytes:
    """Return the pickled result and error of a task; one of them is None."""
    try:
        task, given = pickle.loads(request)
        with interruptible():  # a task without its own handling of signals ends at once
            if interruption.by:
                raise Interrupted(interruption.by)
            result = task.execute(given)
        return pickle.dumps((result, None))
    except Interrupted as interrupted:
        return pickle.dumps((None, EndedEarly(f"interrupted by {interrupted.by}")))
    except CapsizeError as error:
        return pickle.dumps((None, error))
    except (Exception, SystemExit) as error:  # an adapter's own exception may not survive pickling
        traceback.print_exc()
        return pickle.dumps((None, CapsizeError(f"unexpected error: {in_words(error)}")))
