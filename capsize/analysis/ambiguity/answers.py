"""Questions about answers: one that no client wrote may be a program's word for nothing, or a value in another form.

Each function returns the question for the user if the verdict depends on its answer, else None.
"""

import json
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any

import numpy as np

from capsize.analysis.ambiguity.checked_log import CheckedLog
from capsize.analysis.initial_value import first_value
from capsize.checker.models import MODELS, Counter, KeyValue
from capsize.history.columns import History
from capsize.history.edits import with_cells, without
from capsize.history.formats.mapping.omissions import shown
from capsize.history.formats.mapping.options import READS, blank, open_word
from capsize.history.formats.mapping.vocabulary import PROBLEMS, is_nothing
from capsize.history.formats.mapping.write_answers import cas_pairs, written_values
from capsize.history.operation import OK
from capsize.history.value_table import NONE

MAX_WORDS = 3
"""More answers that no client wrote are corrupt data, not a program's words."""
_OF_REGISTERS = frozenset({"read", "get", "write", "put", "cas", "delete"})


def question_on_words(log: CheckedLog) -> str | None:
    """Ask about answers that no client wrote, if the invalid log may be valid when they are no values."""
    model = log.consistency.model
    words, first = explaining_words(log, log.history), first_value(log.history, model)
    if model is not None and log.format == "operations" and first.startswith('"') and not log.model_is_named:
        text = json.loads(first)  # keys are read as it before any write, so every witness would show it
        if text not in written_values(log.history) and not log.chosen.is_value(text):
            return (
                f"keys are read as {text[:60]!r} before any write; add {open_word(text, 'value', 'nothing', 'info')}, "
                f"or if keys start with it, --model {model.name}={blank('INITIAL')}"
            )
    if not words or (log.format == "edn" and first and not any(word is False or is_nothing(word) for word in words)):
        return None  # Jepsen writes nil for nothing, so this is an initial value: a note names its option
    listed = " and ".join(map(shown, words))
    problem = f"no client wrote the answer {listed}, and the verdict depends on what it means"
    if any(isinstance(word, tuple) for word in words):
        return f"{problem}; in a function of --read, return it as a value, or None if it means nothing"
    options = " ".join(
        open_word(word[:200] if isinstance(word, str) else word, "value", "nothing", "info") for word in words
    )
    return f"{problem}; add {options}"


def question_on_encoding(log: CheckedLog) -> str | None:
    """Ask about the form of the answers, if they are written values as text or in hex, and never the values."""
    history = log.history
    if log.format == "edn" or log.chosen.function is not None or not history.asked <= _OF_REGISTERS:
        return None  # in Jepsen's histories, a value of another type is an anomaly
    written = written_values(history)
    answers = [answer for answer in seen_values(history) if answer is not None and answer not in written]
    read = [answer for f in sorted(READS & history.asked) for answer in history.answers(f)]
    if not answers or not written.isdisjoint(read) or any(map(log.chosen.is_value, answers)):
        return None
    spelled = {text: value for value in written for text in _spellings(value)}
    answer = next((answer for answer in answers if str(answer) in spelled), None)
    if answer is None:
        return None
    return (
        f"answers look different from what was written: {shown(answer)} and {shown(spelled[str(answer)])}; add "
        f"{open_word(answer, 'value', 'info')}, or if these are one value, convert the answers in a function of --read"
    )


def question_on_zeros(log: CheckedLog) -> str | None:
    """Ask whether a read without an answer saw a written 0, which Go and Protocol Buffers leave out."""
    history = log.history
    zero = history.table.find(0)
    if zero is None or log.format == "edn" or log.chosen.function is not None or log.chosen.is_value(0):
        return None
    zeros = history.has_f(["write", "put"]) & (history.columns.value == zero)
    if not zeros.any() or (history.columns.result == zero).any() or not history.asked <= _OF_REGISTERS:
        return None
    if not log.may_be_valid(with_cells(history, zeros, value=NONE)):
        return None
    return (
        "0 was written but never read, and the verdict depends on whether your program leaves out that answer; if not, "
        "add --word 0=value; if so, return it from a function of --read"
    )


def question_on_counts(log: CheckedLog) -> str | None:
    """Ask whether incr and decr answer with the old value, as fetch-and-add does, if the log may be valid then."""
    history, model = log.history, log.consistency.model
    if model is None or type(model) not in (Counter, KeyValue) or log.model_is_named or log.chosen.function is not None:
        return None
    result = history.columns.result.copy()
    rows = np.flatnonzero(history.has_f(["incr", "decr"]) & (result != NONE)).tolist()
    for row in rows:
        op = history[row]
        amount = 1 if op.value is None else op.value
        if type(amount) is not int or type(op.result) is not int:
            return None
        result[row] = history.table.code(op.result + (amount if op.f == "incr" else -amount))
    if not rows or not log.may_be_valid(history.with_columns(result=result)):
        return None
    return (
        "the verdict depends on whether a change of the counter answers with the new value or the old one; for the "
        f"new one add --model {model.name}; for the old one, return the new one from a function of --read"
    )


