"""Refuse a log instead of giving a verdict that may rest on a misreading."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import numpy as np

from capsize.checker.budget import Budget
from capsize.checker.models import MODELS, AppendOnlyList, KeyValue, Queue, Set
from capsize.errors import HistoryError
from capsize.history.columns import History

if TYPE_CHECKING:
    from capsize.run.criterion import Criterion

FIELDS_TRIED = 4


def refuse_unordered(history: History, criterion: Criterion) -> None:
    """Raise HistoryError if a read was answered with a set or an object, where the criterion expects a list."""
    if not history.unordered_line:
        return
    from capsize.history.formats import shapes

    steps = (step for steps in history.arguments("txn") if isinstance(steps, tuple) for step in steps)
    appends = "append" in history.asked or any(isinstance(step, tuple) and step[:1] == ("append",) for step in steps)
    built_in = type(criterion.model) in (AppendOnlyList, KeyValue) or criterion.options[:1] in ((), ("--level",))
    if (appends and built_in) or type(criterion.model) is Queue:
        shapes.refuse_unordered(history, in_order=True)
    elif type(criterion.model) is Set or criterion.only_final_reads:
        shapes.refuse_unordered(history, in_order=False)


def refuse_other_shapes(history: History, criterion: Criterion) -> None:
    """Raise HistoryError if no answer can be right because of its shape; a user's own model may know any shape."""
    if criterion.model is None and criterion.options[:1] == ("--checker",):
        return
    if criterion.model is None or (type(criterion.model) in MODELS.values() and "append" not in history.asked):
        from capsize.history.formats import shapes

        shapes.refuse_other_shapes(history)


def refuse_initial_text(history: History, criterion: Criterion) -> None:
    """Raise HistoryError if keys are read as one text before their first write: it may be a word for nothing."""
    from capsize.history.formats.chosen import blank, open_word
    from capsize.run.beginning import first_value

    first = first_value(history, criterion.model)
    if criterion.model is not None and first.startswith('"') and (text := json.loads(first)) not in _written(history):
        raise HistoryError(
            f"keys are read as {text[:60]!r} before any write; if that is no value, add "
            f"{open_word(text, 'nothing', 'info')}; "
            f"else name a model: --model {criterion.model.name}, or {criterion.model.name}={blank('INITIAL')}",
            where=history.source,
        )


def _written(history: History) -> set[Any]:
    swapped = (pair[-1] for pair in history.arguments("cas") if isinstance(pair, tuple) and pair)
    return {*history.arguments("write"), *history.arguments("put"), *swapped}


def refuse_unread_key(history: History, criterion: Criterion, budget: Budget | None) -> None:
    """Raise HistoryError if an invalid log without keys is valid when an unread field names its objects."""
    if criterion.model is None or history.own_fields is None or history.columns.key.any():
        return
    from capsize.history.formats.chosen import open_part
    from capsize.history.formats.field_names import part_of

    for name in [name for name in history.unread if "." in name and part_of(name) in (None, "key")][:FIELDS_TRIED]:
        keys = [history.own_fields(row).get(name) for row in range(len(history))]
        if None in keys:
            continue
        keyed = history.with_columns(key=np.array(history.table.codes(keys), dtype=np.int32))
        if all(checker.check(keyed, budget or Budget()).valid is True for checker in criterion.checkers):
            problem = f"the operations have no key, and the verdict depends on whether {name!r} is one"
            raise HistoryError(f"{problem}; add {open_part(name, 'key', 'ignore')}", where=history.source)
