"""Questions about outcomes: an `ok` operation may not have happened, and an error may be an answer.

An unknown outcome allows all that `ok`, `fail` and "found another value" allow. So an anomaly that remains when the
outcome is unknown remains in every meaning. Each function returns the question for the user, or None.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING

import numpy as np

from capsize.analysis.ambiguity.answers import is_number
from capsize.analysis.ambiguity.fields import SAMPLED, leaves
from capsize.history.columns import History
from capsize.history.formats.mapping.field_names import part_of
from capsize.history.formats.mapping.options import READS, blank, open_part, open_word, segments
from capsize.history.formats.mapping.records import records_of
from capsize.history.formats.mapping.vocabulary import (
    CONDITIONS,
    DENIALS,
    NO_ERROR,
    NO_SUCCESS,
    TRUTHS,
    UNANSWERED,
    plain,
)
from capsize.history.operation import INFO, OK
from capsize.history.value_table import NONE

if TYPE_CHECKING:
    from capsize.analysis.ambiguity.checked_log import CheckedLog

MAX_MARKS = 4
"""A field with more different values is no flag or status."""
SHOWN = 3


def question_on_errors(log: CheckedLog) -> str | None:
    """Ask about errors that contradict an `ok`, if the invalid log may be valid when these outcomes are unknown.

    In a table the outcome wins over every error that does not deny success: users rely on that documented rule.
    """
    errors = {
        row: error
        for row, error in _errors(log.history, np.flatnonzero(log.history.columns.outcome == OK).tolist())
        if plain(error) not in NO_ERROR and log.chosen.error(error) is None
        if log.format != "operations" or NO_SUCCESS.search(error)
    }
    if not errors or not log.may_be_valid(_as_unknown(log.history, list(errors))):
        return None
    texts = list(dict.fromkeys(errors.values()))[:SHOWN]
    options = " ".join(open_word(text[:200], "ok", "fail", "info") for text in texts)
    return (
        f"a {log.history[next(iter(errors))].f} is ok but has the error {texts[0][:60]!r}, and the verdict depends on "
        f"which counts; add {options}, or if errors do not matter, --field ignore={blank('NAME')}"
    )


def question_on_denied_reads(log: CheckedLog) -> str | None:
    """Ask about reads that ended with `false`, if the valid log is invalid when they found nothing."""
    history = log.history
    rows = np.flatnonzero((history.columns.outcome == INFO) & history.has_f(READS)).tolist()
    errors = dict.fromkeys(error for _, error in _errors(history, rows))
    words = [word for word in errors if plain(word) in DENIALS and log.chosen.answer(word) is None]
    other = log.read_again((), dict.fromkeys(words, "nothing")) if words else None
    if other is None or not log.is_invalid(other):
        return None
    options = " ".join(open_word(word, "nothing", "fail", "info") for word in words)
    return f"reads ended with {words[0]!r}, and the verdict depends on whether they found nothing; add {options}"


def question_on_conditions(log: CheckedLog) -> str | None:
    """Ask about errors like `ErrVersion`, if the valid log is invalid when they are certain answers."""
    history = log.history
    outcome = history.columns.outcome
    for meaning, operations in (
        ("false", history.has_f(["cas"]) & (outcome != OK)),
        ("fail", history.has_f(["write", "put", "cas"]) & (outcome == INFO)),
    ):
        errors = dict.fromkeys(error for _, error in _errors(history, np.flatnonzero(operations).tolist()))
        parts = (part for error in errors if log.chosen.error(error) is None for part in segments(error))
        words = list(dict.fromkeys(filter(CONDITIONS.search, parts)))
        other = log.read_again((), dict.fromkeys(words, meaning)) if words else None
        if other is not None and log.is_invalid(other):
            options = " ".join(open_word(word, "false", "fail", "info") for word in words[:SHOWN])
            return f"the verdict depends on the meaning of the error {words[0][:60]!r}; add {options}"
    return None


def question_on_marks(log: CheckedLog, names: Sequence[str]) -> str | None:
    """Ask about a value of an unread field, if the invalid log may be valid when it makes the outcome unknown."""
    history = log.history
    shares_lines = log.format != "operations" and len(set(history.first_lines.tolist())) < len(history)
    for name in names:
        for mark, other in _read_as_errors(log, name) if shares_lines else _marked(history, name):
            if log.may_be_valid(other):
                return (
                    f"the verdict depends on the meaning of {name!r}, which was not read; add "
                    f"{open_part(name, 'error', 'found', 'ignore')}, and unless you ignore it, "
                    f"{open_word(mark[:200], 'ok', 'fail', 'info', 'false')}"
                )
    return None


def _errors(history: History, rows: Sequence[int]) -> Iterator[tuple[int, str]]:
    """Yield those of these rows that have an error, with its text."""
    if history.extras.mentions("error"):
        for row in rows:
            if (error := history.extras.get(history.columns.row.item(row)).get("error")) is not None:
                yield row, str(error)


def _as_unknown(history: History, rows: Sequence[int]) -> History:
    """Return the history in which these rows have no answer."""
    columns, unknown = history.columns, np.zeros(len(history), dtype=bool)
    unknown[rows] = True
    return history.with_columns(
        outcome=np.where(unknown, INFO, columns.outcome).astype(np.int8),
        result=np.where(unknown, NONE, columns.result).astype(columns.result.dtype),
        ret=np.where(unknown, -1, columns.ret),
        return_ns=np.where(unknown, -1, columns.return_ns),
    )


def _marked(history: History, name: str) -> Iterator[tuple[str, History]]:
    """Yield each value of a field that may deny an outcome, and the history in which it does."""
    marks = _rows_by_value(history, name)
    acknowledged = int((history.columns.outcome == OK).sum())
    reads, swaps = history.has_f(READS), history.has_f(["cas"])
    for mark, rows in marks.items():
        is_flag = mark.lower() in ("true", "false")
        is_named = part_of(name) in ("outcome", "error")
        if is_named and not is_flag and plain(mark) in NO_ERROR:
            continue
        is_code = mark in UNANSWERED or len(rows) > 1 or (mark in TRUTHS and swaps[rows].all())
        if is_number(mark) and not (is_named or is_code):  # a time or a count
            continue
        is_usual = len(rows) == acknowledged or (len(history) >= SAMPLED and len(rows) * 2 > acknowledged)
        if not is_usual and (is_flag or is_named or not reads[rows].any()):
            yield mark, _as_unknown(history, rows)
        elif swaps[rows].any() and (plain(mark) in TRUTHS or swaps[rows].all()):
            yield mark, _as_unknown(history, [row for row in rows if swaps[row]])


def _rows_by_value(history: History, name: str) -> dict[str, list[int]]:
    """Return the `ok` rows by their value in a field; nothing if it has too many. Sentences count as the first one."""
    own, outer = history.own_fields, name.partition(".")[0]
    rows: dict[str, list[int]] = defaultdict(list)
    sentence: str | None = None
    for row in np.flatnonzero(history.columns.outcome == OK).tolist():
        fields = {} if own is None else {each: item for each, item in own(row).items() if each.startswith(outer)}
        mark = dict(leaves(fields)).get(name)
        if mark is not None and " " in mark:
            mark = sentence = sentence or mark
        if mark is not None:
            rows[mark].append(row)
        if len(rows) > MAX_MARKS:
            return {}
    return rows


def _read_as_errors(log: CheckedLog, name: str) -> Iterator[tuple[str, History]]:
    """Like `_marked`, for events that share a line: their own fields are unknown, so the file is read again."""
    records = islice(records_of(log.path, "edn" if log.format == "edn" else "json", log.chosen), 2 * SAMPLED)
    values = (dict(leaves(record)).get(name) for _, record in records if isinstance(record, dict))
    marks = Counter(value for value in values if value is not None)
    acknowledged = min(int((log.history.columns.outcome == OK).sum()), SAMPLED)
    for mark, times in marks.items() if len(marks) <= MAX_MARKS else ():
        if times < acknowledged or ("cas" in log.history.asked and plain(mark) in TRUTHS):
            words = {other: "ok" for other in marks if other != "false"} | {mark: "info"}
            if (history := log.read_again([("error", name)], words)) is not None:
                yield mark, history
