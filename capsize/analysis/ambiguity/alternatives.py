"""Refuse a log if another reading, which the user has not ruled out, gives the opposite verdict.

Three things are open until an option settles them: answers that no client wrote, signs that contradict an outcome, and
fields that were not read. capsize checks the log again with each meaning that they may have. It adopts none: the
refusal leaves the meaning blank, and its first choice is the one that shows the anomaly.
"""

from collections.abc import Iterator

from capsize.analysis.ambiguity import answers, fields, outcomes
from capsize.analysis.ambiguity.checked_log import CheckedLog
from capsize.errors import HistoryError


def refuse_if_in_doubt(log: CheckedLog, *, valid: bool) -> None:
    """Raise HistoryError if the verdict is certain only in the reading that capsize took."""
    if question := next(filter(None, _questions_if_valid(log) if valid else _questions_if_invalid(log)), None):
        raise HistoryError(question, where=str(log.path))


def _questions_if_valid(log: CheckedLog) -> Iterator[str | None]:
    if log.chosen.function is None:
        yield outcomes.question_on_refusals(log)
        yield fields.question_on_changes(log)


def _questions_if_invalid(log: CheckedLog) -> Iterator[str | None]:
    """Yield the questions one by one; those that read the file again come last."""
    yield outcomes.question_on_errors(log)
    if log.consistency.model is not None:
        yield answers.question_on_encoding(log)
        yield answers.question_on_words(log)
        yield answers.question_on_zeros(log)
        yield answers.question_on_counts(log)
        yield answers.question_on_appends(log)
    if log.chosen.function is None and (log.consistency.model is not None or log.format == "operations"):
        unread = fields.open_fields(log)
        yield fields.question_on_expiry(log, unread)
        yield fields.question_on_fields(log, unread)
        yield outcomes.question_on_marks(log, list(unread))
