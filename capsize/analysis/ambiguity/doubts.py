"""Refuse a log instead of giving a verdict that may rest on a misreading."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from capsize.checker.models import MODELS, AppendOnlyList, KeyValue, Queue, Set
from capsize.errors import HistoryError
from capsize.history.columns import History

if TYPE_CHECKING:
    from capsize.analysis.consistency_model import ConsistencyModel
    from capsize.history.formats.mapping.options import Chosen


def refuse_unordered(history: History, consistency: ConsistencyModel) -> None:
    """Raise HistoryError if a read was answered with a set or an object, where the consistency model expects a list."""
    if not history.unordered_line:
        return
    from capsize.history.formats.mapping import shapes

    steps = (step for steps in history.arguments("txn") if isinstance(steps, tuple) for step in steps)
    appends = "append" in history.asked or any(isinstance(step, tuple) and step[:1] == ("append",) for step in steps)
    built_in = type(consistency.model) in (AppendOnlyList, KeyValue) or consistency.options[:1] in ((), ("--level",))
    if (appends and built_in) or type(consistency.model) is Queue:
        shapes.refuse_unordered(history, in_order=True)
    elif type(consistency.model) is Set or consistency.only_final_reads:
        shapes.refuse_unordered(history, in_order=False)


def refuse_other_shapes(history: History, consistency: ConsistencyModel) -> None:
    """Raise HistoryError if no answer can be right because of its shape; a user's own model may know any shape."""
    if consistency.model is None and consistency.options[:1] == ("--checker",):
        return
    if consistency.model is None or (type(consistency.model) in MODELS.values() and "append" not in history.asked):
        from capsize.history.formats.mapping import shapes

        shapes.refuse_other_shapes(history)


def refuse_initial_text(history: History, consistency: ConsistencyModel, chosen: Chosen | None) -> None:
    """Raise HistoryError if keys are read as one text before their first write: it may be a word for nothing."""
    from capsize.analysis.initial_value import first_value
    from capsize.history.formats.mapping.options import blank, open_word

    first = first_value(history, consistency.model)
    if consistency.model is None or not first.startswith('"'):
        return
    text = json.loads(first)
    if text not in _written(history) and not (chosen and chosen.is_value(text)):
        raise HistoryError(
            f"keys are read as {text[:60]!r} before any write; add {open_word(text, 'nothing', 'info', 'value')}, "
            f"or if keys start with it, --model {consistency.model.name}={blank('INITIAL')}",
            where=history.source,
        )


def _written(history: History) -> set[Any]:
    swapped = (pair[-1] for pair in history.arguments("cas") if isinstance(pair, tuple) and pair)
    return {*history.arguments("write"), *history.arguments("put"), *swapped}
