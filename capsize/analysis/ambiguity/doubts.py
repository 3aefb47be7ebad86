"""Refuse a log instead of giving a verdict that may rest on a misreading."""

from typing import TYPE_CHECKING

from capsize.checker.models import MODELS, AppendOnlyList, KeyValue, Queue, Set
from capsize.history.columns import History

if TYPE_CHECKING:
    from capsize.analysis.consistency_model import ConsistencyModel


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
