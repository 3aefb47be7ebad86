"""Explain why no order of the operations exists: a few of them that are impossible together, and sentences."""

from collections.abc import Iterable, Sequence
from contextlib import suppress

import numpy as np

from capsize.checker.explain.anomalies.phrases import action
from capsize.checker.explain.effects import asked
from capsize.checker.models.model import plain, same
from capsize.checker.sequential.accesses import NO, Access, Accesses, OutOfBudget, Steps
from capsize.checker.sequential.precedence import INITIAL, Edge, Precedence
from capsize.checker.sequential.search import find_dead_end
from capsize.history.columns import History
from capsize.history.verdict import Anomaly

NAME = "not-sequential"
MAX_SENTENCES = 24
SHRINKING_STEPS = 2_000_000
MAX_LISTED = 12


def unwritten_anomaly(history: History, accesses: Accesses, number: int) -> Anomaly:
    """Return the anomaly of an operation that saw a value which no operation that may have happened wrote."""
    access = accesses.all[number]
    op, value = history[access.row], history.table[access.needs]
    seen = f"Client {_describe(history, access.row)}"
    for row in np.flatnonzero(history.columns.key == access.key).tolist():
        if (other := history[row]).f != "delete" and same(asked(other), (value,)):
            because = f"{seen}, but only #{_row(history, row)} would have written {plain(value)}, and it failed."
            return Anomaly("dirty-read", (because,), (other, op), key=op.key)
    return Anomaly("garbage-read", (f"{seen}, but no client wrote {plain(value)} there.",), (op,), key=op.key)


def cycle_anomaly(history: History, precedence: Precedence, cycle: Sequence[Edge]) -> Anomaly:
    """Return the anomaly of a cycle: its edges, then the edges that those follow from."""
    rows = [access.row for access in precedence.accesses.all]
    start = min(range(len(cycle)), key=lambda at: cycle[at].first)
    edges = [*cycle[start:], *cycle[:start]]
    names = [f"#{_row(history, rows[edge.first])}" for edge in (*edges, edges[0])]
    head = f"No single order fits what the clients saw: {' → '.join(names)} would each have to precede the next."
    known = {(edge.first, edge.second) for edge in edges}
    reasons: list[str] = []
    for edge in edges:  # it grows by the edges of each premise
        path = precedence.path(*edge.premise, edge.round) if edge.premise else []
        reasons.append(_reason(history, rows, edge, path))
        edges += [each for each in path if (each.first, each.second) not in known]
        known |= {(each.first, each.second) for each in path}
    numbers = {number for edge in edges for number in (edge.first, edge.second, edge.via)} - {INITIAL}
    for number in list(numbers):
        while (reader := precedence.seen_by.get(number)) is not None:
            description = _describe(history, rows[reader])
            reasons.append(f"#{_row(history, rows[number])} got no answer, but it happened: {description}.")
            numbers.add(number := reader)
    numbers |= {precedence.sources.get(number, INITIAL) for number in numbers} - {INITIAL}
    reasons = list(dict.fromkeys(reasons))
    if len(reasons) > MAX_SENTENCES:
        reasons[MAX_SENTENCES:] = [f"{len(reasons) - MAX_SENTENCES} more steps of this kind complete the proof."]
    return _anomaly(history, [head, *reasons], (rows[number] for number in numbers), "cycle")


def _reason(history: History, rows: Sequence[int], edge: Edge, premise: Sequence[Edge]) -> str:
    """Return why the first operation of an edge precedes the second."""
    first, second, via = (f"#{_row(history, rows[number])}" for number in (edge.first, edge.second, edge.via))
    one, other = _describe(history, rows[edge.first]), _describe(history, rows[edge.second])
    chain = " → ".join(
        f"#{_row(history, rows[number])}"
        for number in [*(each.first for each in premise), *(each.second for each in premise[-1:])]
    )
    if edge.rule == "program":
        why = f"{one}, and then {_describe_action(history, rows[edge.second])}"
    elif edge.rule == "reads":
        why = f"{other}, and only {first} wrote that value"
    elif edge.rule == "before-source":
        why = f"{one} before {via} saw the value of {second} ({chain}), so that value came later"
    elif edge.via == INITIAL:
        why = f"{one}, the initial value, which is gone after {other}"
    else:
        why = f"{one}, the value of {via}, which is gone after {other} ({chain})"
    return f"{first} → {second}: {why}."


