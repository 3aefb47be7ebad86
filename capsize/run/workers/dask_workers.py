"""Workers on other machines, behind a Dask scheduler.

A worker writes each run into a temporary store, and sends the files back. If a worker is lost, another one repeats
its task. A worker with another version of capsize, without an engine or with a full disk is reported once and then no
longer used.
"""

import contextlib
import importlib
import importlib.util
import io
import tarfile
import threading
import time
import uuid
from collections.abc import Callable, Generator
from concurrent.futures import Future
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from capsize import version
from capsize.cluster.backends.run_manifest import temporary_folder
from capsize.cluster.fetch import unpacking
from capsize.errors import BackendError, CapsizeError, StoreError, UsageError, in_words
from capsize.history.store import make_store
from capsize.run.result import TestResult
from capsize.run.workers.code_digest import digest
from capsize.run.workers.interface import Task
from capsize.test import interrupts
from capsize.text.progress_lines import warning

WATCH_S = 1.0
CONNECT_S = 20
REPLACE_S = 300
"""How long a run waits if all workers are lost. A batch system or a busy machine needs minutes to start new ones."""
FILES_WITH_PATHS = ("run.json", "report.html")
"""Files of a run that contain the path of its store."""


@contextlib.contextmanager
def connect(address: str, log: Callable[[str], object]) -> Generator[DaskWorkers]:
    """Yield the workers of the scheduler at `address`. Raises BackendError if it has none."""
    if importlib.util.find_spec("distributed") is None:
        raise UsageError("--workers: a scheduler's address needs Dask: pip install distributed")
    dask: Any = importlib.import_module("distributed")
    with contextlib.ExitStack() as stack:
        try:
            client = stack.enter_context(dask.Client(address, timeout=CONNECT_S, set_as_default=False))
            client.wait_for_workers(1, timeout=CONNECT_S)
        except (OSError, ValueError) as error:
            why = "no worker has connected to it" if "worker" in str(error) else "it cannot be reached"
            advice = "is `dask scheduler` running, and `dask worker`?"
            raise BackendError(f"--workers: {address}: {why}; {advice}") from error
        yield stack.enter_context(contextlib.closing(DaskWorkers(client, log)))


@dataclass(frozen=True, slots=True)
class _Sent:
    """A task that the scheduler has, and the only workers that may run it."""

    future: Future[Any]
    task: Task[Any, Any]
    given: Any
    workers: frozenset[str]


@dataclass(frozen=True, slots=True)
class WorkerResult:
    """What a worker sends back: the task's result or error, and the files that it wrote."""

    worker: str
    result: Any = None
    error: CapsizeError | None = None
    files: bytes = b""
    root: str = ""


