"""Workers that execute the runs of campaigns and hunts: this process, several processes, or other machines with Dask.

    with open_workers("4") as workers:
        workers.submit(task, given).result()  # what task.execute(given) returns

A worker writes each run into a temporary store, and sends the files back. If a worker is lost, Dask repeats its task
elsewhere. A worker with another version of capsize, without an engine or with a full disk is reported once and then no
longer used.
"""

from __future__ import annotations

import contextlib
import hashlib
import importlib
import importlib.util
import io
import itertools
import os
import signal
import tarfile
import threading
import time
import uuid
from collections import deque
from collections.abc import Callable, Generator, Iterable
from concurrent.futures import Future, wait
from dataclasses import dataclass, replace
from functools import cache, partial
from pathlib import Path
from typing import Any, Protocol, TypeVar

from capsize import version
from capsize.cluster.backends.run_manifest import temporary_folder
from capsize.cluster.fetch import unpacking
from capsize.errors import BackendError, CapsizeError, StoreError, UsageError, in_words
from capsize.history.store import make_store
from capsize.run import interrupts

GIVEN = TypeVar("GIVEN", contravariant=True)
RESULT = TypeVar("RESULT", covariant=True)
CONNECT_S = 20
FILES_WITH_PATHS = ("run.json", "report.html")
"""Files of a run that contain the path of its store."""


class Task(Protocol[GIVEN, RESULT]):
    """Work for any process: it can be pickled, and writes files only below its `root`, if it has one."""

    def execute(self, given: GIVEN, /) -> RESULT:
        """Do the work for one input."""
        ...


