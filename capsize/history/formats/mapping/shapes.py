"""Refuse a history whose answers have another shape than what was written: `{"value": 5, "version": 3}` beside `5`.

Then no read can be right, whatever the system did. The refusal shows one of each and the option to fill in.
"""

import re
import shlex
from collections.abc import Iterator, Sequence, Set
from typing import Any

from capsize.errors import HistoryError
from capsize.history.columns import OK, History
from capsize.history.formats.mapping.options import FieldPath, blank, open_word

WRITES = frozenset({"write", "put", "enqueue", "cas", "w"})
READS = frozenset({"read", "get", "dequeue", "r"})
BATCHED = frozenset({"add", "remove"})
MOST = 20_000
"""The number of answers that are sampled."""

_SEVERAL = re.compile(r"\w\W*\s+\w")


def refuse_other_shapes(history: History) -> None:
    """Raise HistoryError if each answer has another shape than all arguments, or wraps one in more text.

    Call this only for objects whose reads return single written values, sets, and transactions on them.
    """
    written, answers = _written_and_read(history)
    if not written or not answers:
        return
    if not {"add", "read"} - history.asked:
        _refuse_batches(history, written, answers)
        return
    shapes = {_shape(value) for value in written}
    field = shlex.quote(history.answer_field)
    if shapes.isdisjoint(map(_shape, answers)):
        expected = _question(history, written, answers)
    elif _are_wrapped({str(value) for value in written if isinstance(value, str | int)}, answers):
        expected = f"say which part was written: --field result={field}:{blank('base64', 'BEFORE*AFTER')}"
    elif sentence := _sentence(written, answers):
        problem = f"a read was answered {sentence!r}, which no client wrote"
        advice = open_word(sentence, "nothing", "fail", "info")
        raise HistoryError(f"{problem}; if it is no value, add {advice}", where=history.source)
    else:
        return
    problem = f"answers look different from what was written: {_shown(answers[0])} and {_shown(written[0])}"
    raise HistoryError(f"{problem}; {expected}", where=history.source)


def _written_and_read(history: History) -> tuple[list[Any], list[Any]]:
    """Return the written values and the answers of reads that are not empty."""
    written: list[Any] = []
    answers: list[Any] = []
    columns, table = history.columns, history.table
    cells = (column[:MOST].tolist() for column in (columns.f, columns.value, columns.result, columns.outcome))
    for word, value, result, outcome in zip(*cells, strict=True):
        for f, asked, answer in _parts(history.words[word], table[value], table[result] if outcome == OK else None):
            if f == "append":  # reads return lists of what was appended
                return [], []
            if f in READS and answer not in (None, ()):
                answers.append(answer)
            elif f in WRITES | BATCHED and asked is not None:
                written.append(asked[-1] if f == "cas" and isinstance(asked, tuple) and asked else asked)
    return written, answers


def _parts(f: str, value: Any, result: Any) -> Iterator[tuple[str, Any, Any]]:
    """Yield the operation itself, or those of a transaction, as (f, argument, answer)."""
    if f != "txn":
        yield f, value, result
        return
    for part in result or value or ():
        if isinstance(part, tuple) and len(part) == 3:
            yield str(part[0]), part[2], part[2] if result else None


def _shape(value: Any) -> str:
    if _is_object(value):
        return "object"
    return "array" if isinstance(value, tuple) else "value"


def _is_object(value: Any) -> bool:
    """Return whether a value is an object, which a history keeps as its sorted (name, value) pairs."""
    return _is_pairs(value) and all(isinstance(name, str) for name, _ in value)


def _question(history: History, written: Sequence[Any], answers: Sequence[Any]) -> str:
    """Return what to do about answers that are objects or arrays."""
    known = set(written)
    if not any(len(known.intersection(answer)) > 1 for answer in answers if isinstance(answer, tuple)):
        return (
            f"name the part that was written, as in --field result={shlex.quote(history.answer_field)}.{blank('NAME')}"
        )
    if "txn" in history.asked:
        return "reads return everything that was written, as a set does, but w replaces a value; no model has both"
    write = min(history.asked & WRITES, default="write")
    return f"if reads return everything that was written, it is a set or a list: {open_word(write, 'add', 'append')}"


def _are_wrapped(written: Set[str], answers: Sequence[Any]) -> bool:
    """Return whether all answers are written texts with the same signs around them, as `Some(*)`, or in base64."""
    if not answers or not all(isinstance(answer, str) and answer not in written for answer in answers):
        return False
    around = {answers[0].replace(text, "*", 1) for text in written if text and text in answers[0]}
    ways = (
        FieldPath("", pattern)
        for pattern in ("base64", *around)
        if pattern == "base64" or not pattern.replace("*", "").isalnum()
    )
    return any(all(way.of(answer, ()) in written for answer in answers) for way in ways)


def refuse_unordered(history: History, *, in_order: bool) -> None:
    """Raise HistoryError if a read was answered with a set or an object, where a list of elements is expected.

    Unless the elements are `in_order`, a set will do.
    """
    if not history.unordered_line:
        return
    where = f"{history.source}:{history.unordered_line}"
    if in_order:
        problem = "a read was answered with a set or an object, which has no order"
        raise HistoryError(f"{problem}; expected a list of the elements in their order", where=where)
    added = set(history.arguments("add"))
    for answer in history.answers("read"):
        if _is_pairs(answer) and not any(isinstance(element, tuple) for element in added):
            problem = f"a read was answered with the object {_shown(answer)}"
            raise HistoryError(f"{problem}; expected a list or a set of the elements", where=where)


def _is_pairs(value: Any) -> bool:
    return (
        isinstance(value, tuple) and bool(value) and all(isinstance(item, tuple) and len(item) == 2 for item in value)
    )


def _sentence(written: Sequence[Any], answers: Sequence[Any]) -> str:
    """Return an answer that is a sentence, or several words, if only single words were written; else ""."""
    sentences = (answer for answer in answers if isinstance(answer, str) and _SEVERAL.search(answer))
    return "" if any(_SEVERAL.search(str(value)) for value in written) else next(sentences, "")


def _refuse_batches(history: History, written: Sequence[Any], answers: Sequence[Any]) -> None:
    """Raise HistoryError if an array is not one element but several: `add [1 2]`, and reads show 1 and 2."""
    arrays = [value for value in written if isinstance(value, tuple)]
    shown = {item for answer in answers if isinstance(answer, tuple) for item in answer}
    if arrays and shown and shown.isdisjoint(arrays) and any(not shown.isdisjoint(array) for array in arrays):
        problem = "add has arrays as values, and the answers show their items one by one"
        raise HistoryError(f"{problem}; expected one add for each item", where=history.source)


def _shown(value: Any) -> str:
    if _is_object(value):
        return "{" + ", ".join(f"{name}: {_shown(item)}" for name, item in value)[:80] + "}"
    return "[" + " ".join(map(_shown, value))[:80] + "]" if isinstance(value, tuple) else shlex.quote(str(value))[:80]
