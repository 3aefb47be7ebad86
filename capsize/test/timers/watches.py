"""Let watchers read until they have every event that the class has emitted, or until a silence is proved."""

import contextlib
import threading
from collections.abc import Mapping
from random import Random

from capsize.errors import StoreError
from capsize.history.operation import Value
from capsize.supervisor import SupervisedThread
from capsize.test.clients.worker import Worker
from capsize.test.timers.objects import TimedObjects
from capsize.waiter import IDLE
from capsize.workloads.framework.spec_watchers import Watchers

PAUSE_S = 0.02
CHECK_S = 1.0
"""While a watcher waits, its objects are queried and checked this often. A silence counts only if they answer."""
MARGIN_S = 5.0
MAX_ROUNDS = 5
"""How often the watchers wait for further events. A periodic timer emits them for ever."""


class CatchUp:
    """Each of the `workers` continues its watcher of the same number, on its own connection and in its own thread."""

    def __init__(self, objects: TimedObjects, watchers: Watchers, workers: Mapping[int, Worker]) -> None:
        self._objects, self._watchers, self._workers = objects, watchers, workers
        self._waiter = objects.waiter.child()
        self._lock = threading.Lock()

    def run(self) -> None:
        """Return when no watcher lacks an event, an answer is wrong, or the limit for a silence has passed."""
        self._watchers.keep_only(self._workers)
        threads = [
            SupervisedThread(f"watcher-{number}", self._read, number, worker.epoch)
            for number, worker in self._workers.items()
        ]
        for thread in threads:
            thread.start()
        try:
            self._supervise()
        finally:
            self._waiter.cancel()
            self._waiter.detached().join(threads, CHECK_S, "events")
            for worker in self._workers.values():
                worker.take_back()

    def _supervise(self) -> None:
        objects = self._objects
        end_s = self._waiter.now_s() + objects.limits.silence_s + MARGIN_S
        for _ in range(MAX_ROUNDS):
            while not self._waiter.until(lambda: not self._lacking(), CHECK_S, "events"):
                keys = self._lacking()
                if self._waiter.is_cancelled or self._waiter.now_s() > end_s or not objects.query(keys):
                    return
                if any(each.is_legal is False for each in objects.progress(keys).values()):
                    return
            with self._lock:
                keys = self._watchers.latest_keys()
            progress = objects.progress(keys)
            with self._lock:
                self._watchers.await_events(key for key, each in progress.items() if each.has_undelivered)
            if any(each.is_legal is False for each in progress.values()) or not self._lacking():
                return

    def _lacking(self) -> list[Value]:
        with self._lock:
            return self._watchers.lacking_keys()

    def _read(self, number: int, epoch: int) -> None:
        worker, rng = self._workers[number], Random(number)
        with contextlib.suppress(StoreError):  # the recorder keeps it
            while not self._waiter.is_cancelled:
                with self._lock:
                    op = self._watchers.request(number, (), rng)
                events = None
                if op is not None and (answer := worker.perform(op, epoch=epoch)) is not None:
                    events = answer.result
                    with self._lock:
                        self._watchers.note(number, op, answer.outcome, events)
                if not events:
                    self._waiter.sleep(PAUSE_S, IDLE)