def search_anomaly(history: History, accesses: Accesses, steps: Steps) -> Anomaly:
    """Return the anomaly of operations without an order, made as few as the budget allows."""
    steps = Steps(min(steps.limit, SHRINKING_STEPS), steps.bytes)
    few = Accesses(_shrunk(accesses, steps), accesses.initial)
    because = [
        f"No single order of {len(few.all):,} operations keeps each client's own order and explains all answers."
    ]
    if len(few.all) <= MAX_LISTED * 2:
        for program in few.programs:
            rows = [few.all[number].row for number in program]
            because.append(
                f"p{history[rows[0]].process} {', then '.join(_describe_action(history, row) for row in rows)}."
            )
        with suppress(OutOfBudget):
            stuck = find_dead_end(few, Steps(SHRINKING_STEPS, steps.bytes), prune=False)
            because += [] if stuck is None else _dead_end(history, few, stuck)
    return _anomaly(history, because, (access.row for access in few.all), "search")


def _shrunk(accesses: Accesses, steps: Steps) -> list[Access]:
    """Return a part of the operations that has no order either, and so proves that the whole has none."""
    kept = accesses.all
    size = len(kept)
    with suppress(OutOfBudget):
        while size:
            before, end = len(kept), len(kept)
            while end > 0:
                steps.take(len(kept))
                start = max(0, end - size)
                rest = _without(kept, start, end)
                if len(rest) < len(kept) and find_dead_end(Accesses(rest, accesses.initial), steps) is not None:
                    kept = rest
                end = start
            size = size // 2 or int(len(kept) < before)
    return kept


def _without(accesses: list[Access], start: int, end: int) -> list[Access]:
    """Return the operations without those from `start` to `end`, except writes that may explain a remaining answer."""
    kept = set(range(start)) | set(range(end, len(accesses)))
    while True:
        needed = {(accesses[number].key, accesses[number].needs) for number in kept}
        avoided = {accesses[number].key for number in kept if accesses[number].avoids != NO}
        writes = {
            number
            for number, each in enumerate(accesses[start:end], start)
            if each.writes != NO and ((each.key, each.writes) in needed or each.key in avoided)
        }
        if writes <= kept:
            return [accesses[number] for number in sorted(kept)]
        kept |= writes


def _dead_end(history: History, accesses: Accesses, order: Sequence[int]) -> list[str]:
    """Return the sentences on the longest order that fits, and on why it cannot go on."""
    writes = {each.key: each.writes for each in (accesses.all[number] for number in order) if each.writes != NO}
    listed = ", ".join(f"#{_row(history, accesses.all[number].row)}" for number in order)
    sentences = [f"The longest order that fits is {listed}."] if order else []
    for program in accesses.programs:
        waiting = next((accesses.all[number] for number in program if number not in order), None)
        if waiting is not None and waiting.certain:
            held = plain(history.table[writes[waiting.key]]) if waiting.key in writes else "the initial one"
            sentences.append(f"{_describe(history, waiting.row)}, which cannot come next: the value is {held}.")
    return sentences


def _anomaly(history: History, because: Sequence[str], rows: Iterable[int], kind: str) -> Anomaly:
    operations = tuple(history[row] for row in sorted(rows))
    keys = {op.key for op in operations}
    return Anomaly(NAME, tuple(because), operations, key=keys.pop() if len(keys) == 1 else None, details={"kind": kind})


def _row(history: History, index: int) -> int:
    return int(history.columns.row[index])


def _describe(history: History, index: int) -> str:
    return f"p{history.columns.process[index]} {_describe_action(history, index)}"


def _describe_action(history: History, index: int) -> str:
    """Return what an operation did: `read 5 from key x (#7)`."""
    op = history[index]
    return f"{action(op, op.key)} (#{_row(history, index)}{', no answer' if op.outcome == 'info' else ''})"
