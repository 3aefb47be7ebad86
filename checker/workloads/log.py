"""Logs with offsets: a client that continues where it stopped must get every message once, at its own offset."""

from collections.abc import Iterator, Sequence
from typing import Any

from capsize.checker.checker import unreadable
from capsize.checker.models.model import plain
from capsize.checker.workloads.kafka import logs_of, may_have_taken, written_in_parts
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly
from capsize.text.formatting import count


def nothing_is_skipped(history: History) -> Iterator[Anomaly]:
    """A log lost a message, moved it, or reused its offset for another one."""
    if written_in_parts(history):
        taken = may_have_taken(history)
        for log in logs_of(history).values():
            yield from _one_log(log)
            yield from () if taken else _never_shown(log)
        return
    for key in history.keys():  # noqa: SIM118 (it is no dictionary)
        yield from _one_log(list(history.only(key)))


def _never_shown(log: Sequence[Operation]) -> Iterator[Anomaly]:
    """Yield acknowledged messages that no client ever got, although a client got a later message."""
    shown = {offset: op for op in log if op.f == "poll" for offset, _ in _pairs(op)}
    furthest = max(shown, default=-1)
    for op in log:
        offset: Any = op.result
        if op.f == "send" and op.outcome == "ok" and offset is not None and offset < furthest and offset not in shown:
            yield Anomaly(
                "lost-element",
                (
                    f"{plain(op.value)} was acknowledged at offset {offset}, but no client ever got it, "
                    "although one got "
                    f"offset {furthest}.",
                ),
                (op, shown[furthest]),
            )


def _one_log(log: Sequence[Operation]) -> Iterator[Anomaly]:
    """Check one log. `poll` and `read` return pairs of offset and message; `meta.from` is their first offset."""
    sent = {op.value: op for op in log if op.f == "send"}
    polls = [(op, _pairs(op)) for op in log if op.f in ("poll", "read") and op.outcome == "ok"]
    known: dict[Any, tuple[Value, Operation]] = {}
    """By offset, its message and the operation that showed it first."""
    offsets: dict[Value, tuple[Any, Operation]] = {}
    pairs_seen = [
        (_offset(op), op.value, op) for op in log if op.f == "send" and op.outcome == "ok" and op.result is not None
    ]
    pairs_seen += [(offset, message, op) for op, pairs in polls for offset, message in pairs]
    for offset, message, op in pairs_seen:
        other, first = known.setdefault(offset, (message, op))
        if other != message:
            yield Anomaly("reused-offset", (f"Offset {offset} holds both {other!r} and {message!r}.",), (first, op))
        first_offset, first = offsets.setdefault(message, (offset, op))
        if first_offset != offset:
            yield Anomaly(
                "duplicate-element", (f"{message!r} is at offset {first_offset} and at offset {offset}.",), (first, op)
            )
        if message not in sent:
            yield Anomaly("garbage-read", (f"{_where(op)} shows {message!r}, but no client ever sent it.",), (op,))
        elif sent[message].outcome == "fail":
            yield Anomaly(
                "dirty-read", (f"{_where(op)} shows {message!r}, but sending it had failed.",), (sent[message], op)
            )
    in_order = sorted(known)
    for op, pairs in polls:
        shown = [offset for offset, _ in pairs]
        asked: Any = op.meta.get("from")
        start: int = asked or 0
        if any(after <= before for before, after in zip([start - 1, *shown], shown, strict=False)):
            yield Anomaly(
                "out-of-order", (f"{_where(op)} was read from offset {start}, but showed {shown[:20]}.",), (op,)
            )
            continue
        whole = op.f == "read" and op.meta.get("final")
        if whole and in_order:
            until = in_order[-1]
        else:
            until = shown[-1] if shown else start - 1
        lacks = sorted({offset for offset in in_order if start <= offset <= until} - set(shown))
        if lacks:
            message, first = known[lacks[0]]
            yield Anomaly(
                "lost-element",
                (
                    f"{_where(op)} was read from offset {start} to {until}, but "
                    f"{count(len(lacks), 'message was', 'messages were')} missing: the "
                    f"first is {message!r} at {lacks[0]}.",
                    f"{_where(first)} {'acknowledged' if first.f == 'send' else 'showed'} it "
                    f"at {(first.return_ns or 0) / 1e9:.3f} s.",
                ),
                (first, op),
            )
    furthest = in_order[-1] if in_order else -1
    for op in log:
        if op.f == "assign" and op.outcome == "ok" and isinstance(op.result, int) and op.result > furthest + 1:
            yield Anomaly(
                "garbage-read",
                (f"{_where(op)} reports offset {op.result} as committed, but no message has an offset that high.",),
                (op,),
            )


def _where(op: Operation) -> str:
    """Return the subject of a sentence about an answer. Some histories name no nodes."""
    return op.node or "The log"


def _pairs(op: Operation) -> tuple[tuple[Any, Value], ...]:
    pairs: Any = op.result or ()
    if not isinstance(pairs, tuple) or any(
        not isinstance(pair, tuple) or len(pair) != 2 or type(pair[0]) is not int for pair in pairs
    ):
        raise unreadable(op, f"a {op.f} was answered {plain(op.result)[:80]}; expected [offset message] pairs")
    return pairs


def _offset(send: Operation) -> int:
    if type(send.result) is not int:
        raise unreadable(send, f"a send was answered {plain(send.result)[:80]}; expected an offset")
    return send.result
