"""The assumption that values vanished, on some nodes or on all, although no client deleted them."""

from dataclasses import replace

from capsize.checker.assumptions.fit import Fit
from capsize.checker.assumptions.operations import Search
from capsize.checker.assumptions.recheck import Key, Recheck
from capsize.checker.explain.effects import PLAIN_WRITES, asked, observed
from capsize.checker.linearizability.key_columns import Mask
from capsize.history.columns import History
from capsize.history.edits import with_cells, without
from capsize.history.operation import Operation
from capsize.history.value_table import NONE


def values_vanished(recheck: Recheck) -> Fit | None:
    """Let operations find their key empty. A refused cas fits any wrong value, so other answers must be among them."""
    if recheck.model.name not in PLAIN_WRITES:
        return None
    fit, choice = Search(_as_if_empty, _with_empty_key).run(recheck, "values-vanished")
    if fit is None or all((key.observes & ~key.reads)[chosen].all() for key, chosen in choice.items()):
        return None
    return replace(fit, narrow=False)


def _as_if_empty(key: Key) -> Mask:
    return key.ok & key.where(_fits_an_empty_key)


def _fits_an_empty_key(op: Operation) -> bool:
    if op.f == "incr":
        return op.result is not None and op.result == op.value
    if op.f == "cas" and op.result is False:
        return isinstance(op.value, tuple) and op.value[0] is not None
    return observed(op) == (None,)


def _with_empty_key(key: Key, chosen: list[int]) -> History:
    """Return the history without the chosen reads, and with each chosen change as a write of its value."""
    history = replace(key.history, words=tuple(dict.fromkeys((*key.history.words, "write"))))
    changes = [index for index in chosen if not key.observes[index]]
    values = history.table.codes([asked(key.operations[index])[0] for index in changes])
    history = with_cells(history, changes, f=history.words.index("write"), value=values, result=NONE)
    return without(history, [index for index in chosen if key.observes[index]])
