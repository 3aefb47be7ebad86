"""Any model with two more operations, so that the general engine checks a key across rollbacks.

`BACKUP` remembers the state, at some moment of its interval. `RESTORE` returns to that state. What happens between the
two is lost. A request that floats may take effect there, and again in the new cluster, which knows nothing of the first
time: that is an `ATTEMPT`.

`WithLogs` adds what a forced recovery may commit from the survivor's log: the changes that were open at the backup.
"""

from collections.abc import Sequence
from typing import Any

from capsize.checker.models.model import Inconsistent, Model
from capsize.checker.rollbacks.eras import unanswered
from capsize.history.operation import Operation

BACKUP, RESTORE, ATTEMPT = "capsize:backup", "capsize:restore", "capsize:attempt"
"""The value of the first two is the number of the rollback; that of an attempt is (rollback, number of the request)."""
State = tuple[Any, tuple[tuple[Any, ...], ...]]
"""The state of the object, and for each rollback its backup: (state,) until it is restored, else ()."""

_NOT_NOW = Inconsistent("it does not fit the order of backup and restore")


class WithBackups(Model[State]):
    """`model` with `count` backups; `attempted` are the requests that attempts refer to."""

    def __init__(self, model: Model[Any], count: int, attempted: Sequence[Operation]) -> None:
        self.model, self.count, self.attempted = model, count, attempted
        self.name, self.anonymous, self.step_cost = model.name, model.anonymous, model.step_cost

    def init(self) -> State:
        """Return the first state of the wrapped model, without backups."""
        return self.model.init(), ((),) * self.count

    def step(self, state: State, op: Operation) -> State | Inconsistent:
        """Take or restore a backup, or apply `op` in the wrapped model."""
        current, backups = state
        value: Any = op.value
        if op.f == BACKUP:
            return current, (*backups[:value], (current,), *backups[value + 1 :])
        if op.f == RESTORE:
            return (backups[value][0], (*backups[:value], (), *backups[value + 1 :])) if backups[value] else _NOT_NOW
        if op.f == ATTEMPT:
            if not backups[value[0]]:
                return _NOT_NOW
            op = self.attempted[value[1]]
        elif op.outcome == "info" and any(backups):  # its attempt stands for it
            return _NOT_NOW
        following = self.model.step(current, op)
        return following if isinstance(following, Inconsistent) else (following, backups)

    def observes(self, op: Operation) -> bool:
        """Delegate to the wrapped model."""
        return op.f not in (BACKUP, RESTORE, ATTEMPT) and self.model.observes(op)

    def describe_state(self, state: State) -> str:
        """Delegate to the wrapped model."""
        return self.model.describe_state(state[0])


CALLED, LOGGED, REPLAY = "capsize:called", "capsize:logged", "capsize:replay"
"""The value of the first two is (rollback, number of the request); that of a replay is (rollback, place in its log)."""
LoggedState = tuple[State, tuple[tuple[int, ...], ...]]
"""The state of `WithBackups`, and for each rollback the requests that are open, or were at its backup."""


class WithLogs(Model[LoggedState]):
    """`model`, in which a change that was open at a backup and is lost may take effect again, without an answer.

    `CALLED` marks the call of a change of `logged`, and `LOGGED` stands for the change itself.
    """

    def __init__(self, model: WithBackups, logged: Sequence[Operation]) -> None:
        self.model, self.logged = model, logged
        self.name, self.anonymous, self.step_cost = model.name, model.anonymous, model.step_cost

    def init(self) -> LoggedState:
        """Return the first state of the wrapped model, with empty logs."""
        return self.model.init(), ((),) * self.model.count

    def step(self, state: LoggedState, op: Operation) -> LoggedState | Inconsistent:
        """Keep the open requests until the backup, replay one of them, or apply `op` in the wrapped model."""
        inner, logs = state
        value: Any = op.value
        if op.f == REPLAY:
            log = logs[value[0]]
            if value[1] >= len(log):
                return _NOT_NOW
            replayed = self.model.model.step(inner[0], unanswered(self.logged[log[value[1]]]))
            return replayed if isinstance(replayed, Inconsistent) else ((replayed, inner[1]), logs)
        if op.f in (CALLED, LOGGED):
            number, request = value
            if not inner[1][number]:  # the backup is still to come
                if op.f == LOGGED and request not in logs[number]:
                    return _NOT_NOW
                log = tuple(sorted({*logs[number]} ^ {request}))
                logs = (*logs[:number], log, *logs[number + 1 :])
            if op.f == CALLED:
                return inner, logs
            op = self.logged[request]
        following = self.model.step(inner, op)
        return following if isinstance(following, Inconsistent) else (following, logs)

    def observes(self, op: Operation) -> bool:
        """Delegate to the wrapped model."""
        return op.f not in (CALLED, LOGGED, REPLAY) and self.model.observes(op)

    def describe_state(self, state: LoggedState) -> str:
        """Delegate to the wrapped model."""
        return self.model.describe_state(state[0])
