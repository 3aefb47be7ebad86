"""Refuse a log if another reading, which the user has not ruled out, gives the opposite verdict.

Three things are open until an option settles them: answers that no client wrote, signs that contradict an outcome, and
fields that were not read. capsize checks the log again with each meaning that they may have. It adopts none: the
refusal leaves the meaning blank.
"""

from __future__ import annotations

from collections.abc import Iterator

from capsize.analysis.ambiguity.answers import (
    question_on_counts,
    question_on_encoding,
    question_on_words,
    question_on_zeros,
)
from capsize.analysis.ambiguity.checked_log import CheckedLog
from capsize.analysis.ambiguity.fields import open_fields, question_on_expiry, question_on_fields
from capsize.analysis.ambiguity.outcomes import (
    question_on_conditions,
    question_on_denied_reads,
    question_on_errors,
    question_on_marks,
)
from capsize.errors import HistoryError


def refuse_if_in_doubt(log: CheckedLog, *, valid: bool) -> None:
    """Raise HistoryError if the verdict is certain only in the reading that capsize took."""
    if question := next(filter(None, _questions_if_valid(log) if valid else _questions_if_invalid(log)), None):
        raise HistoryError(question, where=str(log.path))


def _questions_if_valid(log: CheckedLog) -> Iterator[str | None]:
    if log.chosen.function is None:
        yield question_on_denied_reads(log)
        yield question_on_conditions(log)


def _questions_if_invalid(log: CheckedLog) -> Iterator[str | None]:
    """Yield the questions one by one; those that read the file again come last."""
    yield question_on_errors(log)
    if log.consistency.model is None:
        return
    yield question_on_encoding(log)
    yield question_on_words(log)
    yield question_on_zeros(log)
    yield question_on_counts(log)
    if log.chosen.function is None:
        fields = open_fields(log.history, log.chosen)
        yield question_on_expiry(log, fields)
        yield question_on_fields(log, fields)
        yield question_on_marks(log, list(fields))
