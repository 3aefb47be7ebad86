"""Values that were read although no client had written them: never, not successfully, or not yet."""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence

from capsize.checker.explain.anomalies.case import Case, Match, Proof, ends_before, returned
from capsize.checker.explain.anomalies.ledger import Entry
from capsize.checker.explain.anomalies.phrases import client, server, short
from capsize.checker.models.model import kind_of, plain, same
from capsize.history.operation import Operation, Value
from capsize.history.previous import CHANGES

NO_ANSWER = re.compile(
    r"time.?out|timed out|deadline|connection (reset|closed|lost|aborted)|broken pipe|\bEOF\b|not answer", re.I
)
"""Errors after which the outcome is unknown."""
FOUND = {"dequeue": "dequeued"} | dict.fromkeys(("cas", *CHANGES), "found")


def from_nowhere(
    case: Case, entries: Iterable[Entry], verb: str, prove: Callable[[Sequence[Operation], Entry], Proof]
) -> Match | None:
    """Match the first answer with one of `entries` that no client can have written by then.

    `verb` is what the writers do. `prove` returns the proof that some operations give about one entry.
    """
    first_seen = ((entry, min(entry.seen, key=returned)) for entry in entries if entry.seen)
    early = [(entry, op) for entry, op in first_seen if all(put is op or ends_before(op, put) for put in entry.puts)]
    if not early:
        return None
    entry, read = min(early, key=lambda pair: returned(pair[1]))
    shown, writers = short(entry.value), [op for op in entry.puts if op is not read][:1]
    opening = case.opening(read, f"{FOUND.get(read.f, 'read')} {shown}")
    proof = prove([read, *writers], entry)
    if writers:
        summary = f"{opening}, but no client had tried to {verb} it yet."
        remark = f"{case.number(writers[0])} was the first attempt to {verb} {shown}."
        return case.match("future-read", summary, proof, remark, wrong=read)
    if not entry.refused:
        summary = f"{opening}, but no client ever tried to {verb} it."
        return case.match("garbage-read", summary, proof, *_looks_alike(case, entry.value), wrong=read)
    attempt, only = entry.refused[0], len(entry.refused) == 1
    answer = "fail" if attempt.outcome == "fail" else "false"
    error = f" ({attempt.error})" if attempt.error else ""
    warning = list(recorded_as_certain(attempt))
    answering = server(attempt)
    because = [
        f"{answering} answered fail to the only attempt to {verb} {shown}{error}, but {client(read)} found {shown}"
        f"{case.when(read)}."
        if warning and answering and only
        else f"{opening}, but {'the only attempt' if only else 'every attempt'} to {verb} it had failed{error}.",
        *case.steps(read),
        f"{case.describe(attempt)}; it was answered {answer}{error}, so it must never take effect.",
        *warning,
    ]
    return Match("dirty-read", because, *proof, tuple(entry.refused[:3]), read)


def recorded_as_certain(refused: Operation) -> Iterator[str]:
    """Yield a warning if the error of a failed write means "no answer": then the recorder is wrong, not the system."""
    if refused.outcome == "fail" and refused.error and NO_ANSWER.search(refused.error):
        yield "That error sounds like a missing answer: an operation with an unknown outcome is recorded as info."


def _looks_alike(case: Case, value: Value) -> Iterator[str]:
    """Yield a hint if the value that was read differs from a written one only in its type."""
    for op in case.everything:
        for asked in op.value if op.f == "cas" and isinstance(op.value, tuple) else (op.value,):
            if plain(asked) == plain(value) and not same(asked, value):
                yield f"{plain(value)} was written as {kind_of(asked)}, and read as {kind_of(value)}."
                return
