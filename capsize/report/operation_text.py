"""An operation as a short phrase, for the page and the terminal."""

import re
from typing import Any

from capsize.checker.bank import amount_text, balances, is_own
from capsize.diagnosis.bank.operations import transfers_of
from capsize.diagnosis.root_cause.parts import short_key
from capsize.history.operation import Operation, Value, is_object, thaw
from capsize.history.previous import CHANGES, previous_of
from capsize.text.formatting import answer_text, middle_out, value_text, visible

WRITES = frozenset({"write", "put", "append", "enqueue"})
"""Their argument is a value, even if it is nil."""
SILENT = WRITES | {"acquire", "release", "delete"}
"""A result of nil is no answer of theirs."""
LONG_ID = re.compile(r'"([0-9a-fA-F]{6})[0-9a-fA-F-]{14,}([0-9a-fA-F]{4})"')
"""A UUID or a hash. It is cut in the same way wherever it stands, so that a reader can follow it."""


def describe(f: str, value: Any, result: Any, outcome: str) -> str:
    """Return an operation as a short phrase.

    >>> describe("write", 18, None, "ok"), describe("read", None, 17, "ok"), describe("read", None, None, "info")
    ('write 18', 'read → 17', 'read → ?')
    >>> describe("write", None, None, "ok"), describe("cas", (None, False), True, "ok")
    ('write nil', 'cas nil to false → swapped')
    >>> describe("delete", None, (("found", False),), "ok")
    'delete → found nil'
    >>> describe("finish", {"job": 7}, {"done": True}, "ok")
    'finish(job=7) → {"done": true}'
    >>> describe("finish", {"job": "4c401e1c-87e1-6d7f-30d3-f841cb7c0037"}, True, "ok")
    'finish(job="4c401e…0037") → true'
    """
    word = visible(f, 40)
    if _is_call(word, value, result):
        arguments = ", ".join(
            f"{visible(name, 40)}={_with_short_ids(answer_text(thaw(item), 1 << 30), 40)}"
            for name, item in dict(value).items()
        )
        answer = {"ok": f" → {_with_short_ids(value_text(thaw(result), 1 << 30), 80)}", "info": " → ?"}.get(outcome, "")
        return f"{word}({arguments}){answer}"
    if word == "txn" and (parts := transaction_parts(result if outcome == "ok" else value)):
        return ", ".join(_part_text(*part) for part in parts) + ("" if outcome != "info" else " ?")
    if word == "cas" and isinstance(value, list | tuple) and len(value) == 2:
        text = f"cas {_brief(value[0], 40)} to {_brief(value[1], 40)}"
        if outcome == "ok":
            text += " → swapped" if result is not False else " → no match"
    elif value is None and word not in WRITES:
        text = word
    else:
        text = f"{word} {_brief(value, 60)}"
    if word == "cas" or (result is None and (value is not None or word in SILENT)):
        return text if outcome != "info" else f"{text} ?"
    if outcome == "ok" and f in CHANGES and (previous := previous_of(result)):
        return f"{text} → found {_brief(previous.value, 60) if previous.is_exact else 'a value'}"
    if outcome == "ok":
        return f"{text} → {_brief(result, 60)}"
    return f"{text} → ?" if outcome == "info" else text


def _is_call(f: str, value: Any, result: Any) -> bool:
    """Return whether `value` has named arguments, and is no value to store. In a history, {} equals []."""
    has_names = isinstance(value, dict) or is_object(value) or (value == () and f != "txn")
    return has_names and not (f in WRITES and (result is None or previous_of(result)))


def _with_short_ids(text: str, longest: int) -> str:
    return middle_out(LONG_ID.sub(r'"\1…\2"', text), longest)


def _brief(value: Any, longest: int) -> str:
    """Return a value as JSON; the middle of a long one is left out, because a list grows at its end."""
    return middle_out(answer_text(thaw(value), 1 << 30), longest)


def transaction_parts(value: Value) -> list[tuple[Value, Value, Value]]:
    """Return the parts of a transaction as (word, register, value)."""
    parts = value if isinstance(value, tuple) else ()
    return [(part[0], part[1], part[2]) for part in parts if isinstance(part, tuple) and len(part) == 3]


def _part_text(f: Value, key: Value, value: Value) -> str:
    """Return "x is [1, 2]" or "append 3 to y"; a key that looks like a value is "key 2"."""
    name, shown = visible(middle_out(short_key(key), 24)), _brief(value, 24)
    name = name if name[:1].isalpha() else f"key {name}"
    return f"{name} is {shown}" if f in ("r", "read") else f"{visible(str(f), 20)} {shown} to {name}"


def banking_text(op: Operation) -> str:
    """Return a read of all accounts or a transfer as a short phrase; "" for any other operation."""
    if amounts := balances(op):
        overdrawn = f", lowest {amount_text(min(amounts))}" if min(amounts) < 0 and not is_own(op) else ""
        return f"read → total {amount_text(sum(amounts))}{overdrawn}"
    moves = (f"transfer {amount_text(t.amount)} from {t.giver} to {t.taker}" for t in transfers_of(0, op))
    return visible(next(moves, ""), 80)
