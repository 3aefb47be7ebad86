"""Decide the history of one object of a `Spec`, and confirm the outcome on an ordinary instance of the class.

The search runs the class on copies of its state, with stand-ins for ids, and takes shortcuts. Python has ways to
notice each of these. So the best order is repeated without them. Before a server is accused, short searches without
them must get no further, either.

If the two disagree, the search is repeated without shortcuts, and then without copies. An order that an ordinary
instance accepts proves the history legal. Anything else is an error that names the class.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from capsize.checker.budget import Budget
from capsize.checker.linearizability.best_first import Search
from capsize.checker.linearizability.object_search import searched, searched_on
from capsize.checker.linearizability.outcome import Illegal, Legal, Outcome
from capsize.checker.linearizability.transitions import SpecTransitions
from capsize.checker.models.model import SpecError, TooManyStates
from capsize.checker.spec.call import DecidedCall
from capsize.checker.spec.definition import error_in
from capsize.checker.spec.model import SpecModel
from capsize.checker.spec.ordinary import Replay
from capsize.checker.spec.text import brief
from capsize.checker.timers.events import EventLog
from capsize.checker.timers.evidence import figures_of
from capsize.checker.timers.failure import broken_promise
from capsize.checker.timers.search import TimedSearch
from capsize.history.columns import History
from capsize.history.verdict import Verdict

SECOND_SEARCH_STEPS = 10_000
"""The budget of a search that tries to refute an illegal outcome: about a quarter of a second."""
ADVICE = (
    "keep all state in attributes, compare it with == instead of `is`, and do not depend on the order of a set or on "
    "the characters of an id"
)


def decide_confirmed(history: History, model: SpecModel, budget: Budget) -> Outcome:
    """Return the outcome for one object. Raises SpecError if the class has an error, or cannot be confirmed."""
    if contradictions := EventLog(op for op in history if op.f in model.watches).anomalies:
        return Illegal(contradictions[0].name, (), anomaly=contradictions[0])
    if not model.needs_confirmation:
        return searched(history, model, budget)[1]
    model.note_id_types(op for op in history if op.f not in model.watches)
    with model.without_unseen_elections():
        outcome = _decide(history, model, budget)
    if isinstance(outcome, Illegal) and model.is_timed and model.clock(history).may_miss_elections:
        late, outcome = outcome.anomaly, _decide(history, model, budget)
        if isinstance(outcome, Legal) and outcome.time is not None:
            lateness = late.because[0].rstrip(".") if late and late.name == "late-timer" else "a timer was late"
            return replace(outcome, time=outcome.time._replace(lateness=lateness))
    if isinstance(outcome, Illegal):
        _refuse_shared_state(model)
    return outcome


def _decide(history: History, model: SpecModel, budget: Budget) -> Outcome:
    with model.shared.watched():
        try:
            return _on_copies(history, model, budget)
        except SpecError as error:
            return _without_copies(history, model, budget, error)


def confirmed_verdict(
    history: History, model: SpecModel, budget: Budget, check: Callable[[History, Budget], Verdict]
) -> Verdict:
    """Return the verdict of another engine, which calls `model.step`.

    The accused objects are checked again without copies. Raises SpecError if an ordinary instance accepts them.
    """
    with model.shared.watched():
        verdict = check(history, budget)
        if verdict.valid is not False:
            return verdict
        _refuse_shared_state(model)
        keys = {op.key for anomaly in verdict.anomalies for op in anomaly.operations}
        accused = history.take([row for row, op in enumerate(history) if op.key in keys])
        with_copies, model.machine = model.machine, model.ordinary_machine(model.new_table())
        try:
            is_refuted = check(accused, Budget(steps=SECOND_SEARCH_STEPS * model.step_cost // 2)).valid is True
        finally:
            model.machine = with_copies
    if keys and is_refuted:
        raise SpecError(f"{model.name} behaves differently on an ordinary instance than on capsize's copies; {ADVICE}")
    return verdict


def _on_copies(history: History, model: SpecModel, budget: Budget) -> Outcome:
    try:
        search, outcome = searched(history, model, budget)
        if isinstance(outcome, Legal):
            _repeat(search, model, is_guarded=True)
        elif isinstance(outcome, Illegal):
            _repeat_refusals(search, model, _repeat(search, model, is_guarded=False))
            _search_again(search, history, model, budget)
    except _Disagreement:
        if not model.takes_shortcuts:
            raise
        model.takes_shortcuts = False
        model.shared.keep_containers()
        return _on_copies(history, model, budget)
    return _with_time(search, outcome, history, model)


def _with_time(search: Search, outcome: Outcome, history: History, model: SpecModel) -> Outcome:
    """Add what the search has shown about timers and events."""
    if isinstance(search, TimedSearch) and isinstance(outcome, Legal):
        return replace(outcome, time=figures_of(search))
    if isinstance(search, TimedSearch) and isinstance(outcome, Illegal):
        return replace(outcome, anomaly=broken_promise(search, history, model))
    return outcome


def _without_copies(history: History, model: SpecModel, budget: Budget, error: SpecError) -> Outcome:
    """Return a legal order of an ordinary instance; without one, raise `error`."""
    search, outcome = _ordinary_search(history, model, budget)
    try:
        if isinstance(outcome, Legal):
            _repeat(search, model, is_guarded=False)
            return _with_time(search, outcome, history, model)
    except _Disagreement:
        pass
    _refuse_shared_state(model)
    raise error


class _Disagreement(SpecError):
    """An ordinary instance behaves differently from the copies."""


def _ordinary_search(history: History, model: SpecModel, budget: Budget) -> tuple[Search, Outcome]:
    return searched_on(lambda: model.ordinary_machine(model.new_table()), history, model, budget)


def _transitions(search: Search) -> SpecTransitions:
    assert isinstance(search.transitions, SpecTransitions)
    return search.transitions


def _repeat(search: Search, model: SpecModel, *, is_guarded: bool) -> list[DecidedCall]:
    """Return the steps of the best order, if an ordinary instance gives their answers."""
    steps = _transitions(search).steps_along(search.path())
    try:
        mismatch = Replay(model.definition, model.shared, steps, {}, is_guarded=is_guarded).mismatch()
    except SpecError as error:
        raise _Disagreement(str(error)) from error
    if mismatch is not None:
        raise _disagreement(mismatch.step, f"answers {brief(mismatch.answer)}", f"{brief(mismatch.step.actual)}")
    return steps


def _repeat_refusals(search: Search, model: SpecModel, steps: list[DecidedCall]) -> None:
    """Check that an ordinary instance, too, gives other answers than the server at the end of the best order."""
    transitions = _transitions(search)
    machine = model.ordinary_machine(transitions.machine.table)
    state = machine.state_after(steps)
    for index in search.refused():
        request, actual = transitions.call(search.kinds[index])
        try:
            moves = machine.moves(state, request, actual)
        except TooManyStates:
            continue
        if moves:
            raise _disagreement(moves[0][0], f"may answer {brief(actual)}", "something else")


def _search_again(search: Search, history: History, model: SpecModel, budget: Budget) -> None:
    """Check that no other order explains more answers, as far as short searches show.

    An ordinary instance is too slow for a long history. So copies try whether some other argument was a lost id.
    """
    others = [_ordinary_search(history, model, Budget(steps=SECOND_SEARCH_STEPS))[0]]
    if model.takes_shortcuts and _transitions(search).machine.has_skipped_an_argument:
        steps = min(SECOND_SEARCH_STEPS + 3 * search.transitions.steps, budget.steps_in_python)
        new_machine = partial(model.new_machine, ignores_order=True, any_argument_may_be_id=True)
        others.append(searched_on(new_machine, history, model, replace(budget, steps=steps))[0])
    if any(other.furthest.first > search.furthest.first for other in others):
        if search.operations[search.furthest.first].f in model.watches:
            raise _Disagreement(f"{model.name} emits other events on an ordinary instance than on copies; {ADVICE}")
        request, actual = _transitions(search).call(search.kinds[search.furthest.first])
        problem = f"{request} may answer {brief(actual)} on an ordinary instance, but not on capsize's copies"
        raise _Disagreement(str(error_in(request.method.function, f"{problem}; {ADVICE}")))


def _disagreement(step: DecidedCall, ordinary: str, copied: str) -> _Disagreement:
    assert step.request is not None
    problem = f"{step.request} {ordinary} on an ordinary instance, but {copied} on capsize's copies"
    return _Disagreement(str(error_in(step.request.method.function, f"{problem}; {ADVICE}")))


def _refuse_shared_state(model: SpecModel) -> None:
    model.shared.reset()
    if model.shared.changed is not None:
        raise SpecError(
            f"{model.name} changes {model.shared.changed}; keep all state in attributes that __init__ creates"
        )
