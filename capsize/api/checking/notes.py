"""The notes under the verdict on a file: what it leaves out, and hints for reading it."""

import shlex
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from capsize.checker.models import MODELS, Register
from capsize.checker.models.model import plain
from capsize.history.columns import History
from capsize.history.formats.joined import names_of
from capsize.history.operation import OK
from capsize.history.previous import CHANGES, previous_of
from capsize.history.value_table import NONE
from capsize.history.verdict import Verdict

if TYPE_CHECKING:
    from capsize.analysis.consistency_model import ConsistencyModel

COARSE = "many events have equal times and count as concurrent, which can hide anomalies"
ONLY_ORDER = "; if the lines are in order, leave the times out"
"""Advice for formats that do not need times."""

FILES_SHOWN = 4
SILENT = CHANGES | {"enqueue", "remove"}
"""Operations that a history may have answers for, which the built-in models do not compare."""


def notes_on(
    path: Path, format: str, history: History, consistency: ConsistencyModel, verdict: Verdict
) -> Iterator[str]:
    """Yield what the verdict leaves out, and hints for reading it; some are empty."""
    from capsize.analysis.initial_value import first_value
    from capsize.analysis.nil_reads import hint_for_nil_reads

    if len(names := names_of(path)) > 1:
        more = f" and {len(names) - FILES_SHOWN:,} more" if len(names) > FILES_SHOWN else ""
        listed = ", ".join(names[:FILES_SHOWN])
        yield f"these files are one history, so their times must be of one clock: {listed}{more}"
    yield from history.reading
    if type(consistency.model) in MODELS.values():
        yield _unchecked_results(history, checks_previous=isinstance(consistency.model, Register))
    if format == "capsize" and not history.options and "delete" in history.asked:
        yield _deletes_without_key(history)
    if history.unread or verdict.valid is not True:
        from capsize.history.formats.mapping.unread import unknown_keys, unread_note

        yield unread_note(history.unread or (unknown_keys(path) if format == "capsize" and not history.options else ()))
    if verdict.valid is not True and history.assumed_unit:
        yield f"times name no unit and count as {history.assumed_unit}"
    if verdict.valid is not False:
        if _has_coarse_times(history):
            yield COARSE + ("; log finer times" if format == "operations" else ONLY_ORDER)
    elif consistency.model is not None and (first := first_value(history, consistency.model)):
        option = shlex.quote(f"{consistency.model.name}={first}")
        usual = "empty" if consistency.model.init() is None else plain(consistency.model.init())
        yield f"if keys start as {first}, not {usual}, use --model {option}"
    unwritten = (op.result for each in verdict.anomalies if each.name == "garbage-read" for op in each.operations)
    if format in ("operations", "json") and (text := next((each for each in unwritten if isinstance(each, str)), "")):
        from capsize.history.formats.mapping.options import open_word

        yield f"if {text[:60]!r} is no value but a word of your program, add {open_word(text[:200], 'nothing', 'info')}"
    yield hint_for_nil_reads(verdict, consistency.model, format)


def _unchecked_results(history: History, *, checks_previous: bool) -> str:
    """Return the note on answers that the built-in model does not compare, such as the length after an append."""
    columns = history.columns
    rows = history.has_f(SILENT) & (columns.result != NONE)
    rows &= ((columns.result != columns.value) & (columns.result != history.table.find(True))) | history.has_f(
        ["delete"]
    )
    rows &= (columns.result != history.table.find(False)) | ~history.has_f(["remove"])
    if checks_previous:
        codes = set(columns.result[rows].tolist())
        rows &= ~np.isin(columns.result, [code for code in codes if previous_of(history.table[code])])
    if not rows.any():
        return ""
    from capsize.history.formats.mapping.omissions import unchecked_answers

    answered = history.take(rows)
    return unchecked_answers(Counter(history.words[code] for code in answered.columns.f.tolist()), answered[0].result)


def _deletes_without_key(history: History) -> str:
    """Return the note on deletes in capsize's own format whose error is an answer: there, errors mean nothing."""
    from capsize.history.formats.mapping.event_errors import means_empty

    failed = history.take(history.has_f(["delete"]) & (history.columns.outcome != OK))
    errors = [op.error for op in failed if op.error and means_empty(op.error)]
    if not errors:
        return ""
    advice = 'record such a delete as ok, with the result {"found": false}'
    return f"not checked: {len(errors):,} delete that ended with {errors[0][:60]!r}; {advice}"


def _has_coarse_times(history: History) -> bool:
    """Return whether a fifth of the first events have the same time as others, so that anomalies may be hidden."""
    if not (history.timed and history.tied) or history.backwards:
        return False
    first = history[:1000].columns
    times = [int(time) for column in (first.call_ns, first.return_ns) for time in column if time >= 0]
    return len(set(times)) < len(times) * 0.8
