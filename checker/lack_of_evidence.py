"""Check that a history has enough evidence for its verdict to mean something."""

from typing import Any

from capsize.checker.models.model import Inconsistent, Model, SpecError
from capsize.checker.workloads.kafka import are_parts, shows_a_message
from capsize.history.columns import OK, History
from capsize.history.operation import Operation


def lack_of_evidence(history: History, model: Model[Any] | None) -> str:
    """Return why `history` proves nothing, whatever its verdict; "" if it proves something.

    Evidence is an answer that an untouched object would not give, because it needs an earlier operation: a read of a
    written value, a compare-and-set that matched one, the release of a lock. A write is no evidence, nor is a read of
    an empty object. Without a model, every answer except null, false and [] counts; the offset of a sent message and a
    poll without messages do not.
    """
    if not len(history):
        return "no operation was recorded"
    untouched = None if model is None else model.init()
    seen: set[tuple[int, ...]] = set()
    columns = history.columns
    succeeded = False
    for row, outcome in enumerate(columns.outcome):
        if outcome != OK:
            continue
        succeeded = True
        alike = int(columns.f[row]), int(columns.value[row]), int(columns.result[row])
        if alike in seen:
            continue
        seen.add(alike)
        if model is None:
            answer = history.table[alike[2]]
            if answer not in (None, False, ()) and history.words[alike[0]] != "send" and not _empty_poll(answer):
                return ""
        elif _needs_earlier_operation(model, untouched, history.operation(row)):
            return ""
    return "no read saw a written value" if succeeded else "no operation succeeded"


def _needs_earlier_operation(model: Model[Any], untouched: Any, op: Operation) -> bool:
    try:
        return isinstance(model.step(untouched, op), Inconsistent)
    except SpecError:  # a user's class may rely on the operation that created an id
        return True


def _empty_poll(answer: Any) -> bool:
    return are_parts(answer) and not shows_a_message(answer)
