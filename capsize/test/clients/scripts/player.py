"""Sends the requests of scripts. Each is an ordinary operation of the history."""

import heapq
import math
from collections.abc import Generator, Iterable, Iterator, Sequence
from dataclasses import dataclass

from capsize.checker.cases.script import Action, AwaitTimer, Script, Send
from capsize.history.recorder import Recorder
from capsize.test.clients.answer import NOT_SENT, Answer
from capsize.test.clients.sender import Sender
from capsize.workloads.framework.spec_objects import ServerObject
from capsize.workloads.framework.spec_workload import SpecWorkload

USUAL_LATE_S = 0.6
"""A setup expects a timer to have run this long after it was due. If it has not, the script just takes another case."""

Play = Iterator[float]
"""A script under way. It yields the times, on the waiter's clock, at which it wants to continue."""


@dataclass(frozen=True, kw_only=True)
class Player(Sender):
    """A sender for a class."""

    workload: SpecWorkload  # pyright: ignore[reportIncompatibleVariableOverride]
    recorder: Recorder

    def new_objects(self, names: Sequence[str]) -> list[ServerObject]:
        """Return an unused object for each name of a script. A class with one state has only the object 0."""
        targets = self.workload.script_objects(len(names))
        if targets and not self.workload.definition.one_state:
            self.recorder.scripts(targets[0].key, names)
        return targets

    def act(self, target: ServerObject, action: Send) -> Answer:
        """Send a request of a script, and note when its timers are due."""
        op = self.workload.script_request(target, action)
        answer = NOT_SENT if op is None else self.send(op)
        note_timers(target, action, self.waiter.now_s())
        return answer

    def observe(self, target: ServerObject) -> bool:
        """Query what the last commands may have changed; return whether any query was answered."""
        return "ok" in [self.send(op).outcome for op in self.workload.observations(target)]

    def perform(self, target: ServerObject, actions: Iterable[Action]) -> Generator[float, None, bool]:
        """Take actions in turn; return whether all were answered. After a lost answer, query the object, and stop."""
        for action in actions:
            if isinstance(action, AwaitTimer):
                yield timer_has_run_s(target, action)
                note_timers(target, action, self.waiter.now_s())
            elif (outcome := self.act(target, action).outcome) != "ok":
                if outcome == "info":
                    self.observe(target)
                return False
        return True

    def set_up(self, target: ServerObject, script: Script) -> Generator[float, None, bool]:
        """Bring a new object into the state of its script; return whether that worked."""
        if pause_s := self.cost.reserve(self.waiter.now_s()):
            self.waiter.sleep(pause_s, "the turn of an expensive object")
        return (yield from self.perform(target, script.setup))

    def run(self, plays: Iterable[Play], until_s: float = math.inf) -> None:
        """Begin the scripts in their order, in this thread. While one waits for a timer, the others go on."""
        waiting: list[tuple[float, int, Play]] = []
        fresh = list(enumerate(plays))[::-1]
        while (waiting or fresh) and self.waiter.now_s() < until_s and not self.waiter.is_cancelled:
            if fresh and not (waiting and waiting[0][0] <= self.waiter.now_s()):
                number, play = fresh.pop()
            else:
                at_s, number, play = heapq.heappop(waiting)
                if not self.waiter.sleep(at_s - self.waiter.now_s(), "the timer of a script"):
                    return
            if (next_s := next(play, None)) is not None:
                heapq.heappush(waiting, (next_s, number, play))


def note_timers(target: ServerObject, action: Action, now_s: float) -> None:
    """Remember when the timers are due that an action has just started."""
    target.due_s.update({delay: now_s + delay.seconds for delay in action.starts})


def timer_has_run_s(target: ServerObject, wait: AwaitTimer) -> float:
    """Return the time by which the server has usually run the timer."""
    late_s = USUAL_LATE_S if wait.delay.late is None else min(USUAL_LATE_S, wait.delay.late)
    return target.due_s.get(wait.delay, 0.0) + late_s
