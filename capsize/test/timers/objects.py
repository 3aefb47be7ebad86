"""Start timers on objects of their own, and query these until the timers have run."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from functools import cached_property

from capsize.checker.cases.script import MAX_WAIT_S
from capsize.checker.liveness.limits import SLOWER_RESTART, Limits, ns
from capsize.checker.spec.model import SpecModel
from capsize.checker.spec.timers import WATCH, Delay
from capsize.checker.timers.progress import Progress, Waiting, progress_of
from capsize.history.clock import Clock
from capsize.history.columns import History
from capsize.history.operation import Invocation, Value
from capsize.test.clients.scripts.player import Play, Player
from capsize.workloads.framework.spec_objects import ServerObject

POLL_S = 0.25
USUAL_LATE_S = 1.0
"""How long to wait for a timer without a deadline."""
MAX_LATE_S = 60.0
"""No experiment waits for a longer `late`."""
LONGEST_S = 30 * 86_400
"""No experiment skips to the end of a longer timer."""
MAX_LENGTHS = 3
"""Of one method's short or long timers, the experiments take this many lengths: the longest, and the shortest ones."""
SCRIPT = "timers"

TimerKind = tuple[str, Delay]
"""A timer's method and its length."""


class TimedObjects:
    """All requests go to nodes that serve, and are operations of the history. Only the checker judges them."""

    def __init__(self, player: Player, clock: Clock, limits: Limits) -> None:
        restart_s = SLOWER_RESTART * limits.first_start_s + limits.rejoin_s
        self.player = replace(player, timeout_s=limits.after_heal_s(of_cluster=True) + restart_s)
        self.workload, self.waiter, self.recorder = player.workload, player.waiter, player.recorder
        self.clock, self.limits = clock, limits
        self.is_served = True
        """False once the cluster has not answered in time. Nothing is sent after that."""
        self.has_anomaly = False
        self.absent: set[Value] = set()
        """The objects whose queries failed although the cluster served. They may have expired, or been deleted."""

    @cached_property
    def model(self) -> SpecModel:
        """The model of the class."""
        model = None if self.workload.model is None else self.workload.model()
        assert isinstance(model, SpecModel)
        return model

    @property
    def short_kinds(self) -> list[TimerKind]:
        """The timers that a test can wait for."""
        return _sample(kind for kind in self.workload.exploration.timer_setups if kind[1].seconds <= MAX_WAIT_S)

    @property
    def long_kinds(self) -> list[TimerKind]:
        """The timers that need a skip."""
        kinds = self.workload.exploration.timer_setups
        return _sample(kind for kind in kinds if MAX_WAIT_S < kind[1].seconds <= LONGEST_S)

    def start(self, kinds: Sequence[TimerKind], used: Sequence[ServerObject] = ()) -> list[ServerObject]:
        """Start each of these timers on a new object, and in turn on the `used` ones; return all these objects."""
        if not kinds or not self.is_served:
            return []
        setups = [self.workload.exploration.timer_setups[kind] for kind in kinds]
        targets = [*self.player.new_objects([f"{SCRIPT}:{method}" for method, _ in kinds]), *used]
        self.absent -= {target.key for target in used}
        end_s = self.waiter.now_s() + self.player.timeout_s

        def play(number: int) -> Play:
            if self.waiter.now_s() < end_s:  # all share one limit, in case the cluster serves no command
                yield from self.player.perform(targets[number], setups[number % len(setups)])
            return None

        self.player.run(map(play, range(len(targets))))
        return list(dict.fromkeys(targets))

    def query(self, keys: Iterable[Value]) -> bool:
        """Query each object, also across an election; return whether the cluster serves."""
        for key in keys:
            if self.is_served and key not in self.absent and self.workload.timer_queries(key):
                self.is_served = self._await_answer(key)
        return self.is_served

    def _await_answer(self, key: Value) -> bool:
        def is_answered() -> bool:
            serves = bool(answered) and self._takes_command()  # a node without a leader may refuse queries, too
            for op in self.workload.timer_queries(key):
                answer = self.player.send(op)
                if answer.outcome != "ok" and not answer.is_refused:
                    return False
                answered.append(answer.outcome == "ok")
            if serves and not any(answered):
                self.absent.add(key)
            return serves or any(answered) or self.workload.may_be_absent(key)

        answered: list[bool] = []
        return self.waiter.until(is_answered, self.player.timeout_s, "a node that serves", every_s=POLL_S)

    def _takes_command(self) -> bool:
        """Return whether a command to a new object succeeds."""
        if self.workload.definition.one_state:
            return False
        (target,) = self.player.new_objects([SCRIPT])
        op = self.workload.next_command(target.key)
        return op is not None and self.player.send(op).outcome == "ok"

    def watch(self, targets: Iterable[ServerObject]) -> None:
        """Ask for the events of each object once, if the class has any."""
        for target in targets if self.workload.has_watches and self.is_served else ():
            for node in self.player.routing.serving(is_query=True)[:1]:
                self.player.send_to(Invocation(WATCH, target.key, 1), node)

    def progress(self, keys: Collection[Value]) -> dict[Value, Progress]:
        """Return where these objects stand."""
        progress = progress_of(self.recorder.live.history(), self.model, keys)
        self.has_anomaly |= any(each.is_legal is False for each in progress.values())
        return progress

    def history_of(self, key: Value) -> History:
        """Return the operations on one object so far."""
        history = self.recorder.live.history()
        return history.take(dict(history.split())[key])

    def await_timers(self, targets: Iterable[ServerObject]) -> dict[Value, Progress]:
        """Query objects until the timers that are due soon have run, or have missed their deadlines for certain."""
        keys: list[Value] = list(dict.fromkeys(target.key for target in targets))
        progress: dict[Value, Progress] = {}
        if not keys or not self.query(keys):
            return progress
        asked_ns = began_ns = self.clock.now_ns()
        while True:
            progress |= self.progress(keys)
            keys = [key for key in keys if key not in self.absent and self._is_open(progress[key], began_ns, asked_ns)]
            is_decided = any(each.is_legal is False for each in progress.values())
            if not keys or is_decided or not self.waiter.sleep(POLL_S, "timers"):
                return progress
            asked_ns = self.clock.now_ns()
            if not self.query(keys):
                return progress

    def _is_open(self, progress: Progress, began_ns: int, asked_ns: int) -> bool:
        if progress.is_legal is None:
            usual_s = max((delay.seconds + patience_s(delay) for _, delay in self.short_kinds), default=USUAL_LATE_S)
            return asked_ns <= began_ns + ns(usual_s)
        return any(self._is_awaited(timer, began_ns, asked_ns) for timer in progress.waiting)

    def _is_awaited(self, timer: Waiting, began_ns: int, asked_ns: int) -> bool:
        """A sound server ends the wait early. Otherwise the wait lasts until the checker's deadline."""
        waited_s = (asked_ns - began_ns) / 1e9
        due_s = max(0.0, waited_s + timer.left_s)
        if timer.started_by_ns > began_ns or due_s > MAX_WAIT_S:
            return False
        limit_ns = began_ns + ns(2 * MAX_WAIT_S + min(timer.delay.late or 0, MAX_LATE_S) + self.limits.silence_s)
        if timer.is_visible and max(asked_ns, timer.deadline_ns) <= limit_ns:
            return True
        if timer.delay.seconds > MAX_WAIT_S:  # a skip has made it due, but no deadline is in reach
            return waited_s <= due_s + USUAL_LATE_S
        return waited_s <= timer.delay.seconds + patience_s(timer.delay)  # a new leader may have started it again


def patience_s(delay: Delay) -> float:
    """Return how long to wait for a timer that is due."""
    return USUAL_LATE_S if delay.late is None else min(delay.late, MAX_WAIT_S)


def _sample(kinds: Iterable[TimerKind]) -> list[TimerKind]:
    by_method: dict[str, list[TimerKind]] = {}
    for kind in sorted(kinds, key=lambda kind: kind[1].seconds):
        by_method.setdefault(kind[0], []).append(kind)
    return [kind for own in by_method.values() for kind in dict.fromkeys([*own[: MAX_LENGTHS - 1], own[-1]])]