class Workers(Protocol):
    """Runs up to `size` tasks at a time."""

    @property
    def size(self) -> int: ...

    def submit(self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Start a task; may return only after the task has ended."""
        ...

    def end(self, by: str) -> None:
        """End running tasks early because of the signal `by`, and start no waiting ones."""
        ...


class InProcess:
    """Runs one task after the other in this process."""

    size = 1

    def submit(self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Run the task now."""
        future: Future[RESULT] = Future()
        try:
            future.set_result(task.execute(given))
        except Exception as error:  # raised by `result()`
            future.set_exception(error)
        return future

    def end(self, by: str) -> None:
        """Do nothing: the running task received the signal itself."""


def in_order(
    workers: Workers, task: Task[GIVEN, RESULT], given: Iterable[GIVEN]
) -> Generator[tuple[GIVEN, Future[RESULT]], None, None]:
    """Yield each of `given` with its finished future, in order, with as many tasks running as `workers` has room for.

    Inputs are taken from `given` only when there is room. Closing the generator waits for running tasks.
    """
    left = iter(given)
    running: deque[tuple[GIVEN, Future[RESULT]]] = deque()
    try:
        while True:
            for each in itertools.islice(left, max(0, workers.size - len(running))):
                running.append((each, workers.submit(task, each)))
            if not running:
                return
            wait([running[0][1]])
            yield running.popleft()
    except KeyboardInterrupt:
        workers.end("SIGINT")
        raise
    finally:
        wait([future for _, future in running])


@contextlib.contextmanager
def open_workers(spec: str, log: Callable[[str], object] = lambda line: None) -> Generator[Workers, None, None]:
    """Yield the workers of --workers: a number of local processes, or the address of a Dask scheduler."""
    if spec in ("", "1"):
        yield InProcess()
        return
    if not (spec.isdecimal() and int(spec) > 0) and "://" not in spec:
        raise UsageError(f"--workers: {spec!r} is neither a number nor a scheduler's address such as tcp://host:8786")
    if importlib.util.find_spec("distributed") is None:
        raise UsageError("--workers: more than one needs Dask: pip install 'capsize[workers]'")
    dask: Any = importlib.import_module("distributed")
    with contextlib.ExitStack() as stack:
        target: Any = spec
        if spec.isdecimal():
            before = signal.getsignal(signal.SIGINT)
            here = threading.current_thread() is threading.main_thread()
            if here:  # only this process handles Ctrl-C, and tells the others
                signal.signal(signal.SIGINT, signal.SIG_IGN)
            try:
                # Dask restarts a killed worker; on a busy machine that takes longer than the usual 15 s
                settings = importlib.import_module("dask.config")
                stack.enter_context(
                    settings.set(
                        {
                            "distributed.deploy.lost-worker-timeout": "5 minutes",
                            "distributed.worker.preload": [__name__],
                            # it can halt Python 3.11 for good (cpython#106883)
                            "distributed.worker.profile.enabled": False,
                        }
                    )
                )
                target = stack.enter_context(
                    dask.LocalCluster(
                        n_workers=int(spec),
                        threads_per_worker=1,
                        dashboard_address="127.0.0.1:0",
                        silence_logs="CRITICAL",
                    )
                )
            finally:
                if here:
                    signal.signal(signal.SIGINT, before)
        try:
            client = stack.enter_context(dask.Client(target, timeout=CONNECT_S, set_as_default=False))
            client.wait_for_workers(1, timeout=CONNECT_S)
        except (OSError, ValueError) as error:
            why = "no worker has connected to it" if "worker" in str(error) else "it cannot be reached"
            raise BackendError(f"--workers: {spec}: {why}; is `dask scheduler` running, and `dask worker`?") from error
        workers = DaskWorkers(client, log)
        interrupts.forward.append(workers.end)
        stack.callback(interrupts.forward.remove, workers.end)
        yield workers


def dask_setup(worker: Any) -> None:
    """Keep signals for the whole process group from a local worker: the main process handles them. Dask calls this."""
    os.setpgid(0, 0)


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

    def end(self, by: str) -> None:
        """Tell the workers to end; returns at once, as a signal handler must."""
        notify = partial(self._client.run, end_on_this_worker, self._name, by, on_error="ignore")
        threading.Thread(target=notify, daemon=True).start()

    @property
    def size(self) -> int:
        """How many tasks there is room for: two for each worker, so that none waits for work."""
        return 2 * max(1, len(self._usable()))

    def _usable(self) -> list[str]:
        return [name for name in self._client.scheduler_info(n_workers=-1)["workers"] if name not in self._refused]

    def submit(self, task: Task[Any, RESULT], given: Any) -> Future[RESULT]:
        """Start a task on any usable worker."""
        future: Future[RESULT] = Future()
        self._send(future, task, given)
        return future

    def _send(self, future: Future[Any], task: Task[Any, Any], given: Any) -> None:
        until_s = time.monotonic() + CONNECT_S
        while not (usable := self._usable()) and time.monotonic() < until_s:  # a lost worker may come back
            time.sleep(0.2)
        if not usable:
            reason = next(reversed(self._refused.values()), "lost")
            future.set_exception(BackendError(f"--workers: no usable worker is left; the last one: {reason}"))
            return
        sent = self._client.submit(execute_on_worker, digest(), self._name, task, given, pure=False, workers=usable)
        sent.add_done_callback(partial(self._receive, future, task, given))

    def _receive(self, future: Future[Any], task: Task[Any, Any], given: Any, done: Any) -> None:
        """Take what a worker sent back. If the worker itself cannot do the task, send the task to another one."""
        try:
            sent_back: WorkerResult = done.result()
            if isinstance(sent_back.error, BackendError | StoreError):
                if sent_back.worker not in self._refused:
                    self._refused[sent_back.worker] = str(sent_back.error)
                    self._log(f"warning   worker {sent_back.worker} is no longer used: {sent_back.error}")
                self._send(future, task, given)
                return
            if sent_back.files:
                unpack(sent_back, Path(getattr(task, "root", "")))
            if sent_back.error is not None:
                future.set_exception(sent_back.error)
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


@cache
def digest() -> str:
    """Return a digest of all code of this capsize."""
    folder = Path(version.__file__).parent
    code = hashlib.sha256()
    for part in (folder, *(path for path in sorted(folder.iterdir()) if path.is_symlink())):
        for path in sorted(part.rglob("*.py")):
            code.update(f"{part.name}/{path.relative_to(part)}".encode() + path.read_bytes())
    return code.hexdigest()[:12]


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
