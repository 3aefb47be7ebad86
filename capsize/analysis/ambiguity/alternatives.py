"""Refuse a log if another reading, which the user has not ruled out, gives the opposite verdict.

Four things are open until an option settles them: answers that no client wrote, signs that contradict an outcome, the
fields around a cas, and fields that were not read. capsize checks the log again with each meaning that they may have.
It adopts none: the refusal leaves the meaning blank, and its first choice is the one that shows the anomaly.
"""

from collections.abc import Iterator

from capsize.analysis.ambiguity import answers, fields, outcomes
from capsize.analysis.ambiguity.checked_log import CheckedLog
from capsize.errors import HistoryError

MAX_DEPTH = 4
"""A reading of a cas may raise the next question: which field is its flag, then what an empty one means, and so on."""


def refuse_if_in_doubt(log: CheckedLog, *, valid: bool) -> None:
    """Raise HistoryError if the verdict is certain only in the reading that capsize took."""
    if question := next(filter(None, _questions_if_valid(log) if valid else _questions_if_invalid(log)), None):
        raise HistoryError(question, where=str(log.path))


def _questions_if_valid(log: CheckedLog) -> Iterator[str | None]:
    if log.chosen.function is None:
        yield _question_on_cas(log, valid=True)
        yield outcomes.question_on_refusals(log)
        yield fields.question_on_changes(log)


def _questions_if_invalid(log: CheckedLog) -> Iterator[str | None]:
    """Yield the questions one by one; those that read the file again come last."""
    yield outcomes.question_on_errors(log)
    if log.chosen.function is None:
        yield _question_on_cas(log, valid=False)
    if log.consistency.model is not None:
        yield answers.question_on_encoding(log)
        yield answers.question_on_words(log)
        yield answers.question_on_zeros(log)
        yield answers.question_on_counts(log)
        yield answers.question_on_appends(log)
    if log.chosen.function is None and (log.consistency.model is not None or log.format == "operations"):
        tried = {name: part for reading in log.history.other_readings for part, name in reading.fields}
        unread = {name: values for name, values in fields.open_fields(log).items() if tried.get(name) != "previous"}
        yield fields.question_on_expiry(log, unread)
        yield fields.question_on_fields(log, {name: values for name, values in unread.items() if name not in tried})
        yield outcomes.question_on_marks(log, list(unread))


def _question_on_cas(log: CheckedLog, *, valid: bool, depth: int = MAX_DEPTH) -> str | None:
    """Ask about the first reading that the reader left open, and that may lead to the opposite verdict."""
    for reading in log.history.other_readings if depth else ():
        is_open = reading.if_valid if valid else reading.if_invalid
        if not is_open or (other := log.with_options(reading.fields, reading.words)) is None:
            continue
        if valid:
            differs = other.is_invalid(other.history) or bool(fields.question_on_changes(other))
        else:
            differs = other.may_be_valid(other.history)
        if differs or _question_on_cas(other, valid=valid, depth=depth - 1):
            return reading.question
    return None
