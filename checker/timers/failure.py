"""Name the promise about time that an illegal history breaks.

The search is repeated with one promise waived. If it then gets well past the answer at which it was stuck, its order
shows the timer or the event. Otherwise the answer is simply wrong, whatever the timers did.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from capsize.checker.budget import Budget
from capsize.checker.explain.anomalies.phrases import client
from capsize.checker.linearizability.best_first import STRATEGIES
from capsize.checker.linearizability.outcome import Illegal
from capsize.checker.models.model import SpecError, TooManyStates
from capsize.checker.spec.answers import leaves
from capsize.checker.spec.ids import can_be_id
from capsize.checker.spec.model import SpecModel
from capsize.checker.spec.text import brief, call_text, state_text, timer_text
from capsize.checker.spec.timers import Timer
from capsize.checker.timers.clock import ROUNDING_NS
from capsize.checker.timers.order import Pending, fits_after_timer, turns_with_timers
from capsize.checker.timers.search import Promise, TimedSearch, Turn
from capsize.checker.timers.transitions import UNCOUNTED
from capsize.history.columns import History
from capsize.history.operation import Operation, thaw
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds

FURTHER_ANSWERS = 10
"""A waived promise must explain this many answers after the impossible one."""
NAMES = frozenset({"early-timer", "late-timer", "silent-watch"})
"""The anomalies that already name their cause."""
STEPS = 60_000
"""The budget for each promise: about a second."""


def broken_promise(stuck: TimedSearch, history: History, model: SpecModel) -> Anomaly | None:
    """Return the anomaly for a search that has found no order; None if no promise about time explains that."""
    goal = min(stuck.answered, stuck.furthest.first + 1 + FURTHER_ANSWERS)
    for promise, describe in _DESCRIBE.items():
        search = TimedSearch(history, model, model.new_machine(), Budget(steps=STEPS), promise, stuck.most_emitted)
        search.goal = goal
        try:
            search.run(STRATEGIES[0]._replace(share=1.0))
        except SpecError, TooManyStates:  # the class need not cope with a broken promise
            continue
        if search.furthest.first >= goal and (anomaly := describe(search, stuck.operations[stuck.furthest.first])):
            if promise is Promise.NOT_EARLY and _is_contradicted_later(search, history, model):
                continue
            rows = {op.identity: row for op, row in zip(search.operations, search.rows, strict=True)}
            wrong = anomaly.operations[-1]
            facts = {"row": rows.get(wrong.identity), "process": wrong.process, "f": wrong.f, "node": wrong.node}
            facts |= {"call_ns": wrong.call_ns, "return_ns": wrong.return_ns}
            return replace(anomaly, details={**anomaly.details, "wrong": facts, "model": model.name})
    return None


def _is_contradicted_later(early: TimedSearch, history: History, model: SpecModel) -> bool:
    """Return whether the answers up to the timer's due time rule out that the timer fired early.

    A node that has lost an item answers as if the item's timer had fired. But then another node may still show the
    item.
    """
    due_ns = max(turn.before.windows[~turn.step].earliest_ns for turn in early.turns() if turn.step < 0)
    search = TimedSearch(history, model, model.new_machine(), Budget(steps=STEPS), Promise.NOT_EARLY)
    search.goal = sum((op.return_ns or 0) < due_ns for op in search.operations[: search.answered])
    with suppress(SpecError, TooManyStates):
        return search.goal > early.goal and isinstance(search.run(STRATEGIES[0]._replace(share=1.0)), Illegal)
    return False


def _early_timer(search: TimedSearch, wrong: Operation) -> Anomaly | None:
    for turn, pending in turns_with_timers(search):
        if turn.step >= 0:
            continue
        earliest_ns, each = turn.before.windows[~turn.step].earliest_ns, pending[~turn.step]
        if earliest_ns - ROUNDING_NS > search.horizon_ns(turn.first, turn.before):
            shown_ns = wrong.return_ns or 0
            if earliest_ns - ROUNDING_NS <= shown_ns:
                wrong = search.operations[turn.first]
                shown_ns = wrong.return_ns or 0
            if each.starter.outcome == "ok" and wrong.call_ns < (each.starter.return_ns or 0):
                return None  # the two requests overlap, so a race is far likelier
            chain = turn.before.windows[~turn.step].chain
            elapsed_s, subject = search.clock.most_elapsed_s(chain.start_ns, shown_ns), _subject(search, turn, each)
            ended = f"{subject} expired" if subject else f"the timer {_call(search, each.timer)} ran"
            expected_s = each.timer.delay.seconds
            if not each.is_direct:  # count from the command at the start of the chain
                expected_s = round(chain.seconds, 1)
            because = (
                f"{ended} after at most {_rounded(elapsed_s, expected_s)} s; expected at least {expected_s:g} s.",
                _start(each, chain.start_ns, "sent" if chain.start_ns == each.starter.call_ns else "not yet applied"),
                f"{_answer(wrong)}, which is possible only if {_call(search, each.timer)} has run.",
            )
            return _timer_anomaly("early-timer", because, each, wrong, elapsed_s)
    return None


def _late_timer(search: TimedSearch, wrong: Operation) -> Anomaly | None:
    overdue: list[tuple[bool, int, Turn, Pending, Operation]] = []
    for turn, pending in turns_with_timers(search):
        if turn.step < 0 or turn.move is None:
            continue
        op = search.operations[turn.step]
        for position, (window, each) in enumerate(zip(turn.before.windows, pending, strict=True)):
            if window.latest_ns < op.call_ns:
                overdue.append((fits_after_timer(search, turn, position), op.ret or 0, turn, each, op))
    if not overdue:
        return None
    _, _, turn, each, wrong = min(overdue, key=lambda item: item[:2])
    answered_ns = each.starter.return_ns or each.starter.call_ns
    elapsed_s, delay = search.clock.least_elapsed_s(answered_ns, wrong.call_ns), each.timer.delay
    expected_s = delay.seconds + (delay.late or 0)
    subject = _subject(search, turn, each)
    lasted = f"{subject} had not expired" if subject else f"the timer {_call(search, each.timer)} had not run"
    because = (
        f"{lasted} after {_rounded(elapsed_s, expected_s)} s; expected at most {expected_s:g} s.",
        _start(each, answered_ns, "answered" if each.starter.outcome == "ok" else "sent"),
        f"{_answer(wrong)}, but {_call(search, each.timer)} should have run before, even if each fault and each "
        "election started it again.",
    )
    return _timer_anomaly("late-timer", because, each, wrong, elapsed_s)


def _silent_watch(search: TimedSearch, _: Operation) -> Anomaly | None:
    for turn, pending in turns_with_timers(search):
        for count in range(turn.before.emitted, turn.after.emitted):
            first, last = search.silences.get(count, (None, None))
            if first and last and search.horizon_ns(turn.first, turn.before) < first.call_ns:
                cause, origin = _origin(search, turn, pending)
                event = _events(search, turn)[count - turn.before.emitted]
                because = (
                    f"A watch fell silent: client {client(last)} got nothing from {seconds(first.call_ns)} to "
                    f"{seconds(last.return_ns or 0)}; expected {event}.",
                    f"{origin} had emitted that event before.",
                )
                return Anomaly("silent-watch", because, (cause, first, last))
    return None


def _wrong_event(search: TimedSearch, _: Operation) -> Anomaly | None:
    for turn, pending in turns_with_timers(search):
        if turn.after.emitted == UNCOUNTED:
            cause, origin = _origin(search, turn, pending)
            expected, start = _events(search, turn), turn.before.emitted
            for index in range(start, start + len(expected)):
                if index in search.log.suspicions:
                    return search.log.suspicions[index]
            received = [brief(event) for event in search.log.events[start : start + len(expected)]]
            pairs = enumerate(zip(expected, received, strict=False))
            offset = next((offset for offset, (one, other) in pairs if one != other), 0)
            watch = search.log.receivers[start + offset]
            because = (
                f"Client {client(watch)} got the event {received[offset]}; expected {expected[offset]}.",
                f"{origin} had emitted that event, and watchers must get it first.",
            )
            return Anomaly("wrong-event", because, (cause, watch))
    return None


def _further_event(search: TimedSearch, _: Operation) -> Anomaly | None:
    for turn, _pending in turns_with_timers(search):
        if turn.after.emitted == UNCOUNTED:
            count = turn.before.emitted
            if count in search.log.suspicions:
                return search.log.suspicions[count]
            watch, event = search.log.receivers[count], brief(search.log.events[count])
            sentence = (
                f"Client {client(watch)} got the event {event} at {seconds(watch.return_ns or 0)}; expected none."
            )
            earlier = [each for each in search.log.receivers[:count][-1:] if each is not watch]
            return Anomaly("wrong-event", (sentence, "No command or timer can have emitted it."), (*earlier, watch))
    return None


_DESCRIBE: Mapping[Promise, Callable[[TimedSearch, Operation], Anomaly | None]] = {
    Promise.NOT_EARLY: _early_timer,
    Promise.NOT_LATE: _late_timer,
    Promise.NO_SILENCE: _silent_watch,
    Promise.RIGHT_EVENTS: _wrong_event,
    Promise.NO_FURTHER_EVENTS: _further_event,
}


def _timer_anomaly(name: str, because: Sequence[str], each: Pending, wrong: Operation, elapsed_s: float) -> Anomaly:
    delay = each.timer.delay
    timer = {"method": each.timer.method, "seconds": delay.seconds, "late": delay.late, "elapsed_s": elapsed_s}
    operations = (wrong,) if wrong is each.starter else (each.starter, wrong)
    return Anomaly(name, tuple(because), operations, details={"timer": timer})


def _subject(search: TimedSearch, turn: Turn, each: Pending) -> str | None:
    """Return what the timer is about: an id among its arguments, or else in the operation that started it."""
    ledger = search.transitions.state(turn.before.state).ledger
    values = list(each.timer.arguments)
    if each.is_direct:
        request, _ = search.transitions.call(search.transitions.kind(each.starter))
        values += leaves(thaw(each.starter.result))
        values += [request.arguments.get(name) for name, kinds in request.id_kinds.items() if kinds]
    for value in filter(can_be_id, values):
        for kind, known in ledger.known(value).items():
            return f"{kind} {brief(known)}"
    return None


def _call(search: TimedSearch, timer: Timer) -> str:
    return timer_text(timer, search.transitions.machine.table)


def _events(search: TimedSearch, turn: Turn) -> list[str]:
    """Return the events of a turn as texts. Its answer may have shown their ids."""
    assert turn.move is not None
    transitions = search.transitions
    return [state_text(event, transitions.machine.table) for event in transitions.events(turn.move.path[0][1])]


def _origin(search: TimedSearch, turn: Turn, pending: Sequence[Pending]) -> tuple[Operation, str]:
    """Return the operation that led to a turn, and the turn in words."""
    if turn.step >= 0:
        op = search.operations[turn.step]
        return op, f"{call_text(op)}, sent at {seconds(op.call_ns)},"
    each = pending[~turn.step]
    return each.starter, f"The timer {_call(search, each.timer)}"


def _start(each: Pending, time_ns: int, verb: str) -> str:
    timers = "the timer" if each.is_direct else "the timers that led to it"
    return f"{call_text(each.starter)}, {verb} at {seconds(time_ns)}, started {timers}."


def _answer(op: Operation) -> str:
    request = "a watch" if isinstance(op.value, int) else call_text(op)
    return f"At {seconds(op.return_ns or op.call_ns)}, client {client(op)} got {brief(op.result)} for {request}"


def _rounded(elapsed_s: float, limit_s: float) -> str:
    """Return a duration, rounded towards the limit, with as many decimals as it takes to differ from it.

    >>> _rounded(1.2, 2), _rounded(1.234, 2), _rounded(1.962, 2), _rounded(4.56, 4)
    ('1.2', '1.3', '1.97', '4.5')
    """
    towards = math.ceil if elapsed_s < limit_s else math.floor
    texts = [f"{towards(round(elapsed_s * 10**count, 6)) / 10**count:.{count}f}" for count in (1, 2, 3)]
    return next((text for text in texts if float(text) != limit_s), texts[-1])
