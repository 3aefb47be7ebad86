"""Converts Kafka operations, as Jepsen's tests record them, into sends and polls of single logs.

An operation holds a list of parts: `[:send key message]`, answered `[:send key [offset message]]`, and `[:poll]`,
answered `[:poll {key [[offset message] …]}]`; `f` is `send`, `poll`, or `txn` for both. With `assign` a client chooses
its logs, with `subscribe` the system does; `crash` ends a client.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

from capsize.checker.checker import unreadable
from capsize.checker.models.model import plain, same
from capsize.errors import HistoryError
from capsize.history.operation import Operation, Value

HOLD_PARTS = ("send", "poll", "txn")
PARTS = (("send",), ("poll",))


def written_in_parts(operations: Iterable[Operation]) -> bool:
    """Return whether the operations have the form that Jepsen records."""
    return are_parts(next((op.value for op in operations if op.f in HOLD_PARTS and op.value), None))


def are_parts(value: Any) -> bool:
    """Return whether a value is a list of sends and polls."""
    parts: tuple[Any, ...] = value if isinstance(value, tuple) else ()
    return bool(parts) and all(isinstance(part, tuple) and part[:1] in PARTS for part in parts)


def may_have_taken(operations: Iterable[Operation]) -> bool:
    """Return whether a poll without an answer may have taken messages.

    That is possible if the system shares logs among clients (`subscribe`).
    """
    operations = list(operations)
    unanswered: list[Any] = [op.value for op in operations if op.f in HOLD_PARTS and op.outcome != "ok"]
    return any(op.f == "subscribe" for op in operations) and any(("poll",) in (parts or ()) for parts in unanswered)


def shows_a_message(answer: Any) -> bool:
    """Return whether the answer of a poll has a message.

    >>> shows_a_message((("poll", ((11, ((5, "a"),)),)),)), shows_a_message((("poll", ()),))
    (True, False)
    """
    polls = [part[1] for part in answer if part[0] == "poll" and len(part) == 2]
    return any(messages for shown in polls for _, messages in shown or ())


def logs_of(operations: Iterable[Operation]) -> dict[Value, list[Operation]]:
    """Return the sends and polls of each log as single operations.

    `meta["from"]` of a poll is the offset from which it had to show everything. For a client that chose its logs
    itself, that is the offset after its last message; otherwise it is the first offset of the answer.

    Raises HistoryError for a part that is neither a send nor a poll.
    """
    logs: dict[Value, list[Operation]] = defaultdict(list)
    following: dict[int, dict[Value, int]] = {}
    """For each client that chose its logs: by log, the offset after the last one that it got."""
    for op in operations:
        if op.f == "assign" and op.outcome == "ok":
            following[op.process] = {}
        elif op.f not in HOLD_PARTS or op.outcome != "ok":
            following.pop(op.process, None)  # the system chooses where it continues, or that is unknown
        if op.f not in HOLD_PARTS:
            continue
        positions = following.get(op.process)
        for part in _parts(op):
            if part[0] == "send":
                logs[part[1]].append(_sent(op, part))
            elif len(part) == 2:
                for key, shown in _messages(op, part[1]):
                    start = shown[0][0] if positions is None else positions.get(key, shown[0][0])
                    meta = {**op.meta, "from": start}
                    logs[key].append(replace(op, f="poll", key=key, value=None, result=shown, meta=meta))
                    if positions is not None:
                        positions[key] = max(start, shown[-1][0] + 1)
    return logs


def _parts(op: Operation) -> Iterator[Any]:
    """Yield the parts of an operation, answered if possible; a send is followed by the message of its request."""
    asked: Any = op.value
    answered: Any = asked if op.outcome != "ok" or op.result is None else op.result
    if not (isinstance(asked, tuple) and isinstance(answered, tuple) and len(asked) == len(answered)):
        raise _unreadable(op, answered)
    for request, part in zip(asked, answered, strict=True):
        if not (isinstance(part, tuple) and isinstance(request, tuple) and part[:1] == request[:1]):
            raise _unreadable(op, part)
        if part[:1] == ("send",) and len(part) == len(request) == 3:
            yield (*part, request[2])
        elif part[:1] == ("poll",) and len(part) <= 2:
            yield part
        else:
            raise _unreadable(op, part)


def _sent(op: Operation, part: tuple[Any, Value, Any, Value]) -> Operation:
    """Return a send with its offset as the result, None if the answer has none."""
    _, key, answer, message = part
    offset = None
    if not same(answer, message):
        if not (isinstance(answer, tuple) and len(answer) == 2 and same(answer[1], message)):
            raise _unreadable(op, part[:3])
        offset = answer[0]
    return replace(op, f="send", key=key, value=message, result=offset if op.outcome == "ok" else None)


def _messages(op: Operation, shown: Any) -> Iterator[tuple[Value, tuple[tuple[int, Value], ...]]]:
    """Yield each log of a poll's answer that has messages: (key, (offset, message) pairs)."""
    for entry in shown or ():
        if not (isinstance(entry, tuple) and len(entry) == 2 and isinstance(entry[1], tuple | None)):
            raise _unreadable(op, shown)
        key, messages = entry
        for message in messages or ():
            if not (isinstance(message, tuple) and len(message) == 2 and type(message[0]) is int):
                raise _unreadable(op, shown)
        if messages:
            yield key, messages


def _unreadable(op: Operation, part: Any) -> HistoryError:
    return unreadable(
        op,
        f"{plain(part)[:80]} in a {op.f}; expected [:send key message] answered by [:send key [offset message]], or "
        "[:poll] answered by [:poll {key [[offset message] …]}]",
    )