def question_on_appends(log: CheckedLog) -> str | None:
    """Ask whether the value on the ok line of an append is the value before it, if the log may be valid then."""
    if log.format == "operations" or "value" not in log.history.unchecked_answers or log.chosen.ignores("previous"):
        return None
    if not log.may_be_valid(log.read_again([("previous", "value")], {})):
        return None
    return (
        "the verdict depends on the value on the ok line of an append; if it was appended, add --field "
        "ignore=previous; if it is the value before, --field previous=value"
    )


def explaining_words(log: CheckedLog, history: History) -> list[Any]:
    """Return the answers that no client wrote, if `history` may be valid when they are no values."""
    model = log.consistency.model
    if model is None or type(model) not in MODELS.values():
        return []
    written = written_values(history)
    words = list(islice(_possible_words(log, history, written | {None, model.init()}), MAX_WORDS + 1))
    if not 0 < len(words) <= MAX_WORDS or any(map(log.chosen.is_value, words)):
        return []
    reads = history.has_f(READS) & np.isin(history.columns.result, history.table.codes(words))
    if log.may_be_valid(_as_nothing(history, reads, words)):
        return words
    # Without its garbage reads, any history may be valid. So a word counts as a possible error message only if it
    # is no damaged value: it stands among numbers, on several keys or beside other errors, or it names a problem.
    among_numbers = all(map(is_number, written))
    on_several_keys = len(set(history.columns.key[reads].tolist())) > len(words)
    are_texts = all(isinstance(word, str) and not is_number(word) for word in words)
    are_problems = are_texts and (history.answers_have_errors or all(map(PROBLEMS.search, words)))
    are_messages = are_problems or (are_texts and (among_numbers or on_several_keys))
    may_be_errors = are_messages or all(word is False for word in words)
    return words if may_be_errors and log.may_be_valid(without(history, reads)) else []


def _possible_words(log: CheckedLog, history: History, values: set[Any]) -> Iterator[Any]:
    """Yield the answers beside `values` that a program may write instead of one."""
    pieces = [str(piece) for piece in history.arguments("append")]
    counts = not history.asked.isdisjoint({"add", "incr", "decr"})
    numbers_are_values = counts or log.format == "edn"  # EDN has its own word for nothing
    single = history.asked <= _OF_REGISTERS and not any(isinstance(value, tuple) for value in values)
    for item in seen_values(history):
        if item is False and not any(value is False for value in values):
            yield item
        elif item not in values and not any(piece in str(item) for piece in pieces):
            is_sentinel = type(item) is int and item <= 0 and not numbers_are_values
            is_wrapper = isinstance(item, tuple) and single and log.chosen.function is None
            if isinstance(item, str) or is_sentinel or is_wrapper:
                yield item


def _spellings(value: Any) -> tuple[str, ...]:
    """Return the texts that a store of bytes may answer with for a value."""
    in_hex = str(value).encode(errors="replace").hex()
    return str(value), in_hex, in_hex.upper(), f"0x{in_hex}", f"\\x{in_hex}"


def seen_values(history: History) -> list[Any]:
    """Return the different values that were read, or that a cas replaced."""
    columns = history.columns
    swapped = history.take((columns.outcome == OK) & (columns.result != history.table.find(False)))
    answers = [answer for f in sorted(READS & history.asked) for answer in history.answers(f)]
    codes = history.table.codes([*answers, *(old for old, _ in cas_pairs(swapped))])  # false is not 0
    return [history.table[code] for code in dict.fromkeys(codes)]


def is_number(item: Any) -> bool:
    """Return whether a value is a number, also as text."""
    return str(item).lstrip("-").replace(".", "", 1).isdecimal()


def _as_nothing(history: History, reads: Any, words: Sequence[Any]) -> History:
    """Return the history in which `reads` found nothing, and a cas from one of `words` expects nothing."""
    table, value = history.table, history.columns.value.copy()
    for row in np.flatnonzero(history.has_f(["cas"])).tolist():
        pair = table[value[row]]
        if isinstance(pair, tuple) and len(pair) == 2 and pair[0] in words:
            value[row] = table.code((None, pair[1]))
    return history.with_columns(value=value, result=np.where(reads, NONE, history.columns.result))
