"""Where the requests of a session come from: new objects, the fillers of the log, and the random load."""

import contextlib
import threading
from collections.abc import Generator, Sequence
from functools import cached_property

from capsize.checker.spec.timers import WATCH
from capsize.errors import in_words
from capsize.history.cluster.script_lines import UNSCRIPTED
from capsize.history.operation import Invocation
from capsize.test.clients.load import Load
from capsize.test.clients.optional_operations import can_delete
from capsize.test.monitors.key_groups import TRIES_PER_GROUP
from capsize.test.scenarios.answers import Answers
from capsize.test.scenarios.conditions.size import BURST, LargeValues
from capsize.test.scenarios.conditions.values import choose_values
from capsize.test.scenarios.control import ClusterControl
from capsize.test.scenarios.load_objects import LoadObjects, LoadTally
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.test.scenarios.objects import Objects
from capsize.workloads.framework.objects import ObjectSource, has_objects
from capsize.workloads.framework.spec_workload import SpecWorkload
from capsize.workloads.framework.spelling import OVERWRITING
from capsize.workloads.large import LargeRegisters

OBJECTS = 12
WATCHED = 4
FILLERS, FILLER_COMMANDS = 4, 40
"""`fill_log` uses `FILLERS` objects at a time, and replaces them after `FILLER_COMMANDS` commands each."""
GROUP_SEARCH_S = 2.0
"""How long capsize looks for keys of one Raft group; a scenario then does with fewer."""


