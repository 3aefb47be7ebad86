"""Recognise appends that answer with the whole list or text, and let the models check these answers as reads.

Other appends answer with their own item, a length or a position in the log. Only the whole history tells them apart.
"""

from dataclasses import replace
from typing import Any

import numpy as np

from capsize.history.columns import History
from capsize.history.operation import OK
from capsize.history.value_table import NONE

OWN_FIELD = "answer in its own field"
"""Marks an answer while Jepsen's events are read, whose `:value` would otherwise count as the appended item."""


def rows_with_whole_value(history: History) -> list[int]:
    """Return the appends whose result is the whole value of their key."""
    if "append" not in history.words:
        return []
    columns, table = history.columns, history.table
    answered = history.has_f(["append"]) & (columns.outcome == OK) & (columns.result != NONE)
    if not np.any(answered & (columns.result != columns.value)):
        return []
    written = _Written(history)
    rows: list[int] = []
    lengths: list[int] = []
    for row in np.flatnonzero(answered).tolist():
        item, answer = table[columns.value.item(row)], table[columns.result.item(row)]
        before = _value_before(item, answer)
        if before is not None and (not before or written.ends(before)):
            lengths.append(len(before))
        if before is not None or answer == () or written.ends(answer):
            rows.append(row)
    # `[key item]` and `[term index]` may end with the item, too, but they never grow. A few answers may fit by chance.
    return rows if len(set(lengths)) > 1 and 2 * len(lengths) >= answered.sum() else []


def with_reads_for_appends(history: History) -> History:
    """Return the history with a read beside each append that answered with the whole value."""
    rows = rows_with_whole_value(history)
    if not rows:
        return history
    from capsize.history.assembly.ordering import rearranged
    from capsize.history.edits import merged, with_cells

    word = "read" if history.asked.isdisjoint({"get", "put"}) else "get"
    note = f"{len(rows):,} append answered with the whole value; each answer counts as a {word} of its own"
    history = replace(history, words=tuple(dict.fromkeys([*history.words, word])), reading=(*history.reading, note))
    appends = history.take(rows)
    reads = with_cells(appends, list(range(len(rows))), f=history.words.index(word), value=NONE)
    # An answer must show its own append, so one that does not is read after it. Where items repeat, the answers may
    # be the values before the appends, which then also end with the item.
    if len({(op.key, op.value) for op in appends}) == len(rows):
        late = [at for at, op in enumerate(appends) if not _shows(op.result, op.value)]
        after = 2 * appends.columns.ret[late] + 1
        history, reads = _spread(history), _spread(reads)
        reads = with_cells(reads, late, call=after, ret=after, call_ns=appends.columns.return_ns[late])
    both = merged(with_cells(history, rows, result=NONE), reads)
    numbered = rearranged(history, both.columns.row)
    pairs = zip(both.columns.process.tolist(), numbered.columns.process.tolist(), strict=True)
    readers = {reader: history.clients.get(client, str(client)) for reader, client in pairs if reader != client}
    columns = replace(both.columns, row=numbered.columns.row)
    lines = numbered.first_lines.data if history.lines else history.lines
    return replace(numbered, columns=columns, lines=lines, sessions=None, clients={**history.clients, **readers})


def _spread(history: History) -> History:
    """Return the history with a free position after each event."""
    return history.with_columns(call=2 * history.columns.call, ret=2 * history.columns.ret)


def _value_before(item: Any, answer: Any) -> str | tuple[Any, ...] | None:
    """Return `answer` without the `item` at its end; None if it does not end with the item.

    >>> _value_before(3, (1, 3)), _value_before((2, 3), (1, 2, 3)), _value_before("b", "ab"), _value_before("b", "OK")
    ((1,), (1,), 'a', None)
    """
    if isinstance(answer, tuple) and answer[-1:] == (item,):
        return answer[:-1]
    if isinstance(answer, str | tuple) and isinstance(item, str | tuple) and item and answer[-len(item) :] == item:
        return answer[: -len(item)]
    return None


def _shows(answer: Any, item: Any) -> bool:
    if isinstance(answer, str):
        return str(item) in answer
    return item in answer or (isinstance(item, tuple) and all(element in answer for element in item))


class _Written:
    """The values that clients appended or wrote."""

    def __init__(self, history: History) -> None:
        self._values = {value for f in ("append", "put", "write") for value in history.arguments(f)}
        self._lengths = {len(value) for value in self._values if isinstance(value, str | tuple) and value}

    def ends(self, whole: Any) -> bool:
        """Return whether one of the values ends this list or text."""
        if isinstance(whole, tuple) and whole and whole[-1] in self._values:
            return True
        return isinstance(whole, str | tuple) and any(whole[-length:] in self._values for length in self._lengths)
