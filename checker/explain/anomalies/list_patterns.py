"""Append-only lists, and keys of a map that are appended to: what a read shows, item by item."""

from collections import Counter
from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Any

from capsize.checker.explain.anomalies.case import Before, Case, Match, by_call, ends_before, may_lie_between
from capsize.checker.explain.anomalies.containers import MAX_COMPARED, Container, contradicted
from capsize.checker.explain.anomalies.ledger import PUTS, Entry, Ledger
from capsize.checker.explain.anomalies.phrases import name, quoted, times
from capsize.checker.explain.effects import READS
from capsize.checker.models import AppendOnlyList, Inconsistent, KeyValue, Model
from capsize.checker.models.model import plain, same, typed
from capsize.history.operation import Operation, Value

MAX_ITEMS = 2_000_000
"""Items in all reads together up to which the reads are compared."""
RESETS = frozenset({"put", "write", "delete"})
"""Operations of a map that replace all items by one item, or by none."""


class OnlyGrows(Model[tuple[Value, ...]]):
    """Reads of a list, without its appends: each read begins with everything that was read before."""

    name: str = "only-grows"
    words: frozenset[str] = frozenset({"read"})
    anonymous: bool = True

    def init(self) -> tuple[Value, ...]:
        """Return the empty list."""
        return ()

    def step(self, state: tuple[Value, ...], op: Operation) -> tuple[Value, ...] | Inconsistent:
        """Compare a read with the one before it."""
        assert isinstance(op.result, tuple)
        if same(op.result[: len(state)], state):
            return op.result
        return Inconsistent(f"it does not begin with {plain(state)}")


def find(case: Case, model: Model[Any]) -> Match | None:
    """Return the first pattern that the key shows."""
    ledger = _as_list(case, model)
    if ledger is None:
        return None
    items = Container(case, ledger, AppendOnlyList(), "append")
    resets = [op for op in case.happened if op.f in RESETS]
    match = items.from_nowhere(ledger) or items.listed_too_often() or _missing(items, resets) or _gone(items, resets)
    if match is not None or resets:
        return match
    return _disagreeing(items) or items.out_of_order() or _skipped(items)


def _missing(items: Container, resets: Sequence[Operation]) -> Match | None:
    """Match the first read that lacks an acknowledged append. It is lost if no read after the append showed it."""
    misses = [
        (entry, pair[1])
        for entry in items.unique
        if entry.put.ret is not None
        and (pair := contradicted(entry.puts, items.ledger.missed(entry, entry.put.ret), resets))
    ]
    if not misses:
        return None
    entry, read = min(misses, key=lambda miss: miss[1].call)
    return items.missing(entry, entry.put, read, lost=not any(ends_before(entry.put, op) for op in entry.seen))


def _gone(items: Container, resets: Sequence[Operation]) -> Match | None:
    """Match an item that one read showed and a later one did not, or not as many times."""
    longest = Before((read.op for read in items.ledger.reads), lambda op: len(items.reads[op.identity].entries))
    for read in items.ledger.reads:
        before = longest.of(read.op)
        if before is None:
            continue
        earlier = items.reads[before.identity]
        if earlier.shown <= read.shown and len(earlier.entries) <= len(read.entries):
            continue
        was, now = Counter(earlier.entries), Counter(read.entries)
        entry = min(was - now, key=lambda entry: entry in now)
        if not any(may_lie_between(op, before, read.op) for op in resets):
            value = quoted(entry.value)
            found = f"found {value} {times(now[entry])}" if entry in now else f"did not find {value}"
            seen = f"seen it {times(was[entry])}" if entry in now else "seen it"
            summary = f"{items.case.opening(read.op, found)}, but {name(before)} had already {seen}."
            proof = items.proof([before, read.op], entry, model=OnlyGrows())
            return items.case.match(
                "stale-read",
                summary,
                proof,
                beside=_only_appends(entry),
                wrong=None if resets else read.op,
                either_read=bool(resets),  # then the earlier read may be older than a reset
            )
    return None