class Requests:
    """Call `connect` once the cluster runs."""

    answers: Answers
    _tally: LoadTally

    def __init__(self, session: ClusterControl) -> None:
        self._session, self._test = session, session.test
        self.paused_load: Load | None = None
        """The test's random load, while scenarios are played."""
        self.latest: Objects | None = None
        """The objects that the scenario has asked for last."""
        self._unread_fillers: list[Objects] = []
        self._filler_commands = 0
        self._large: LargeValues | None = None
        self._backlog: Objects | None = None
        """The objects that get the next burst of a backlog."""
        self._unread_backlog: list[Objects] = []
        self._large_keys: list[int] = []
        """The keys of the unread backlog that still hold a large value."""
        self._load_users = 0
        self._lock = threading.Lock()

    def connect(self) -> None:
        """Begin to follow the answers of all clients, and apply the conditions on values."""
        workload = self._test.plan.workload
        self.answers, self._tally = Answers(workload), LoadTally(frozenset(workload.reads))
        self._test.recorder.listeners += [self.answers.note_any, self._tally.note]
        self._large = choose_values(self._session, self._send_burst)

    def end_scenario(self) -> None:
        """Let the watchers return to the objects of the random load."""
        self._watch(())

    @cached_property
    def _source(self) -> ObjectSource | None:
        workload = self._test.plan.workload
        if not self._test.clients.loads and "delete" in workload.optional and can_delete(self._test.cluster):
            workload.confirmed = frozenset({"delete"})
        return self._test.clients.objects if has_objects(workload) else None

    def new_objects(self, count: int, *, large: bool = False) -> Objects:
        """Return objects for the scenario itself. Watchers follow the first few."""
        objects = self.latest = self._new_objects(count, self._large)
        if self._large is not None:
            self._large.add_objects(objects.keys, large=large)
        if large and isinstance(workload := self._test.plan.workload, LargeRegisters):
            workload.largest_keys.update(objects.keys)
        if self._source is not None:
            self._watch(objects.keys[:WATCHED])
        return objects

    def _watch(self, keys: Sequence[int]) -> None:
        if isinstance(workload := self._test.plan.workload, SpecWorkload):
            workload.watch_also(keys, are_busy=True)

    def _new_objects(self, count: int, large: LargeValues | None = None) -> Objects:
        if (source := self._source) is None:
            return LoadObjects(self._session, self.load, self._tally, count)
        cluster = self._test.cluster
        if source.has_own_keys and len(cluster.groups.names) > 1 and self._session.has("group_of"):
            batches = [[key] for key in self._keys_of_one_group(source, count)]
        else:
            batches = [source.new_keys(count)]
        for keys in batches if source.has_own_keys else ():
            self._test.recorder.scripts(keys[0], [UNSCRIPTED] * len(keys))
        return Objects(self._session, source, [key for keys in batches for key in keys], self.answers, large)

    def _keys_of_one_group(self, source: ObjectSource, count: int) -> list[int]:
        """Return up to `count` new keys of the session's Raft group. If it has none yet, the first key chooses it."""
        session, key_groups, keys = self._session, self._test.groups.keys, list[int]()
        end_s = session.waiter.now_s() + GROUP_SEARCH_S
        for _ in range(TRIES_PER_GROUP * len(self._test.cluster.groups.names) * count):
            (key,) = source.new_keys(1)
            try:
                group = key_groups.ask_now(key)
            except Exception as error:  # a client call
                raise NotLanded(f"the hook group_of failed: {in_words(error)}") from None
            session.group = session.group or group
            if group is not None and group == session.group:
                keys.append(key)
            if len(keys) == count or session.waiter.now_s() > end_s:
                break
        if not keys:
            group, session.group = session.group, None  # the second try chooses again
            raise NotLanded(f"the hook group_of put no new key into {group or 'any group'}")
        return keys

    def fill_log(self, entries: int) -> int:
        """Send about `entries` commands to objects that are used for nothing else; return how many succeeded."""
        sent = 0
        if self._large is not None:
            self._large.before_filling()
            self._shrink_backlog(self._large)
        while sent < entries:
            if not self._unread_fillers or self._filler_commands >= FILLERS * FILLER_COMMANDS:
                self._unread_fillers.append(self._new_objects(FILLERS))
                self._filler_commands = 0
                if self._large is not None:
                    self._large.add_objects(self._unread_fillers[-1].keys, fillers=True)
            succeeded = self._unread_fillers[-1].change(times=max(1, min(entries - sent, FILLER_COMMANDS) // FILLERS))
            self._session.require(succeeded, "no command succeeded while the log was filled")
            sent, self._filler_commands = sent + succeeded, self._filler_commands + succeeded
        return sent

    def _send_burst(self) -> int:
        """Send large values to several objects at once; return how many succeeded. Registers get several in turn."""
        assert self._large is not None
        if (objects := self._backlog) is None:
            objects = self._new_objects(BURST)
            self._large.add_objects(objects.keys, large=True, fillers=True)
            self._unread_backlog.append(objects)
            self._large_keys += objects.keys
        commands = self._storing(objects.keys)
        succeeded = sum(answer.result().outcome == "ok" for answer in objects.submit(commands=commands))
        overwrites = all(op.f in OVERWRITING for op in commands)
        self._backlog = objects if overwrites and succeeded == len(commands) else None
        return succeeded

    def _shrink_backlog(self, large: LargeValues) -> None:
        """Give all backlog registers but one a short value. Filling a log may cause dozens of snapshots."""
        keys, self._large_keys, self._backlog = self._large_keys[1:], [], None
        large.keep_short(keys)
        for op in self._storing(keys):
            if op.f in OVERWRITING:
                self._unread_backlog[-1].submit(commands=[op])[0].result()

    def _storing(self, keys: Sequence[int]) -> list[Invocation]:
        assert self._source is not None
        return [op for key in keys if (op := self._source.storing(key)) is not None]

    def take_fillers(self) -> list[Objects]:
        """Return the fillers that have not been read yet. They get no further commands, which could hide a loss."""
        fillers = [*self._unread_fillers, *self._unread_backlog]
        self._unread_fillers, self._unread_backlog, self._large_keys, self._backlog = [], [], [], None
        return [each for each in fillers if each.queries()]

    @contextlib.contextmanager
    def load(self, rate: float | None = None) -> Generator[Load]:
        """Run the random load during the block. Several threads may be in such a block at once."""
        if rate is None and (self.paused_load is not None or self._source is None):
            load = self._share_load()
            try:
                yield load
            finally:
                self._leave_load(load)
        else:
            load = self._test.clients.new_load(rate)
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
                self._test.clients.new_load().start()
            return self._test.clients.loads[-1]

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
        workload = self._test.plan.workload
        return (WATCH,) if isinstance(workload, SpecWorkload) and workload.has_watches else ()
