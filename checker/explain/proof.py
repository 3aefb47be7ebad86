"""The smallest proof of an anomaly, and its argument.

A pattern of `anomalies/` proves most of them with a few operations. If none fits, or only a large one, the history is
reduced: as registers if its model translates into them (`shrinking`), else by rules that hold for any model
(`narrowing`).
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from importlib import import_module
from typing import Any

from capsize.checker.explain.anomalies.case import MAX_STEPS, Case, Match, as_they_are, ends_before
from capsize.checker.explain.anomalies.phrases import listed
from capsize.checker.explain.effects import PLAIN_WRITES, READS, observed, reads_and_writes_only, written
from capsize.checker.explain.minimize.ddmin import STEPS_TO_CONFIRM, Item, SearchBudget
from capsize.checker.models import MODELS
from capsize.checker.models.model import Model, plain, same
from capsize.history.operation import Operation, Value
from capsize.history.previous import previous_in
from capsize.text.formatting import count

NOT_LINEARIZABLE = "not-linearizable"
"""The name of an anomaly that no pattern fits."""


def _find(kind: str, case: Case, model: Model[Any]) -> Match | None:
    """Return what the patterns for this kind of object find; their module is imported only then."""
    match: Match | None = import_module(f"capsize.checker.explain.anomalies.{kind}_patterns").find(case, model)
    return match


PATTERNS = tuple(partial(_find, kind) for kind in ("register", "list", "set", "queue", "counter", "lock"))
"""Patterns of a whole key, each for its own kind of object."""
MAX_SOURCES, MAX_SHOWN = 6, 12
"""Appends shown beside a proof for one value that they made; operations shown at most with such additions."""


def smallest_proof(case: Case, model: Model[Any], budget: SearchBudget) -> Match | None:
    """Return a recognised pattern if it is small; else the smaller one of that pattern and of the reduced history."""
    if model.is_spec:  # its operations may have the names of built-in ones, with other meanings
        return _as_assertion(case, as_they_are(case.happened), model, case.until or 0, budget)
    pattern = _recognised(case, model, budget)
    if pattern is not None and len(pattern.items) <= MAX_SHOWN:
        return pattern
    proof = _in_registers(case, model, budget) or _narrowed(case, model, budget)
    if pattern is None and proof is None and not _is_built_in(model):
        return _as_assertion(case, as_they_are(case.happened), model, case.until or 0, budget)
    return min(
        (match for match in (pattern, proof) if match is not None), key=lambda match: len(match.items), default=None
    )


def _recognised(case: Case, model: Model[Any], budget: SearchBudget) -> Match | None:
    """Return the first pattern of the whole key whose operations the oracle finds impossible."""
    # Reads, writes and compare-and-sets fit no other patterns: their modules need not be loaded.
    for pattern in PATTERNS[:1] if reads_and_writes_only(case.happened, model) else PATTERNS:
        match = pattern(case, model)
        if match is not None and budget.confirmed([item.checked for item in match.items], match.model):
            return match
    return None


def _in_registers(case: Case, model: Model[Any], budget: SearchBudget) -> Match | None:
    """Return the smallest proof as registers, explained by a pattern of registers if one fits."""
    from capsize.checker.explain.anomalies import register_patterns, transition_patterns
    from capsize.checker.explain.minimize.registers import shrunk

    proof = shrunk(case.happened, model, case.until, budget)
    # Each operation as it was claims more than what was checked of it, so these are impossible, too.
    if proof is None or not budget.confirmed([item.shown for item in proof], model):
        return None
    case = replace(case, proof=proof)
    is_register = reads_and_writes_only(case.everything, model)
    if is_register and (match := register_patterns.argue(case, model)):
        return match
    shown = [item.shown for item in proof][-MAX_STEPS:]  # the patterns compare every pair with all writes
    match = transition_patterns.find(case, model, shown)
    if match is not None and budget.confirmed([item.checked for item in match.items], match.model):
        return match
    return _without_pattern(case, model, _writers_of(case, model, budget), is_register=is_register)


def _narrowed(case: Case, model: Model[Any], budget: SearchBudget) -> Match | None:
    """Return the proof by rules that hold for any model; for a queue or a list it keeps only a few values."""
    from capsize.checker.explain.minimize.generic import CONTAINERS, narrowed

    proof = narrowed(case.happened, model, case.until, budget)
    if proof is None:
        return None
    end = max(item.checked.ret or 0 for item in proof)
    if not _is_built_in(model) and (match := _as_assertion(case, proof, model, end, budget)) and match.is_confirmed:
        return match
    sentences: list[str] = []
    if type(model) in CONTAINERS:
        puts = [op for op in case.happened if op.f in ("append", "enqueue") and op.call <= end]
        shown = {item.shown.identity for item in proof}
        values = {plain(op.value): op.value for op in puts if op.identity in shown}
        if len({plain(op.value) for op in puts}) > len(values) > 0:
            sentences.append(f"The proof needs only these elements: {listed(list(values.values()))}.")
        more = sum(plain(op.value) in values and op.identity not in shown for op in puts)
        if more:
            sentences.append(
                f"{count(more, 'more enqueue')} of the same left out: in every order, those elements came and went "
                "without affecting the operations shown."
            )
    summary, wrong = _first_impossible(case, proof, model)
    return case.match(NOT_LINEARIZABLE, summary, (proof, model), *sentences, wrong=wrong)


def _is_built_in(model: Model[Any]) -> bool:
    return type(model) in MODELS.values()


def _as_assertion(
    case: Case, items: Sequence[Item], model: Model[Any], until: int, budget: SearchBudget
) -> Match | None:
    from capsize.checker.explain.assertion import as_assertion, find_failure

    failure = find_failure(items, model, until, budget)
    return None if failure is None else as_assertion(NOT_LINEARIZABLE, failure, case, model, budget)


def _first_impossible(case: Case, proof: Sequence[Item], model: Model[Any]) -> tuple[str, Operation | None]:
    """Return the first sentence for a proof without a pattern, and the answer that it calls wrong."""
    from capsize.checker.explain.assertion import find_failure

    end = max(item.checked.ret or 0 for item in proof)
    failure = find_failure(proof, model, end, SearchBudget(STEPS_TO_CONFIRM))
    return (_no_order(len(proof)), None) if failure is None else (failure.summary(case, model), failure.wrong.shown)


def _writers_of(case: Case, model: Model[Any], budget: SearchBudget) -> list[Operation]:
    """Return the last write before each read of the proof whose value no operation of the proof wrote."""
    if model.name not in PLAIN_WRITES:
        return []
    shown = [item.shown for item in case.proof]
    writers: list[Operation] = []
    for op in shown:
        for value in observed(op) if op.outcome == "ok" else ():
            sources = [other for other in case.happened if _brought(other, value) and ends_before(other, op)]
            if any(other.f == "append" for other in sources):
                writers += [other for other in sources[-MAX_SOURCES:] if other not in (*shown, *writers)]
            elif not any(_brought(other, value) for other in (*shown, *writers) if other is not op):
                writers += sources[-1:]
    writers = writers[-max(0, MAX_SHOWN - len(shown)) :] if len(shown) < MAX_SHOWN else []
    return writers if budget.confirmed([*shown, *writers], model) else []


def _brought(op: Operation, value: Value) -> bool:
    """Return whether `op` wrote that value, or appended a part of it."""
    if op.f == "append":
        return isinstance(op.value, str) and isinstance(value, str) and op.value in value
    return any(same(item, value) for item in written(op))


# --- the sentences that fit every proof ---


def _without_pattern(case: Case, model: Model[Any], writers: list[Operation], *, is_register: bool) -> Match:
    """Return the proof as registers if no pattern fits; `writers` wrote the values that its operations found.

    If only plain writes, and operations that never returned, wrote the values that were found, then "no order" means
    that in each order a client finds a value that had been replaced.
    """
    checked = [item.checked for item in case.proof]
    name, summary = NOT_LINEARIZABLE, _no_order(len(checked))
    if is_register and not any(
        (observed(op) or previous_in(op)) and written(op) and op.ret is not None for op in checked
    ):
        name = "stale-read"
        summary = "Whatever the order of these operations, a client read a value that had been replaced."
    reads = [item.shown for item in case.proof if item.shown.f in READS]
    wrong = reads[0] if len(reads) == 1 else None
    if wrong is not None:
        summary = f"{case.opening(wrong)}, but no order of the other operations here allows that."
    elif name == NOT_LINEARIZABLE:
        summary, wrong = _first_impossible(case, as_they_are([*writers, *(item.shown for item in case.proof)]), model)
    because = [summary, *case.account(case.proof), "No other operation can have written the values that they found."]
    because += [f"Before that, {case.describe(op)}." for op in writers]
    return Match(name, because, case.proof, model, tuple(writers), wrong)


def _no_order(operations: int) -> str:
    return f"No order of these {count(operations, 'operation')} explains all their results."
