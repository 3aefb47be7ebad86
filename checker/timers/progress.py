"""Where the timers and events of some objects stand in a history so far. A run asks this to know how long to wait."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from capsize.checker.budget import Budget
from capsize.checker.linearizability.object_search import searched
from capsize.checker.linearizability.outcome import Illegal, Legal, TimerFigures
from capsize.checker.models.model import SpecError
from capsize.checker.spec.model import SpecModel
from capsize.checker.spec.timers import Delay
from capsize.checker.timers.events import EventLog
from capsize.checker.timers.evidence import figures_of, is_overdue, last_waiting_ns
from capsize.checker.timers.order import Pending, timers_after, turns_with_timers
from capsize.checker.timers.search import TimedSearch, Turn
from capsize.history.columns import History
from capsize.history.operation import Value

BUDGET = Budget(steps=50_000)


@dataclass(frozen=True, slots=True)
class Waiting:
    """A timer that need not have run yet. `left_s` is the time until it is due, at the object's last request."""

    method: str
    delay: Delay
    started_by_ns: int
    left_s: float
    deadline_ns: int
    is_visible: bool
    """Whether an answer shows that it has not run."""
    is_overdue: bool


@dataclass(frozen=True, slots=True)
class Progress:
    """Of one object. `is_legal` is None if a short search cannot decide that. `seen` are the timers seen to run."""

    is_legal: bool | None
    waiting: tuple[Waiting, ...] = ()
    seen: tuple[TimerFigures, ...] = ()
    has_undelivered: bool = False


def progress_of(history: History, model: SpecModel, keys: Collection[Value]) -> dict[Value, Progress]:
    """Return the progress of each object. An error in the class is left to the verdict."""
    model.note_run(history)
    progress = dict.fromkeys(keys, Progress(True))
    for key, rows in history.split():
        if key in progress:
            try:
                progress[key] = _progress(history.take(rows), model)
            except SpecError:
                progress[key] = Progress(None)
    return progress


def _progress(part: History, model: SpecModel) -> Progress:
    if EventLog(op for op in part if op.f in model.watches).anomalies:
        return Progress(False)
    model.note_id_types(op for op in part if op.f not in model.watches)
    with model.shared.watched(), model.without_unseen_elections():
        search, outcome = searched(part, model, BUDGET)
        if not isinstance(outcome, Legal):
            return Progress(False if isinstance(outcome, Illegal) else None)
        if not isinstance(search, TimedSearch) or not (order := list(turns_with_timers(search))):
            return Progress(True)
        turns, figures = [turn for turn, _ in order], figures_of(search)
        pending = timers_after(search, *order[-1])
        waiting = tuple(_waiting(search, turns, position, each) for position, each in enumerate(pending))
    return Progress(True, waiting, tuple(each for each in figures.timers if each.is_seen), figures.has_undelivered)


def _waiting(search: TimedSearch, turns: Sequence[Turn], position: int, each: Pending) -> Waiting:
    now_ns, waiting_ns = max(op.call_ns for op in search.operations), last_waiting_ns(search, turns, position)
    return Waiting(
        each.timer.method,
        each.timer.delay,
        each.started_by_ns,
        left_s=each.timer.delay.seconds - search.clock.least_elapsed_s(each.started_by_ns, now_ns),
        deadline_ns=turns[-1].after.windows[position].latest_ns,
        is_visible=waiting_ns is not None,
        is_overdue=waiting_ns is not None and is_overdue(search, each, waiting_ns),
    )
