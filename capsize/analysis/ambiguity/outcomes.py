"""Questions about outcomes: an `ok` operation may not have happened, and an error may be an answer.

An unknown outcome allows all that `ok`, `fail` and "found another value" allow. So an anomaly that remains when the
outcome is unknown remains in every meaning. Each function returns the question for the user, or None.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice

import numpy as np

from capsize.analysis.ambiguity.answers import is_number
from capsize.analysis.ambiguity.checked_log import CheckedLog
from capsize.history.columns import History
from capsize.history.edits import as_unknown
from capsize.history.formats.mapping.event_errors import DENIED_LOOKUPS
from capsize.history.formats.mapping.field_names import part_of
from capsize.history.formats.mapping.options import READS, blank, open_part, open_word, segments
from capsize.history.formats.mapping.records import records_of
from capsize.history.formats.mapping.unread import leaves
from capsize.history.formats.mapping.vocabulary import (
    CONDITIONS,
    DENIALS,
    NO_ERROR,
    NO_SUCCESS,
    PROBLEMS,
    TRUTHS,
    UNANSWERED,
    plain,
)
from capsize.history.operation import INFO, OK

MAX_MARKS = 4
"""A field with more different values is no flag or status."""
SAMPLED = 1000
"""The size of the sample of operations that selects the fields to try."""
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
    if not errors or not log.may_be_valid(as_unknown(log.history, list(errors))):
        return None
    texts = list(dict.fromkeys(errors.values()))[:SHOWN]
    options = " ".join(open_word(text[:200], "ok", "fail", "info") for text in texts)
    return (
        f"a {log.history[next(iter(errors))].f} is ok but has the error {texts[0][:60]!r}, and the verdict depends on "
        f"which counts; add {options}, or if errors do not matter, --field ignore={blank('NAME')}"
    )


def question_on_refusals(log: CheckedLog) -> str | None:
    """Ask about errors like `false` and `ErrVersion`, if the valid log is invalid when they are certain answers."""
    history, outcome = log.history, log.history.columns.outcome
    for meaning, operations, may_be_answer in (
        ("nothing", history.has_f(DENIED_LOOKUPS) & (outcome == INFO), _is_denial),
        ("false", history.has_f(["cas"]) & (outcome != OK), CONDITIONS.search),
        ("fail", history.has_f(["write", "put", "cas", "delete"]) & (outcome == INFO), CONDITIONS.search),
    ):
        errors = dict.fromkeys(error for _, error in _errors(history, np.flatnonzero(operations).tolist()))
        parts = (part for error in errors if log.chosen.error(error) is None for part in segments(error))
        words = [part for part in dict.fromkeys(parts) if may_be_answer(part)]
        if words and log.format != "edn" and log.is_invalid(log.read_again((), dict.fromkeys(words, meaning))):
            of_cas = ["false"] if meaning == "fail" and "cas" in history.asked else []
            meanings = dict.fromkeys((meaning, *of_cas, "fail", "info"))
            options = " ".join(open_word(word, *meanings) for word in words[:SHOWN])
            return f"the verdict depends on the meaning of the error {words[0][:60]!r}; add {options}"
    return None


def question_on_marks(log: CheckedLog, names: Sequence[str]) -> str | None:
    """Ask about a value of an unread field, if the invalid log may be valid when it makes the outcome unknown."""
    history = log.history
    shares_lines = log.format != "operations" and len(set(history.first_lines.tolist())) < len(history)
    parts = ("ignore", "error", "found", *(["applied"] if "cas" in history.words else []))
    for name in names:
        marked = ((mark, as_unknown(history, rows)) for mark, rows in _marked(history, name))
        for mark, other in _read_as_errors(log, name) if shares_lines else marked:
            if log.may_be_valid(other):
                return (
                    f"the verdict depends on the meaning of {name!r}, which was not read; add "
                    f"{open_part(name, *parts)}, and unless you ignore it, "
                    f"{open_word(mark[:200], 'ok', 'fail', 'info', 'false')}"
                )
    return None


def without_marks(history: History, names: Sequence[str]) -> History:
    """Return the history in which all operations are unknown whose outcome one of these fields may deny."""
    return as_unknown(history, [row for name in names for _, rows in _marked(history, name) for row in rows])


def _is_denial(word: str) -> bool:
    return plain(word) in DENIALS


def _errors(history: History, rows: Sequence[int]) -> Iterator[tuple[int, str]]:
    """Yield those of these rows that have an error, with its text."""
    if history.extras.mentions("error"):
        for row in rows:
            if (error := history.extras.get(history.columns.row.item(row)).get("error")) is not None:
                yield row, str(error)


def _marked(history: History, name: str) -> Iterator[tuple[str, list[int]]]:
    """Yield each value of a field that may deny an outcome, with its rows."""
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
            yield mark, rows
        elif swaps[rows].any() and (plain(mark) in TRUTHS or swaps[rows].all()):
            yield mark, [row for row in rows if swaps[row]]


def _rows_by_value(history: History, name: str) -> dict[str, list[int]]:
    """Return the `ok` rows by their value in a field; nothing if it has too many. Messages count as the first one."""
    own, outer = history.own_fields, name.partition(".")[0]
    rows: dict[str, list[int]] = defaultdict(list)
    sentence: str | None = None
    for row in np.flatnonzero(history.columns.outcome == OK).tolist():
        fields = {} if own is None else {each: item for each, item in own(row).items() if each.startswith(outer)}
        mark = dict(leaves(fields)).get(name)
        if mark is not None and (" " in mark or PROBLEMS.search(mark)):
            mark = sentence = sentence or mark
        if mark is not None:
            rows[mark].append(row)
        if len(rows) > MAX_MARKS:
            return {}
    return rows


def _read_as_errors(log: CheckedLog, name: str) -> Iterator[tuple[str, History | None]]:
    """Like `_marked`, for events that share a line: their own fields are unknown, so the file is read again."""
    records = islice(records_of(log.path, "edn" if log.format == "edn" else "json", log.chosen), 2 * SAMPLED)
    values = (dict(leaves(record)).get(name) for _, record in records if isinstance(record, dict))
    marks = Counter(value for value in values if value is not None)
    acknowledged = min(int((log.history.columns.outcome == OK).sum()), SAMPLED)
    for mark, times in marks.items() if len(marks) <= MAX_MARKS else ():
        if times < acknowledged or ("cas" in log.history.asked and plain(mark) in TRUTHS):
            words = {other: "ok" for other in marks if other != "false"} | {mark: "info"}
            yield mark, log.read_again([("error", name)], words)
