"""The assumption that the state went back to an earlier one: of all keys at once, or only of those with an anomaly.

Bisection finds the operations of each key whose effect is gone. That only proposes rollbacks. The proof is the checker
of restores (`checker/rollbacks`), which gets them as if the nemesis had recorded them.
"""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from capsize.checker.assumptions.fit import Fit, Return
from capsize.checker.assumptions.recheck import Key, OutOfSteps, Recheck, first_true, until
from capsize.checker.explain.effects import changed_nothing
from capsize.checker.rollbacks.eras import surviving
from capsize.history.cluster.rollbacks import Rollback
from capsize.history.columns import OK, History
from capsize.history.edits import as_unknown

MAX_FOR_A_KEY = 3
MAX_RETURNS = 8


class Loss(NamedTuple):
    """The state of a moment from `earliest_ns` to `latest_ns` came back between `after_ns` and `before_ns`."""

    earliest_ns: int
    latest_ns: int
    after_ns: int
    before_ns: int


def went_back(recheck: Recheck) -> Fit | None:
    """Return "state-went-back" if the same rollbacks suit all keys, else "keys-went-back" if each key has its own."""
    of_keys: dict[Key, list[Loss]] = {}
    for key in recheck.keys:
        if (losses := _losses_of(recheck, key)) is None:
            return None
        of_keys[key] = losses
    events = _at_the_same_time([loss for losses in of_keys.values() for loss in losses])
    lost = sorted(row for key, losses in of_keys.items() for row in _gone(recheck, key.history, losses))
    unique = not any(key.amounts.any() for key in of_keys)
    try:
        if lost and len(events) <= MAX_RETURNS and (timed := _of_all_keys(recheck, events)) is not None:
            gone = sorted({*lost, *_gone(recheck, recheck.history, timed)})
            return Fit("state-went-back", len(timed), tuple(gone), unique=unique, returns=_as_returns(timed))
    except OutOfSteps:
        recheck.was_undecided = True
    size = sum(map(len, of_keys.values()))
    return Fit("keys-went-back", size, tuple(lost), unique=unique, returns=_as_returns(events)) if lost else None


def _losses_of(recheck: Recheck, key: Key) -> list[Loss] | None:
    """Return the rollbacks with which a key is proved to be linearizable."""
    losses: list[Loss] = []
    rest = key.history
    while (wrong := recheck.first_wrong(rest)) is not None:
        loss = _loss_before(recheck, rest, wrong)
        if loss is None or len(losses) == MAX_FOR_A_KEY or (losses and loss.after_ns <= losses[-1].after_ns):
            return None
        losses.append(loss)
        rest = surviving(key.history, _as_rollbacks(losses), len(losses))
    return losses if losses and recheck.holds_across(key.history, _as_rollbacks(losses)) else None


def _as_rollbacks(losses: Sequence[Loss]) -> list[Rollback]:
    """Return the losses as rollbacks, each at its earliest time."""
    return [Rollback("assumed", min(earliest, at), min(latest, at), at, at) for earliest, latest, at, _ in losses]


def _as_returns(losses: Sequence[Loss]) -> tuple[Return, ...]:
    return tuple(Return(loss.latest_ns, loss.after_ns, loss.before_ns) for loss in losses)


def _loss_before(recheck: Recheck, history: History, wrong: int) -> Loss | None:
    """Return the shortest stretch before a wrong answer whose operations must be forgotten to explain it."""
    before_ns = int(history.columns.call_ns[wrong])
    prefix = until(history, wrong)
    columns = prefix.columns
    earlier = (columns.outcome == OK) & (columns.return_ns < before_ns)
    observes = np.array([recheck.model.observes(op) for op in prefix], dtype=bool)
    returns_ns: list[int] = np.unique(columns.return_ns[earlier]).tolist()

    def helps(first_ns: int, last_ns: int) -> bool:
        forgotten = earlier & (columns.return_ns >= first_ns) & (columns.return_ns <= last_ns)
        return recheck.holds(as_unknown(prefix, forgotten).take(~(forgotten & observes)))

    reach = 1  # far more unknown outcomes than needed can make a check slow
    while not returns_ns or not helps(returns_ns[-min(reach, len(returns_ns))], before_ns):
        if reach >= len(returns_ns):
            return None
        reach *= 4
    recent_ns = returns_ns[-reach:]
    recent_ns = recent_ns[max(0, first_true(len(recent_ns), lambda at: not helps(recent_ns[at], before_ns)) - 1) :]
    first_ns = recent_ns[0]
    last_ns = recent_ns[first_true(len(recent_ns) - 1, lambda at: helps(first_ns, recent_ns[at]))]
    # The state may be from before any operation that was open together with the first lost one.
    called_ns = columns.call_ns[earlier & (columns.return_ns == first_ns)].min()
    is_open = earlier & (columns.return_ns >= called_ns) & (columns.call_ns <= first_ns)
    return Loss(int(columns.call_ns[is_open].min()), first_ns, last_ns, before_ns)


def _at_the_same_time(losses: Sequence[Loss]) -> list[Loss]:
    """Return the fewest losses that each stand for all those that can have happened at one time."""
    events: list[Loss] = []
    for loss in sorted(losses, key=lambda loss: loss.before_ns):
        if events and loss.after_ns < events[-1].before_ns:
            last = events.pop()
            earliest_ns, latest_ns = min(last.earliest_ns, loss.earliest_ns), min(last.latest_ns, loss.latest_ns)
            events.append(Loss(earliest_ns, latest_ns, max(last.after_ns, loss.after_ns), last.before_ns))
        else:
            events.append(loss)
    return events


def _of_all_keys(recheck: Recheck, events: Sequence[Loss]) -> Sequence[Loss] | None:
    """Return the losses at times that suit the whole history: in the longest silence of each, else at its start."""
    history = recheck.history
    for timed in dict.fromkeys((tuple(_in_silence(history, event) for event in events), tuple(events))):
        rollbacks = _as_rollbacks(timed)
        if not recheck.holds(surviving(history, rollbacks, len(rollbacks))):  # necessary, and much cheaper
            continue
        if recheck.holds_across(history, rollbacks):
            return timed
    return None


def _in_silence(history: History, loss: Loss) -> Loss:
    """Return the loss within the longest time without an answer: a cluster does not serve while it loses its state."""
    answers_ns = history.columns.return_ns[history.columns.outcome == OK]
    inside_ns = answers_ns[(answers_ns > loss.after_ns) & (answers_ns < loss.before_ns)]
    times_ns: list[int] = [loss.after_ns, *np.sort(inside_ns).tolist(), loss.before_ns]
    longest = int(np.diff(times_ns).argmax())
    return loss._replace(after_ns=times_ns[longest], before_ns=times_ns[longest + 1])


def _gone(recheck: Recheck, history: History, losses: Sequence[Loss]) -> list[int]:
    """Return the rows of the changes that were acknowledged between a restored state and its return."""
    columns = history.columns
    gone = np.zeros(len(history), dtype=bool)
    for loss in losses:
        first = columns.return_ns == loss.latest_ns
        gone |= first | ((columns.call_ns > loss.latest_ns) & (columns.return_ns <= loss.after_ns))
    part = history.take(gone & (columns.outcome == OK))
    return [
        row
        for row, op in zip(part.columns.row.tolist(), part, strict=True)
        if not (recheck.model.observes(op) or changed_nothing(op))
    ]
