"""The deadline experiment: after the last restart, let each kind of timer run out in a quiet cluster.

Under load, most deadlines are extended by a fault, an election or a skip. Here nothing else happens. A change of
leader comes last, because it may bring back the timers that the restart has lost.
"""

from collections.abc import Callable, Mapping, Sequence

from capsize.checker.timers.clock import ROUNDING_NS
from capsize.checker.timers.progress import Progress
from capsize.history.operation import Value
from capsize.test.timers.objects import MAX_LENGTHS, TimedObjects, TimerKind
from capsize.workloads.framework.spec_objects import ServerObject

COPIES = 4
"""Each kind of timer runs on this many objects at once, because a server may lose only some."""
BEFORE_DEADLINE_S = 5.0
"""A skip ends this long before a long timer may run, because it may cause an election."""
SKIPS = 2
"""How often time skips past a long deadline. A skip may depose the leader, and the next one may start timers again."""
TRIES, COMMANDS_PER_TRY = 8, 4
"""For a class with one state, whose timers do not start in every state."""


class DeadlineExperiment:
    """`skip_time` is None if the test has no skips. `targets` are all objects of the experiment."""

    def __init__(self, objects: TimedObjects, skip_time: Callable[[float], bool] | None) -> None:
        self._objects, self._skip_time = objects, skip_time
        self._has_one_state = objects.workload.definition.one_state
        self._copies = 1 if self._has_one_state else COPIES
        self.targets: list[ServerObject] = []

    def start_before_restart(self) -> None:
        """Start each kind of timer, the short ones last. The caller restarts the nodes at once."""
        if not self._has_one_state:  # a long timer might keep the only object from getting a short one
            self._start(self._objects.long_kinds)
        self._start(self._objects.short_kinds)

    def run_across(self, change_leader: Callable[[Callable[[], None]], bool]) -> None:
        """Test the deadlines of timers that another leader has started.

        `change_leader` calls its argument just before the change, and returns whether the leader has changed.
        """
        objects, targets = self._objects, list[ServerObject]()
        short = [kind for kind in objects.short_kinds if kind[1].late is not None]
        long = [kind for kind in objects.long_kinds if kind[1].late is not None and self._can_skip]
        if self._has_one_state and short:
            long = []
        if self._is_over or not (short or long) or not change_leader(lambda: targets.extend(self._start(long + short))):
            return
        objects.await_timers(targets)
        for _ in range(SKIPS if long else 0):
            if not self._skip_past(long) or not _has_overdue(objects.await_timers(targets)):
                return

    def run(self, earlier: Sequence[ServerObject] = ()) -> None:
        """Test the short timers, and then the long ones. The `earlier` objects may have timers, too."""
        objects = self._objects
        self.targets += earlier
        objects.query(target.key for target in self.targets[:1])  # during an election, a command's answer may be lost
        if self._has_one_state:  # a new timer might replace the old one
            objects.await_timers(self.targets)
        expired = self._test_short()
        lengths_s = sorted({delay.seconds for _, delay in objects.long_kinds})
        for length_s in dict.fromkeys([*lengths_s[: MAX_LENGTHS - 1], *lengths_s[-1:]]):
            self._test_long([kind for kind in objects.long_kinds if kind[1].seconds == length_s], expired)
            expired = []

    def _test_short(self) -> list[ServerObject]:
        objects = self._objects
        by_kind = {kind: self._start([kind]) for kind in objects.short_kinds}
        progress = objects.await_timers(self.targets)
        seen = {(timer.method, timer.seconds) for each in progress.values() for timer in each.seen}
        fired: dict[TimerKind, list[ServerObject]] = {}
        for (method, delay), targets in by_kind.items():
            if (method, delay.seconds) in seen:
                fired[method, delay] = targets
            elif not objects.has_anomaly:  # an event or a command may show it
                objects.watch(targets[:1])
                objects.start([(method, delay)], targets)
        if objects.workload.has_watches and not self._has_one_state and not objects.has_anomaly:
            self._emit_again(fired)
        return [target for targets in by_kind.values() for target in targets]

    def _emit_again(self, used: Mapping[TimerKind, Sequence[ServerObject]]) -> None:
        """Run timers a second time on their objects: only a second event shows whether a watch continues."""
        objects = self._objects
        started = [target for kind, targets in used.items() for target in objects.start([kind], targets)]
        objects.await_timers(started)

    def _test_long(self, kinds: Sequence[TimerKind], used: Sequence[ServerObject]) -> None:
        """Skip to just before the deadline, and then past it. Objects with a past meet the server's clean-ups."""
        objects, length_s = self._objects, kinds[0][1].seconds
        if self._skip_time is None or not self._can_skip:
            return
        began_s = objects.waiter.now_s()
        targets = objects.start(kinds, used[:: len(used) // COPIES or 1])
        self.targets += targets
        early_s = length_s - BEFORE_DEADLINE_S - (objects.waiter.now_s() - began_s)
        if early_s > BEFORE_DEADLINE_S and self._skip_time(round(early_s, 1)):
            objects.query(target.key for target in targets)
            objects.waiter.sleep(2 * ROUNDING_NS / 1e9, "timers")  # or the next skip would excuse these answers
        for _ in range(SKIPS):
            if not self._can_skip:
                return
            self._start(kinds)
            if not self._skip_past(kinds):
                return
            is_overdue = _has_overdue(objects.await_timers(self.targets))
            if not is_overdue and not self._has_one_state:  # the only object may still have had its older timer
                return

    def _skip_past(self, kinds: Sequence[TimerKind]) -> bool:
        seconds = max(delay.seconds + (delay.late or 0) for _, delay in kinds)
        return self._skip_time is not None and not self._is_over and self._skip_time(seconds)

    @property
    def _is_over(self) -> bool:
        objects = self._objects
        return objects.has_anomaly or not objects.is_served or objects.waiter.is_cancelled

    @property
    def _can_skip(self) -> bool:
        return self._skip_time is not None and not self._is_over

    def _start(self, kinds: Sequence[TimerKind]) -> list[ServerObject]:
        targets = self._objects.start([kind for kind in kinds for _ in range(self._copies)])
        if self._has_one_state and targets:
            self._make_room(kinds)
        self.targets += targets
        return targets

    def _make_room(self, kinds: Sequence[TimerKind]) -> None:
        """Send random commands until the only object takes one of these timers. Its lock may be held, for example."""
        objects = self._objects
        for _ in range(TRIES):
            progress = objects.progress([0])[0]
            if not progress.is_legal or any((timer.method, timer.delay) in kinds for timer in progress.waiting):
                return
            for _ in range(COMMANDS_PER_TRY):
                if (op := objects.workload.next_command(0)) is None or objects.player.send(op).outcome != "ok":
                    return
            objects.start(kinds)


def _has_overdue(progress: Mapping[Value, Progress]) -> bool:
    return any(timer.is_overdue for each in progress.values() for timer in each.waiting)
