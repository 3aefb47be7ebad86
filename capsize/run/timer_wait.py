"""After the last heal: let the timers of a `Spec` run out, and its watchers receive every event.

Only now is there an undisturbed stretch for sure. The clients of the load continue, with queries and watches only.
"""

from __future__ import annotations

import time
from collections.abc import Callable

from capsize.checker.budget import Budget
from capsize.checker.linearizability import check_linearizable
from capsize.checker.models.model import SpecError
from capsize.history.formats.jsonl import GrowingHistory
from capsize.history.operation import Value
from capsize.run.session import ClusterSession
from capsize.workloads.framework.spec_timers import MARGIN_S, MAX_SHORT_S, wait_s
from capsize.workloads.framework.spec_workload import SpecWorkload

POLL_S = 0.05
MAX_OBJECTS = 12
"""The timers of this many objects are awaited, the latest ones."""
LONGEST_SKIP_S = 30 * 86_400
BEFORE_DEADLINE_S = 5.0
"""A skip ends this long before a long timer may run, because it may cause an election."""
CHECK_BUDGET = Budget(steps=50_000)


class TimerWait:
    """One step of the end of a run."""

    def __init__(self, session: ClusterSession, workload: SpecWorkload) -> None:
        self._session, self._workload, self._timers = session, workload, workload.timers
        self._limits = session.probes.limits
        self._history = GrowingHistory(session.recorder.path)

    def run(self) -> None:
        """Return when nothing is left to wait for, or the cluster does not answer."""
        load = self._session.clients.loads[-1]
        self._objects = self._workload.wind_down(MAX_OBJECTS)
        load.resume()
        try:
            if self._objects:
                self._session.show("waiting for timers")
                self._await_timers()
            self._session.show("waiting for events")
            self._await_events()
        finally:
            load.stop()
            self._workload.is_winding_down = False

    def _await_timers(self) -> None:
        started = list(self._timers.started(self._objects))
        long = [each for each in started if wait_s(each.delay) > MAX_SHORT_S and each.delay.seconds <= LONGEST_SKIP_S]
        waits_s = [wait_s(each.delay) for each in started if wait_s(each.delay) <= MAX_SHORT_S]
        if not self._look():
            return
        if long:
            left_s = [each.due_s - self._timers.now_s() - BEFORE_DEADLINE_S for each in long]
            early_s = min((each for each in left_s if each > MAX_SHORT_S), default=None)
            if early_s is not None and self._session.nemesis.skip_time(early_s) and not self._look():
                return
            if self._session.nemesis.skip_time(max(wait_s(each.delay) for each in long)):
                waits_s += [min(MAX_SHORT_S, wait_s(each.delay) - each.delay.seconds) for each in long]
                if not self._look():
                    return
        if waits_s:
            self._session.interruption.wait(max(waits_s) + MARGIN_S)
            self._look()

    def _look(self) -> bool:
        """Query every object once; return whether all have answered."""
        self._workload.look_at(self._objects)
        return self._until(lambda: not self._workload.has_open_looks, self._limits.cluster_s)

    def _await_events(self) -> None:
        """Wait until the watchers have what the class has emitted, or until a silence is proved."""
        watchers = self._workload.watchers
        deadline = time.monotonic() + self._limits.silence_s + MAX_SHORT_S / 2
        while watchers.has_answers and time.monotonic() < deadline and not self._session.interruption.is_set():
            self._until(lambda: not self._workload.is_a_watcher_waiting, deadline - time.monotonic())
            if not self._workload.await_events(self._undelivered()):
                return

    def _undelivered(self) -> list[Value]:
        """Return the objects with an event that no watcher has; none if the history is already wrong."""
        assert self._workload.model is not None
        try:
            verdict = check_linearizable(self._history.read(), self._workload.model(), budget=CHECK_BUDGET)
        except SpecError:  # the verdict reports it
            return []
        keys: list[Value] = verdict.figures.get("events", {}).get("undelivered_keys", [])
        return [] if verdict.valid is False else [0 if key is None else key for key in keys]

    def _until(self, is_done: Callable[[], bool], timeout_s: float) -> bool:
        deadline = time.monotonic() + timeout_s
        while not is_done():
            if time.monotonic() > deadline or self._session.failure or self._session.interruption.wait(POLL_S):
                return False
        return True
