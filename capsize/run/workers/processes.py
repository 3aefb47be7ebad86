"""Workers that are processes of this machine. They start when they are needed, and write into the store directly.

`ProcessPoolExecutor` does not serve here: one lost process would fail all runs, its size is fixed, its processes
outlive a killed parent, and they import the user's main program again.
"""

import contextlib
import os
import pickle
import signal
import threading
from collections import deque
from concurrent.futures import Future, wait
from multiprocessing.connection import Pipe
from typing import Any, NamedTuple

from capsize.cluster.backends.run_manifest import ProcessIdentity, run_manifests
from capsize.errors import BackendError
from capsize.run.workers.interface import Salvageable, Task
from capsize.run.workers.parent import EXIT_S, Parent
from capsize.test.interrupts import EndedEarly

WORKER_BYTES = 400_000_000
"""The memory that is reserved for a worker, with its checkers or its driver."""
ATTEMPTS = 2
"""A task whose worker is lost runs once more, unless it is `Salvageable`."""
END_TASK_S = 120.0
"""How long a task may take to remove its cluster when the workers are closed."""


class _Request(NamedTuple):
    task: Task[Any, Any]
    given: Any
    pickled: bytes


class _Process:
    """One worker. It has its own process group, so that only the main process gets Ctrl-C."""

    def __init__(self, parent: Parent) -> None:
        self._tasks, tasks = Pipe()
        signals, self._signals = Pipe(duplex=False)
        self._reports, reports = Pipe(duplex=False)
        try:
            with tasks, signals, reports:
                parent.start_worker(tasks, signals, reports)
            self.identity = ProcessIdentity.of(self._reports.recv())
        except EOFError, OSError:
            raise BackendError("--workers: a worker could not be started; if memory ran out, use fewer") from None

    def execute(self, request: bytes) -> bytes:
        """Return the answer to a pickled task. Raises EOFError or OSError if the worker is lost."""
        self._tasks.send_bytes(request)
        return self._tasks.recv_bytes()

    def end(self, by: str) -> None:
        """Pass a signal on. It goes through a pipe, because a worker that still starts could not handle it."""
        with contextlib.suppress(OSError):
            self._signals.send_bytes(by.encode())

    def dismiss(self) -> None:
        """Let the worker exit."""
        self._tasks.close()

    def remove(self) -> int:
        """Wait for the exit, remove any cluster that the worker left, and return its exit code."""
        code, pid = -signal.SIGKILL.value, self.identity.pid
        with self._reports, self._signals, contextlib.suppress(EOFError, ProcessLookupError):
            if not self._reports.poll(EXIT_S):
                os.killpg(pid, signal.SIGKILL)
            code = self._reports.recv()
        if code and (labels := [run.label for run in run_manifests() if run.owner.pid == pid]):
            from capsize.cluster.backends.cleanup import cleanup

            cleanup(labels)
        return code


class Processes:
    """Runs up to `limit` tasks at a time; the limit may change. `queued` more should wait, so that no worker does."""

    def __init__(self, limit: int, *, queued: int = 0) -> None:
        self.limit = limit
        self._queued = queued
        self._lock = threading.RLock()
        self._waiting: deque[tuple[Future[Any], _Request]] = deque()
        self._running: set[Future[Any]] = set()
        self._processes: list[_Process] = []
        self._idle: list[_Process] = []
        self._parent: Parent | None = None
        self._ended_by: str | None = None

    @property
    def size(self) -> int:
        """How many tasks there is room for."""
        return self.limit + self._queued

    def prepare(self, task: Task[Any, Any]) -> Parent:
        """Let the parent of the workers import capsize's code for such tasks, unless it runs already."""
        with self._lock:
            if self._parent is not None and not self._parent.is_running:
                self._parent.close()
                self._parent = None
            if self._parent is None:
                module = type(task).__module__
                self._parent = Parent([module] if module.startswith("capsize.") else [])
            return self._parent

    def submit[RESULT](self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Start a task as soon as there is room."""
        future: Future[RESULT] = Future()
        self._waiting.append((future, _Request(task, given, pickle.dumps((task, given)))))
        self._start_waiting()
        return future

    @property
    def pids(self) -> set[int]:
        """The ids of the workers' processes."""
        return {process.identity.pid for process in list(self._processes)}

    def end(self, by: str) -> None:
        """End all tasks early. Takes no lock, because a signal handler calls it."""
        self._ended_by = self._ended_by or by
        for process in list(self._processes):
            process.end(by)

    def close(self) -> None:
        """End the tasks that still run, and all processes."""
        with self._lock:
            running = list(self._running)
        if running:
            self.end("SIGTERM")
            wait(running, END_TASK_S)
        processes = list(self._processes)
        for process in processes:
            process.dismiss()
        for process in processes:
            process.remove()
        if self._parent is not None:
            self._parent.close()

    def _start_waiting(self) -> None:
        with self._lock:
            while self._waiting and len(self._running) < self.limit:
                future, request = self._waiting.popleft()
                if future.set_running_or_notify_cancel():
                    self._running.add(future)
                    threading.Thread(target=self._complete, args=(future, request), name="worker", daemon=True).start()

    def _complete(self, future: Future[Any], request: _Request) -> None:
        try:
            result, error = self._execute(request)
        except Exception as failure:  # raised by `result()`
            result, error = None, failure
        with self._lock:
            self._running.remove(future)
        self._start_waiting()
        if error is None:
            future.set_result(result)
        else:
            future.set_exception(error)

    def _execute(self, request: _Request) -> tuple[Any, Exception | None]:
        """Return the result and the error of a task."""
        code = None
        for _ in range(ATTEMPTS):
            process = self._take_process(request.task)
            try:
                answer = process.execute(request.pickled)
            except EOFError, OSError:
                self._processes.remove(process)
                process.dismiss()
                code = process.remove()
                if isinstance(request.task, Salvageable):
                    problem = f"its worker was lost (exit code {code}); if memory ran out, use fewer workers"
                    return request.task.salvage(request.given, str(process.identity), problem), None
            else:
                self._idle.append(process)
                result, error = pickle.loads(answer)
                return result, error
        raise BackendError(
            f"--workers: a run was lost twice with its process (exit code {code}); if memory ran out, use fewer workers"
        )

    def _take_process(self, task: Task[Any, Any]) -> _Process:
        """Return an idle worker, or a new one. Raises EndedEarly after `end`."""
        with self._lock:
            if not self._idle and self._ended_by is None:
                process = _Process(self.prepare(task))
                self._processes.append(process)
                self._idle.append(process)
            if self._ended_by is not None:
                raise EndedEarly(f"interrupted by {self._ended_by}")
            return self._idle.pop()