def _disagreeing(items: Container) -> Match | None:
    """Match two reads, neither of which is the beginning of the other."""
    for shorter, longer in pairwise(sorted(items.ledger.reads, key=lambda read: len(read.entries))):
        for position, (one, other) in enumerate(zip(shorter.entries, longer.entries, strict=False), 1):
            if one is not other:
                reads = [shorter.op, longer.op]
                return items.diverged(
                    reads,
                    f"lists: at place {position} one has {quoted(one.value)}, the other {quoted(other.value)}",
                    items.proof(reads, one, other, model=OnlyGrows()),
                    "Nothing is ever removed from the list, so one of two reads must be the beginning of the other.",
                    beside=_only_appends(one, other),
                )
    return None


def _only_appends(*entries: Entry) -> list[Operation]:
    """Return the appends of those items that were appended once."""
    return [entry.put for entry in entries if entry.is_unique]


def _skipped(items: Container) -> Match | None:
    """Match a read that shows an item without one whose append had returned before its own was called."""
    if len(items.ledger.reads) * len(items.ledger) > MAX_COMPARED:
        return None
    for read in sorted(items.ledger.reads, key=lambda read: -len(read.entries)):
        last = max((entry for entry in read.entries if entry.is_unique), key=lambda entry: entry.put.call, default=None)
        for entry in items.unique:
            if last is not None and read.lacks(entry) and ends_before(entry.put, last.put):
                return items.overtaken("out-of-order" if entry.seen else "lost-element", read, last, "without", entry)
    return None


# --- the items of a key ---


def _as_list(case: Case, model: Model[Any]) -> Ledger | None:
    """Return the table of the key's items; None if the key is more than a sequence of items."""
    is_map, words = type(model) is KeyValue, {op.f for op in case.happened}
    if "append" not in words or not words <= {"append", *READS, *(RESETS if is_map else ())}:
        return None
    puts = [op for op in case.everything if op.f in PUTS and not (is_map and op.value is None)]
    reads = [op for op in case.happened if op.f in READS and op.outcome == "ok"]
    split = _splitter(model, [op.value for op in puts])
    if split is None:
        return None
    shown: dict[tuple[int, int], tuple[Value, ...]] = {}
    total = 0
    for op in reads:
        items = () if op.result is None else split(op.result)
        if items is None or (total := total + len(items)) > MAX_ITEMS:
            return None
        shown[op.identity] = items
    return Ledger(by_call([*puts, *reads]), lambda op: shown[op.identity])


def _splitter(model: Model[Any], appended: Sequence[Value]) -> Callable[[Value], tuple[Value, ...] | None] | None:
    """Return a function that splits the result of a read into items, or returns None for a result that it cannot split.

    Return None if the key is no sequence.
    """
    if isinstance(model, AppendOnlyList):
        return lambda result: result if isinstance(result, tuple) else None
    if type(model) is not KeyValue or model.initial is not None:
        return None
    if all(isinstance(item, tuple) and len(item) == 1 for item in appended):  # each item is an array of one
        return lambda result: tuple((item,) for item in result) if isinstance(result, tuple) else None
    texts = sorted({item for item in appended if isinstance(item, str)})
    if len(texts) < len({typed(item) for item in appended}) or "" in texts:
        return None
    if any(after.startswith(before) for before, after in pairwise(texts)):
        return None  # one item is the beginning of another: a result could be split in two ways
    lengths = sorted({len(text) for text in texts})
    known = set(texts)

    def split(result: Value) -> tuple[Value, ...] | None:
        if not isinstance(result, str):
            return None
        items: list[Value] = []
        at = 0
        while at < len(result):
            item = next((result[at : at + size] for size in lengths if result[at : at + size] in known), None)
            if item is None:
                return (*items, result[at:])  # no client appended the rest: it counts as one item
            items.append(item)
            at += len(item)
        return tuple(items)

    return split
