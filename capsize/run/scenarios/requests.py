"""Where the requests of a session come from: new objects, the fillers of the log, and the random load."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Generator, Sequence
from functools import cached_property

from capsize.checker.spec.timers import WATCH
from capsize.run.clients.load import Load
from capsize.run.clients.optional_operations import can_delete
from capsize.run.scenarios.answers import Answers
from capsize.run.scenarios.control import ClusterControl
from capsize.run.scenarios.load_objects import LoadObjects, LoadTally
from capsize.run.scenarios.objects import Objects
from capsize.workloads.framework.key_objects import KeyObjects
from capsize.workloads.framework.objects import ObjectSource, has_objects
from capsize.workloads.framework.spec_workload import SpecWorkload

OBJECTS = 12
WATCHED = 4
FILLERS, FILLER_COMMANDS = 4, 40
"""`fill_log` uses `FILLERS` objects at a time, and replaces them after `FILLER_COMMANDS` commands each."""


class Requests:
    """Call `connect` once the cluster runs."""

    answers: Answers
    _tally: LoadTally

    def __init__(self, session: ClusterControl) -> None:
        self._session, self._run = session, session.run
        self.paused_load: Load | None = None
        """The run's random load, while scenarios are played."""
        self.aimed: ObjectSource | None = None
        """Where a scenario's objects come from while it is played for --aim."""
        self.latest: Objects | None = None
        """The objects that the scenario has asked for last."""
        self._unread_fillers: list[Objects] = []
        self._filler_commands = 0
        self._load_users = 0
        self._lock = threading.Lock()

    def connect(self) -> None:
        """Begin to follow the answers of all clients."""
        workload = self._run.plan.workload
        self.answers, self._tally = Answers(workload), LoadTally(frozenset(workload.reads))
        self._run.recorder.listeners += [self.answers.note_any, self._tally.note]

    def end_scenario(self) -> None:
        """Let the watchers return to the objects of the random load."""
        self._watch(())

    @cached_property
    def _source(self) -> ObjectSource | None:
        workload = self._run.plan.workload
        if not self._run.clients.loads and "delete" in workload.optional and can_delete(self._run.cluster):
            workload.confirmed = frozenset({"delete"})
        return self._run.clients.objects if has_objects(workload) else None

    def new_objects(self, count: int, *, large: bool = False) -> Objects:
        """Return objects for the scenario itself. Watchers follow the first few."""
        objects = self.latest = self._new_objects(count, self.aimed)
        if large and isinstance(self._source, KeyObjects):
            self._source.enlarge(objects.keys)
        if self._source is not None:
            self._watch(objects.keys[:WATCHED])
        return objects

    def _watch(self, keys: Sequence[int]) -> None:
        if isinstance(workload := self._run.plan.workload, SpecWorkload):
            workload.watch_also(keys, are_busy=True)

    def _new_objects(self, count: int, source: ObjectSource | None = None) -> Objects:
        if (source := source or self._source) is None:
            return LoadObjects(self._session, self.load, self._tally, count)
        keys = source.new_keys(count)
        if source.has_own_keys:
            self._run.recorder.scripts(keys[0], [source.script_of(key) for key in keys])
        return Objects(self._session, source, keys, self.answers)

    def fill_log(self, entries: int) -> int:
        """Send about `entries` commands to objects that are used for nothing else; return how many succeeded."""
        sent = 0
        while sent < entries:
            if not self._unread_fillers or self._filler_commands >= FILLERS * FILLER_COMMANDS:
                self._unread_fillers.append(self._new_objects(FILLERS))
                self._filler_commands = 0
            succeeded = self._unread_fillers[-1].change(times=max(1, min(entries - sent, FILLER_COMMANDS) // FILLERS))
            self._session.require(succeeded, "no command succeeded while the log was filled")
            sent, self._filler_commands = sent + succeeded, self._filler_commands + succeeded
        return sent

    def take_fillers(self) -> list[Objects]:
        """Return the fillers that have not been read yet. They get no further commands, which could hide a loss."""
        fillers, self._unread_fillers = self._unread_fillers, []
        return [each for each in fillers if each.queries()]

    @contextlib.contextmanager
    def load(self, rate: float | None = None) -> Generator[Load, None, None]:
        """Run the random load during the block. Several threads may be in such a block at once."""
        if rate is None and (self.paused_load is not None or self._source is None):
            load = self._share_load()
            try:
                yield load
            finally:
                self._leave_load(load)
        else:
            load = self._run.clients.new_load(rate)
            load.start()
            try:
                yield load
            finally:
                load.stop()
        if load.failure is not None:
            raise load.failure

    def _share_load(self) -> Load:
        with self._lock:
            self._load_users += 1
            if self.paused_load is not None:
                self.paused_load.resume()
                return self.paused_load
            if self._load_users == 1:
                self._run.clients.new_load().start()
            return self._run.clients.loads[-1]

    def _leave_load(self, load: Load) -> None:
        with self._lock:
            self._load_users -= 1
            if self._load_users == 0 and load is self.paused_load:
                load.pause(self.passing)
            elif self._load_users == 0:
                load.stop()

    @property
    def passing(self) -> tuple[str, ...]:
        """The kinds of requests that the random load still sends during scenarios: watches, which write nothing."""
        workload = self._run.plan.workload
        return (WATCH,) if isinstance(workload, SpecWorkload) and workload.has_watches else ()