class DaskWorkers:
    """The workers of a Dask scheduler."""

    def __init__(self, client: Any, log: Callable[[str], object]) -> None:
        self._client, self._log = client, log
        self._refused: dict[str, str] = {}
        """Workers that are no longer used, each with the reason."""
        self._name = uuid.uuid4().hex
        self._sent: dict[Any, _Sent] = {}
        """By Dask's future. The thread that removes an entry goes on with its task."""
        self._size = 2 * max(1, len(self._usable()))
        self._closed = threading.Event()
        self._ended_by = ""
        self._without_workers_since_s: float | None = None
        threading.Thread(target=self._watch, name="dask workers", daemon=True).start()

    def close(self) -> None:
        """Stop watching the workers."""
        self._closed.set()

    def _watch(self) -> None:
        """Send a task again if all its workers are gone: Dask would wait for them, even beside idle new ones."""
        while not self._closed.wait(WATCH_S):
            under_way = list(self._sent.items())
            with contextlib.suppress(Exception):  # without a scheduler, Dask fails the tasks itself
                usable = self._usable()
                self._size = 2 * max(1, len(usable))
                for remote, sent in under_way:
                    if sent.workers.isdisjoint(usable) and self._sent.pop(remote, None) is not None:
                        self._send_again(remote, sent)

    def _send_again(self, remote: Any, sent: _Sent) -> None:
        try:
            remote.cancel()
            self._send(sent.future, sent.task, sent.given)
        except Exception as error:  # Dask's own
            sent.future.set_exception(BackendError(f"--workers: a run was lost: {in_words(error)}"))

    def end(self, by: str) -> None:
        """Tell the workers to end; returns at once, as a signal handler must."""
        self._ended_by = by
        notify = partial(self._client.run, end_on_this_worker, self._name, by, on_error="ignore")
        threading.Thread(target=notify, daemon=True).start()

    @property
    def size(self) -> int:
        """How many tasks there is room for: two for each worker, so that none waits for work."""
        return self._size

    def _usable(self) -> list[str]:
        return [name for name in self._client.scheduler_info(n_workers=-1)["workers"] if name not in self._refused]

    def submit[RESULT](self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Start a task on any usable worker."""
        future: Future[RESULT] = Future()
        self._send(future, task, given)
        return future

    def _wait_for_usable(self) -> list[str]:
        """Return the usable workers; none if no new one comes in time. All tasks share that time."""
        while not (usable := self._usable()):
            patience_s = CONNECT_S if self._refused else REPLACE_S
            if (since_s := self._without_workers_since_s) is None:
                since_s = self._without_workers_since_s = time.monotonic()
                self._log(f"waiting   up to {patience_s} s for a new worker")
            if self._ended_by or time.monotonic() > since_s + patience_s or self._closed.wait(0.2):
                return []
        self._without_workers_since_s = None
        return usable

    def _send(self, future: Future[Any], task: Task[Any, Any], given: Any) -> None:
        usable = self._wait_for_usable()
        if not usable and self._ended_by:
            future.set_exception(interrupts.EndedEarly(f"interrupted by {self._ended_by}"))
            return
        if not usable:
            reason = next(reversed(self._refused.values()), "lost")
            future.set_exception(BackendError(f"--workers: no usable worker is left; the last one: {reason}"))
            return
        remote = self._client.submit(execute_on_worker, digest(), self._name, task, given, pure=False, workers=usable)
        self._sent[remote] = _Sent(future, task, given, frozenset(usable))
        remote.add_done_callback(self._receive)

    def _receive(self, done: Any) -> None:
        """Take what a worker sent back. If the worker itself cannot do the task, send the task to another one."""
        sent = self._sent.pop(done, None)
        if sent is None:
            return
        future, task, given = sent.future, sent.task, sent.given
        try:
            sent_back: WorkerResult = done.result()
            if isinstance(sent_back.error, BackendError | StoreError):
                if sent_back.worker not in self._refused:
                    self._refused[sent_back.worker] = str(sent_back.error)
                    self._log(warning(f"worker {sent_back.worker} is no longer used: {sent_back.error}"))
                self._send(future, task, given)
                return
            root = Path(getattr(task, "root", ""))
            if sent_back.files:
                unpack(sent_back, root)
            if sent_back.error is not None:
                future.set_exception(sent_back.error)
            elif isinstance(sent_back.result, TestResult):
                future.set_result(sent_back.result.in_store(root))
            else:
                future.set_result(sent_back.result)
        except CapsizeError as error:
            future.set_exception(error)
        except Exception as error:  # Dask raises its own errors if workers died with the task
            future.set_exception(BackendError(f"--workers: a run was lost: {in_words(error)}"))


running: dict[int, str] = {}
"""On a worker: by thread, the name of the `DaskWorkers` it last worked for."""
ended: dict[str, str] = {}
"""On a worker: the names of ended `DaskWorkers`, each with the signal that ended it."""


def end_on_this_worker(owner: str, by: str) -> None:
    """End the tasks that this worker runs for the `DaskWorkers` named `owner`."""
    ended[owner] = by
    for thread, interruption in list(interrupts.innermost.items()):
        if running.get(thread) == owner:
            interruption.end(by)


def execute_on_worker(expected: str, owner: str, task: Any, given: Any) -> WorkerResult:
    """Run a task on a worker, with a temporary store."""
    from distributed import get_worker

    name = str(get_worker().address)
    if digest() != expected:
        why = f"it has another capsize ({version.__version__}, {digest()}; here {expected}); install this one there"
        return WorkerResult(name, error=BackendError(why))
    running[threading.get_ident()] = owner
    if owner in ended:
        return WorkerResult(name, error=interrupts.EndedEarly(f"interrupted by {ended[owner]}"))
    if not hasattr(task, "root"):
        try:
            with interrupts.interruptible():
                return WorkerResult(name, task.execute(given))
        except CapsizeError as error:
            return WorkerResult(name, error=error)
    with temporary_folder("worker") as folder:
        try:
            return WorkerResult(name, replace(task, root=folder).execute(given), None, pack(folder), str(folder))
        except CapsizeError as error:
            return WorkerResult(name, None, error, pack(folder), str(folder))


def pack(root: Path) -> bytes:
    """Return all files below `root` as a tar archive, without links such as `latest`: each store has its own."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz", compresslevel=1) as archive:
        archive.add(root, arcname=".", filter=lambda member: None if member.issym() else member)
    return buffer.getvalue()


def unpack(sent_back: WorkerResult, root: Path) -> None:
    """Write a worker's files into the store at `root`; replace its paths in them and in its error."""
    make_store(root)
    try:
        with tarfile.open(fileobj=io.BytesIO(sent_back.files)) as archive:
            members = archive.getmembers()
            unpacking.unpack(archive, root)
    except OSError as error:
        raise StoreError(f"{root}: cannot write the files of a worker: {error.strerror or error}") from error
    for member in members:
        path = root / member.name
        if path.name in FILES_WITH_PATHS and member.isfile():
            path.write_bytes(path.read_bytes().replace(sent_back.root.encode(), str(root).encode()))
    if sent_back.error is not None:
        sent_back.error.args = tuple(str(text).replace(sent_back.root, str(root)) for text in sent_back.error.args)
