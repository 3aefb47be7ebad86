"""Check keys one by one in plain Python: objects other than registers."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from capsize.checker.budget import STEPS_DEFAULT, STEPS_DEFAULT_IN_PYTHON, Budget
from capsize.checker.linearizability.general import decide_general
from capsize.checker.linearizability.outcome import Exhausted, Illegal, Legal, Outcome
from capsize.checker.models import CasRegister, Counter, KeyValue, Model, Register, as_delivered
from capsize.history.assembly.ordering import own_order
from capsize.history.columns import History
from capsize.history.operation import Value

if TYPE_CHECKING:
    from capsize.checker.spec.model import SpecModel

REGISTERS: tuple[type[Model[Any]], ...] = (Register, CasRegister, KeyValue)
"""The models built into the fast engines. A subclass may behave differently, so the general engine checks it."""

HARD_KEYS = 4
"""Up to this many keys may each use the whole default budget; more keys share that total."""

MIN_STEPS = 50_000
"""Steps that the general engine may always spend on a key, whatever the others cost: about a second."""

GENERAL, BEST_FIRST = "general", "best-first"


@dataclass(frozen=True, slots=True)
class KeyOutcome:
    """One key, the engine that checked it, and the outcome. Rows are numbers in the whole history."""

    key: Value
    engine: str
    outcome: Outcome


def check_apart(
    history: History,
    model: Model[Any],
    budget: Budget,
    progress: Callable[[int, int], None] | None,
) -> list[KeyOutcome]:
    """Check objects other than registers, in linear time if possible, else with the general engine."""
    from capsize.checker.linearizability.objects.deciders import decide_object, is_decided
    from capsize.checker.spec.model import SpecModel

    parts = list(model.partition(history))
    if isinstance(model, SpecModel):
        model.note_run(history)
        return _check_spec(parts, model, budget, progress)
    done: list[KeyOutcome] = []
    spent = 0
    for key, part in parts:
        operations = tuple(part) if is_decided(model) else ()
        fitting = as_delivered(model, operations)
        answer = decide_object(fitting, operations, budget)
        if isinstance(answer, Legal) and part.tied and own_order(part.columns):
            answer = None  # operations of one process seem to overlap: the general engine orders them
        if isinstance(answer, Legal | Exhausted):
            done.append(KeyOutcome(key, fitting.name, answer))
        elif answer is not None:
            rows = tuple(int(part.columns.row[operations.index(op)]) for op in answer.operations)
            done.append(KeyOutcome(key, fitting.name, Illegal(answer.kind, rows)))
        else:
            each = budget
            if budget.steps == STEPS_DEFAULT:
                # With the default budget, many hard keys cost little more than a few.
                left = HARD_KEYS * STEPS_DEFAULT_IN_PYTHON - spent
                each = replace(budget, steps=min(STEPS_DEFAULT_IN_PYTHON, max(left, MIN_STEPS)))
                if type(fitting) is Counter:  # each step takes long if many additions timed out
                    each = replace(budget, steps=MIN_STEPS)
            outcome = decide_general(part, fitting, each)
            spent += outcome.steps
            done.append(KeyOutcome(key, GENERAL, outcome))
        if progress is not None:
            progress(len(done), len(parts))
    return done


def _check_spec(
    parts: list[tuple[Value, History]], model: SpecModel, budget: Budget, progress: Callable[[int, int], None] | None
) -> list[KeyOutcome]:
    """Check the objects of a `Spec`. With the default budget, hard ones get it only if no easy one is illegal."""
    from capsize.checker.linearizability.confirmation import decide_confirmed

    is_shared = budget.steps == STEPS_DEFAULT and len(parts) > 1
    outcomes: list[Outcome] = []
    for _, part in parts:
        outcomes.append(decide_confirmed(part, model, replace(budget, steps=MIN_STEPS) if is_shared else budget))
        if progress is not None:
            progress(len(outcomes), len(parts))
    undecided = 0
    for index, (_, part) in enumerate(parts if is_shared else ()):
        if isinstance(outcomes[index], Exhausted) and undecided < HARD_KEYS and Illegal not in map(type, outcomes):
            outcomes[index] = decide_confirmed(part, model, budget)
            undecided += isinstance(outcomes[index], Exhausted)
    return [KeyOutcome(key, BEST_FIRST, outcome) for (key, _), outcome in zip(parts, outcomes, strict=True)]
