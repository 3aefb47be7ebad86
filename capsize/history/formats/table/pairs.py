"""Join the lines of a table that has two for each operation, its call and its answer."""

from collections.abc import Sequence
from typing import Any

import numpy as np

from capsize.history.formats.mapping.options import READS, Chosen
from capsize.history.formats.mapping.vocabulary import SYNONYMS, plain
from capsize.history.formats.table.cells import Cells, Ints, Mask, among, cells_of, filled, mapped, only, scalars
from capsize.history.formats.table.columns import LogTable
from capsize.history.formats.table.fields import Layout, Parts, refuse_lacking

_OF_ANSWERS = frozenset({"result", "error", "found", "applied", "deleted", "previous", "outcome", "end"})
_VALUE_READ = READS | {"cas", "contains", "delete", "incr", "decr", "txn"}


def with_calls_joined(table: LogTable, parts: Parts, layout: Layout, chosen: Chosen) -> tuple[Ints, Ints, Parts]:
    """Return the rows of the calls, those of their answers (-1 without one), and the parts of the operations.

    Both lines have the same client, or the same id. Without times, the order of the lines counts. Raises HistoryError.
    """
    is_call = mapped(table.columns[layout.calls], lambda item: chosen.answer(item) or plain(item)) == "invoke"
    ids = (column for name, column in table.columns.items() if plain(name).endswith("id") and _joins(column, is_call))
    identities = next(ids, parts.get("client", table.files))
    if identities is None:
        raise table.error(0, "calls and answers without a client or an id; expected one that joins them")
    calls = np.flatnonzero(is_call)
    answers = answer_rows(table, scalars(identities), is_call, ~is_call)[calls]
    f = mapped(parts["op"][calls], lambda item: SYNONYMS.get(word := plain(chosen.operation(item)), word))
    reads = np.zeros(len(table), dtype=bool)
    reads[answers[(answers >= 0) & among(f, READS)]] = True
    refuse_lacking(table, chosen, reads)
    if "start" not in parts:
        refuse_untimed_files(table)
    times = parts["start"] if "start" in parts else cells_of(table.lines.tolist())
    given: Parts = {**parts, "start": times, "end": times}
    joined: Parts = {
        part: of_answers(cells, answers) if part in _OF_ANSWERS else cells[calls] for part, cells in given.items()
    }
    if "result" not in parts and "value" in parts:
        shown = of_answers(parts["value"], answers)
        repeats = (shown == joined["value"]) & ~among(f, READS)
        joined["result"] = only(shown, among(f, _VALUE_READ) & ~(repeats & among(f, {"delete", "incr", "decr"})))
        joined["result"][repeats & (f == "cas") & filled(shown)] = "true" if table.textual else True
    return calls, answers, joined


def refuse_untimed_files(table: LogTable) -> None:
    """Raise HistoryError if a table without times is made of several files."""
    if table.files is not None:
        raise table.error(0, "records without times cannot be ordered across files; expected a time in each")


def answer_rows(table: LogTable, identities: Sequence[Any], is_call: Mask, is_answer: Mask) -> Ints:
    """Return for each row of a call the row of its answer, else -1. Raises HistoryError.

    A call stays without an answer if another one with its identity follows; an answer after that would be ambiguous.
    """
    if table.files is not None:  # each file may count from 0
        identities = list(zip(identities, table.files.tolist(), strict=True))
    waiting: dict[Any, int] = {}
    replaced: dict[Any, int] = {}
    answers = [-1] * len(table)
    for row, (identity, call, answer) in enumerate(zip(identities, is_call.tolist(), is_answer.tolist(), strict=True)):
        if call:
            if identity in waiting:
                replaced[identity] = row
            waiting[identity] = row
        elif answer and identity in waiting:
            answers[waiting.pop(identity)] = row
        elif answer and identity in replaced:
            problem = f"{identity!r} has several calls at once (line {table.lines[replaced[identity]]})"
            raise table.error(row, f"{problem}; expected an id that joins each answer with its call")
        elif answer:
            raise table.error(row, f"{identity!r} has an answer without a call; expected its call before it")
    return np.array(answers, dtype=np.int64)


def of_answers(cells: Cells, answers: Ints) -> Cells:
    """Return the cells of the rows `answers`; None for -1."""
    taken: Cells = cells[answers].astype(object, copy=False)
    taken[answers < 0] = None
    return taken


def _joins(ids: Cells, is_call: Mask) -> bool:
    """Return whether each call shares its id with one answer at most."""
    asked, answered = scalars(ids[is_call]), scalars(ids[~is_call])
    return len(set(asked)) == len(asked) and len(set(answered)) == len(answered) and set(answered) <= set(asked)
