"""Interpret the value on an `:ok` line: it is the written value or the answer.

Jepsen and Knossos have one `:value` for both. For Knossos, the one on the `:ok` line counts, because a server may have
chosen the written value. capsize separates `value` and `result`.
"""

from dataclasses import replace
from typing import Any

import numpy as np

from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.formats.append_answers import OWN_FIELD, rows_with_whole_value
from capsize.history.formats.jepsen.edn_values import is_pair
from capsize.history.formats.mapping.raw_answers import entries_of
from capsize.history.operation import OK
from capsize.history.previous import CHANGES
from capsize.history.value_table import NONE

ANSWERS = frozenset({"read", "get", "dequeue", "txn"})
"""Their `:ok` line always has the answer."""
WRITES = frozenset({"write", "put", "append", "enqueue", "add", "remove"})
"""Their `:ok` line has the written value, whatever the request was."""
SILENT = frozenset({"release"})
"""No model compares their answers."""
COMPARED = frozenset({"contains", "echo"})
"""An answer that equals the request is an answer, not a confirmation."""
YES = frozenset({"ok", "OK"})
"""Answers that only mean success."""


class OddAnswer(ValueError):
    """An ambiguous answer."""


class KeyAnswered(Exception):
    """`contains [3 5]` was answered `[3 true]`: 3 is a key of `jepsen.independent`."""


def with_answers_separated(history: History) -> History:
    """Return `history` with the right `value` and `result`; before, `result` is the value on the `:ok` line.

    Raises HistoryError for an ambiguous answer, or KeyAnswered.
    """
    columns, table = history.columns, history.table
    value, result = columns.value.copy(), columns.result.copy()
    unclear = (columns.outcome == OK) & ~history.has_f(ANSWERS)
    unclear[rows_with_whole_value(history)] = False
    repeats = ~history.has_f(COMPARED) & ((result == value) | (result == NONE))
    confirmed = unclear & (repeats | history.has_f(SILENT))
    result[confirmed] = NONE
    rows = np.flatnonzero(unclear & ~confirmed)
    counted = len(rows) > 0 and _counts(history)
    known: dict[tuple[int, ...], tuple[int, int]] = {}
    for row in rows.tolist():
        codes = columns.f.item(row), value.item(row), result.item(row)
        if codes not in known:
            word = history.words[codes[0]]
            try:
                asked, answered = meaning(word, table[codes[1]], table[codes[2]], counted=counted and word == "add")
            except OddAnswer as odd:
                raise HistoryError(str(odd), where=f"{history.source}:{history.last_lines[row]}") from None
            known[codes] = table.code(asked), table.code(answered)
        value[row], result[row] = known[codes]
    if np.any(history.has_f(["append"]) & (value != columns.value)):  # it may be the value before the append
        history = replace(history, unchecked_answers=("value",))
    return history.with_columns(value=value, result=result)


def _counts(history: History) -> bool:
    """Return whether `add` changes a counter: reads return numbers, or there are incr or decr operations."""
    if not {"incr", "decr"}.isdisjoint(history.words):
        return True
    reads = set(history.columns.result[history.has_f(["read"])].tolist())
    return any(type(history.table[code]) is int for code in reads)


def meaning(f: str, asked: Any, answered: Any, *, counted: bool = False) -> tuple[Any, Any]:
    """Return (value, result) of an operation whose `:ok` line has another value than its `:invoke` line.

    `counted`: `add` changes a counter, and may return its new value. Raises OddAnswer, or KeyAnswered.

    >>> meaning("write", 1, 101), meaning("write", 1, True), meaning("cas", (1, 2), False)
    ((101, None), (1, None), ((1, 2), False))
    >>> meaning("contains", (5, None), (5, True)), meaning("add", 5, False), meaning("incr", 1, 7)
    ((5, True), (5, False), (1, 7))
    """
    match answered:
        case ((mark, answer),) if mark == OWN_FIELD:
            if f != "add" or counted:
                return asked, answer
            answered = answer
        case _:
            pass
    if entries_of(answered) and (f == "cas" or f in CHANGES):
        return asked, answered
    if f == "delete" and answered in YES:
        return asked, None
    if f == "cas":
        return _swapped(asked, answered)
    if f in ("contains", "add", "remove") and is_pair(asked) and is_pair(answered) and type(answered[1]) is bool:
        if asked[0] == answered[0] and asked[1] is None:
            return asked[0], answered[1]
        if asked[0] == answered[0] and f == "contains":
            raise KeyAnswered
    if f == "echo":
        named = isinstance(answered, tuple) and all(map(is_pair, answered))  # Maelstrom records the whole message
        return asked, dict(answered).get("echo") if named else answered
    if f == "contains":
        if type(answered) is not bool:
            raise OddAnswer(f"contains {in_edn(asked)} was answered {in_edn(answered)}; expected true or false")
        return asked, answered
    if f == "drain" and not isinstance(answered, tuple):
        raise OddAnswer(f"drain was answered {in_edn(answered)}; expected a list of the elements that it took")
    if f not in WRITES or counted:
        return asked, answered
    if type(answered) is bool and type(asked) is not bool and f in ("add", "remove"):
        return asked, answered  # the answer is whether the set changed
    if answered in YES or (answered is True and asked is not False):
        return asked, None
    if asked is None or _kind(asked) == _kind(answered) != "truth":
        return answered, None
    raise OddAnswer(
        f"{f} {in_edn(asked)} was answered {in_edn(answered)}; expected the value that was written (the one on the :ok "
        "line counts), true or nil"
    )


def _swapped(asked: Any, answered: Any) -> tuple[Any, Any]:
    if answered is False or answered is True:
        return asked, answered
    if answered in YES:
        return asked, None
    if is_pair(answered):
        return answered, None
    raise OddAnswer(f"cas {in_edn(asked)} was answered {in_edn(answered)}; expected [old new], true or false")


def _kind(value: Any) -> str:
    if isinstance(value, bool):
        return "truth"
    return "number" if isinstance(value, int | float) else type(value).__name__


def in_edn(value: Any) -> str:
    """Return a value as EDN writes it."""
    if isinstance(value, tuple | list):
        return f"[{' '.join(map(in_edn, value))}]"
    if isinstance(value, bool):
        return "true" if value else "false"
    return "nil" if value is None else str(value)
