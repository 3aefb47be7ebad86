"""Parts of sentences: what an operation did ("wrote 18 to key 3"), values, lists of values and numbers of things."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from capsize.checker.explain.effects import READS, deleted_nothing
from capsize.checker.models.locks import token_of
from capsize.checker.models.model import plain, typed
from capsize.history.operation import Operation, Value
from capsize.history.previous import previous_in
from capsize.text.joining import joined

VERBS: Mapping[str, tuple[str, str, str]] = {
    "read": ("read", "read", "from"), "get": ("read", "read", "from"), "dequeue": ("dequeue", "dequeued", "from"),
    "write": ("write", "wrote", "to"), "put": ("write", "wrote", "to"), "append": ("append", "appended", "to"),
    "add": ("add", "added", "to"), "remove": ("remove", "removed", "from"), "enqueue": ("enqueue", "enqueued", "to"),
    "acquire": ("acquire", "acquired", "on"), "release": ("release", "released", "on"),
}  # fmt: skip
"""Infinitive, past tense, and the preposition before a key."""
LONGEST = 80
"""Characters of a value in a sentence; the middle of a longer one is left out."""
MAX_LISTED = 12
"""Elements listed in one sentence."""


def action(op: Operation, key: Value = None) -> str:
    """Return what `op` did: "wrote 18 to key 3"; or, if it did not succeed, "tried to write 18 to key 3"."""
    succeeded, where = op.outcome == "ok", "" if key is None else f"key {plain(key)}"
    if op.f == "cas" and isinstance(op.value, tuple) and len(op.value) == 2:
        old, new = map(short, op.value)
        change = f"{where or 'the value'} from {old} to {new} by compare-and-set"
        if succeeded and op.result is not False:
            return f"changed {change}"
        return f"tried to change {change}{f', but it was not {old}' if succeeded else ''}"
    if previous := previous_in(op):
        found = short(previous.value) if previous.is_exact else "a value"
        if deleted_nothing(op):
            return f"tried to delete {where or 'the key'} and found nothing"
        return f"{action(replace(op, result=None), key)} and found {found} there"
    if op.f == "delete":
        return f"{'deleted' if succeeded else 'tried to delete'} {where or 'the key'}"
    if op.f == "dequeue" and succeeded and op.result is None:
        return "found the queue empty"
    answers = op.f in (*READS, "dequeue", "acquire", "write", "put")  # what the others answer is worth a word
    if op.f not in VERBS or (succeeded and op.result is not None and not answers):
        call = " ".join([op.f, *([] if op.value is None else [short(op.value)]), *([f"on {where}"] if where else [])])
        return f"called {call}" + (f" and got {short(op.result)}" if succeeded and op.result is not None else "")
    infinitive, past, preposition = VERBS[op.f]
    words = [past if succeeded else f"tried to {infinitive}", _object(op), f"{preposition} {where}" if where else ""]
    return " ".join(word for word in words if word)


def _object(op: Operation) -> str:
    if op.f in ("acquire", "release"):
        token = token_of(op.result) if op.f == "acquire" else None
        return "the lock" if token is None else f"the lock with token {token}"
    if op.f in (*READS, "dequeue"):
        return short(op.result) if op.outcome == "ok" else ""
    return short(op.value)


def name(op: Operation) -> str:
    """Return the client: "p5"."""
    return f"p{op.process}"


def client(op: Operation) -> str:
    """Return the client and its node: "p5 on n2"."""
    return f"{name(op)} on {op.node}" if op.node else name(op)


def clients(operations: Sequence[Operation]) -> str:
    """Return the subject of a sentence about several clients: "Clients p5 on n2 and p6 on n3"."""
    return f"Clients {joined(list(map(client, operations)))}"


def quoted(value: Value) -> str:
    """Return a value for a sentence; text gets quotes, so that it is not read as a word of the sentence.

    >>> quoted("a"), quoted(7), quoted(None)
    ('"a"', '7', 'nil')
    """
    return f'"{value}"' if isinstance(value, str) else plain(value)


def short(value: Value) -> str:
    """Return a value as a sentence shows it; the middle of a long one is left out.

    >>> short(tuple(range(100)))
    '[0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 … 87 88 89 90 91 92 93 94 95 96 97 98 99]'
    """
    text = plain(value)
    if len(text) <= LONGEST + 10:
        return quoted(value)
    first, last = text[: LONGEST // 2 + 1], text[-(LONGEST // 2) :]
    if isinstance(value, tuple):
        return f"{first.rpartition(' ')[0]} … {last.partition(' ')[2]}"
    return f"{first}…{last}"


def bare(key: Value) -> str:
    """Return a key as `short` does, but without quotes."""
    text = plain(key)
    return text if len(text) <= LONGEST + 10 else short(key)


def first_difference(one: Sequence[Value], other: Sequence[Value]) -> int:
    """Return the first place at which two lists differ, or at which one of them ends.

    >>> first_difference((1, 2, 3), (1, 3, 2)), first_difference((1,), (1, 2))
    (1, 1)
    """
    pairs = enumerate(zip(one, other, strict=False))
    return next((at for at, (a, b) in pairs if typed(a) != typed(b)), min(len(one), len(other)))


def where_it_differs(value: Value, other: Value) -> str:
    """Return a long list around its first difference from `other`; anything else as `short` does.

    >>> where_it_differs(tuple(range(100)), (*range(50), 7))
    '[… 46 47 48 49 50 51 52 53 54 …]'
    """
    if not isinstance(value, tuple) or not isinstance(other, tuple) or len(plain(value)) <= LONGEST:
        return short(value)
    start = max((at := first_difference(value, other)) - 4, 0)
    return f"[{'… ' * bool(start)}{' '.join(map(short, value[start : at + 5]))}{' …' * (len(value) > at + 5)}]"


def listed(values: Sequence[Value]) -> str:
    """Return "7, 8 and 9"; of many the first few."""
    texts = list(map(quoted, values))
    return joined(texts) if len(texts) <= MAX_LISTED else f"{', '.join(texts[:MAX_LISTED])} …"


def sentence(text: str) -> str:
    """Return `text` with a full stop, unless it ends like a sentence already.

    >>> sentence("n1 crashed: was the log lost?"), sentence("n1 crashed")
    ('n1 crashed: was the log lost?', 'n1 crashed.')
    """
    return text if text.endswith((".", "?", "!", "…")) else f"{text}."


def times(number: int) -> str:
    """Return "never", "once", "twice", "3 times"."""
    return {0: "never", 1: "once", 2: "twice"}.get(number, f"{number} times")


def server(op: Operation) -> str:
    """Return the node that answered `op`; "" if that is not known."""
    return str(op.meta.get("served_by") or op.node or "")
