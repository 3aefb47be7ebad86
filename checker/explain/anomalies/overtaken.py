"""A read of a value that had been replaced: which of the operations is wrong, and the argument for it."""

from collections.abc import Sequence
from dataclasses import dataclass

from capsize.checker.explain.anomalies.case import Case, Match, Proof, ends_before, returned
from capsize.checker.explain.anomalies.phrases import client, server, short
from capsize.checker.explain.anomalies.write_order import Evidence, WriteOrder, order_of
from capsize.checker.explain.effects import READS, observed, written
from capsize.checker.explain.revisions import repeats_in
from capsize.history.operation import Operation
from capsize.history.previous import CHANGES
from capsize.text.formatting import count
from capsize.trace.clocks.origin import log_position


@dataclass(frozen=True, slots=True)
class Overtaken:
    """`read` saw the value of `before` (None: the initial value), but `after` had replaced it; `seen` proves that."""

    read: Operation
    before: Operation | None
    after: Operation
    seen: Operation | None = None
    later: Operation | None = None
    """A later answer with the value of `after`, if that could have been gone by the time of `read`."""
    order: WriteOrder | None = None
    """What proves that `after` came later. Without it, `read` may be right, and `seen` wrong."""

    @property
    def values(self) -> tuple[str, str]:
        """Return the old and the new value as sentences show them."""
        return short(observed(self.read)[0]), short(written(self.after)[0])

    @property
    def replaced(self) -> str:
        """Return what had happened to the old value."""
        return "it had been deleted" if self.after.f == "delete" else f"{self.values[1]} had replaced it"

    @property
    def beside(self) -> tuple[Operation, ...]:
        """Return the two writes, and the operations that prove their order."""
        return tuple(op for op in (self.before, self.after, *(self.order.by if self.order else ())) if op is not None)


def settled(evidence: Evidence, read: Operation, before: Operation, after: Operation, seen: Operation) -> Overtaken:
    """Return the contradiction with the order of its writes. If `before` came last, `seen` is the wrong read."""
    case, order = evidence.case, order_of(evidence, before, after)
    strange = _is_outvoted(case, seen) and not _is_outvoted(case, read)
    if (order is None and (strange or _lags(seen, before))) or (order is not None and order.second is before):
        return Overtaken(seen, after, before, later=read, order=order)
    return Overtaken(read, before, after, seen, order=order)


def argument_of(case: Case, overtaken: Overtaken, proof: Proof) -> Match:
    """Return the first explanation that the evidence supports; a stale read needs no more evidence."""
    return (
        _applied_twice(case, overtaken, proof)
        or _only_there(case, overtaken, proof)
        or _lost_write(case, overtaken, proof)
        or _stale_read(case, overtaken, proof)
    )


# --- the four explanations ---


def _applied_twice(case: Case, overtaken: Overtaken, proof: Proof) -> Match | None:
    """Argue that the write of the old value took effect again, after the newer one.

    The revisions prove it: the value that `read` saw is newer than `after`, but its only write is older.
    """
    after, second = overtaken.after, overtaken.after.meta.get("revision")
    repeat = next((each for each in repeats_in(case.register) if each.read.identity == overtaken.read.identity), None)
    if repeat is None or not (isinstance(second, int) and repeat.first < second < repeat.again):
        return None
    before, _, first, again = repeat
    old, new = overtaken.values
    summary = f"{case.opening(before)}, and it took effect twice: {old} came back after {new} had replaced it."
    revisions = (
        f"{old} was written only once, at revision {first}, and replaced at revision {second}. But the read found it "
        f"at revision {again}."
    )
    return case.match("request-applied-twice", summary, proof, revisions, beside=(before, after))


def _only_there(case: Case, overtaken: Overtaken, proof: Proof) -> Match | None:
    """Argue that only nodes with wrong data had the newer value: then `read` was right."""
    read, after, saw_new = overtaken.read, overtaken.after, _saw(case, overtaken.after)
    if _is_outvoted(case, read) or not all(_is_outvoted(case, op) for op in (after, *saw_new)):
        return None
    only = f"only {server(after)} had {overtaken.values[1]}: its data differs from that of most replicas"
    because = [f"{case.opening(after)}, but {only}.", *case.steps(after, *saw_new[:1], read)]
    return Match("diverged-reads", because, *proof, (after,), after)


def _lost_write(case: Case, overtaken: Overtaken, proof: Proof) -> Match | None:
    """Argue that the acknowledged write is gone: from some moment on, clients found only the old value."""
    read, after, order, saw_new = overtaken.read, overtaken.after, overtaken.order, _saw(case, overtaken.after)
    if overtaken.seen and overtaken.before and not (order and order.evident):
        return None  # the reads are in question, not the write
    last = max((op for op in (after, *saw_new) if ends_before(op, read)), key=returned, default=after)
    since = last.ret or last.call  # until then the new value was there
    saw_old = [op for op in case.register[observed(read)[0]].seen if op.call > since]
    if (
        after.outcome != "ok"
        or any(returned(op) > since for op in saw_new)
        or not (_is_lost(case, after, saw_old, since) or (saw_old and case.is_gone(after, read)))
    ):
        return None
    saw, state = ("found it deleted", "still there") if after.f == "delete" else ("saw it", "missing")
    never = f"{saw}{case.at(last.return_ns, ' after ') or ' after that'}" if saw_new else f"ever {saw}"
    first = min(saw_old, key=returned)
    where = f" It was {state} on {server(first)}{case.at(first.return_ns)}." if server(first) else ""
    because = [f"{case.opening(after)}, but no client {never}.{where}", *_course(case, overtaken, overtaken.replaced)]
    if not saw_new:
        later = count(sum(op.call > since for entry in case.register for op in entry.seen), "later answer")
        because.append(f"No client ever saw {overtaken.values[1]}: {later} showed something else.")
    because += [*_behind(read, after), *case.fate(after, None)]
    return Match("lost-write", because, *proof, overtaken.beside, after)


def _stale_read(case: Case, overtaken: Overtaken, proof: Proof) -> Match:
    """Argue that `read` is stale; or that it or `seen` is, if nothing shows which write came later."""
    read, after, seen, (old, new) = overtaken.read, overtaken.after, overtaken.seen, overtaken.values
    newer_term = _newer_term(read, seen) if seen and overtaken.order is None else []
    replaced = overtaken.replaced
    wrong: Operation | None = read
    if seen and overtaken.before and not (overtaken.order or newer_term or _lags(read, after)):
        replaced, wrong = f"{client(seen)} had already read {new} in its place", None
    verb = f"called {read.f} and found" if read.f in CHANGES else "read"
    because = [
        f"{case.opening(read, f'{verb} {old}')}, but {replaced}.",
        *_course(case, overtaken, replaced),
        *newer_term,
    ]
    if nodes := sorted({op.node for op in _saw(case, after) if op.node}):
        because.append(f"{new} was seen on {', '.join(nodes)}.")
    because += [*_behind(read, after), *case.fate(after, read.return_ns)]
    return Match("stale-read", because, *proof, overtaken.beside, wrong, either_read=wrong is None)


def _course(case: Case, overtaken: Overtaken, replaced: str) -> list[str]:
    """Return the sentences about the newer write and the read, and why that write came after the other one."""
    before, after, order, (old, new) = overtaken.before, overtaken.after, overtaken.order, overtaken.values
    sentences = case.steps(after)
    if overtaken.seen is not None:
        effect = "the deletion" if after.f == "delete" else new
        sentences.append(f"{case.describe(overtaken.seen)}, so {effect} had taken effect.")
    origin = "the initial value" if before is None else f"the value of {case.number(before)}"
    sentences.append(f"Then {case.describe(overtaken.read)}: {old} is {origin}, but {replaced}.")
    if overtaken.later is not None:
        sentences.append(f"{new} was still there later: {case.describe(overtaken.later)}.")
    if before is not None and ends_before(before, after):
        sentences.append(case.before(before, after))
    elif order is not None:
        sentences.append(order.why)
        if order.evident and overtaken.seen is None and overtaken.later is None:  # the proof does not rely on the log
            readers = [item.shown for item in case.proof if item.shown in _saw(case, after)]
            sentences += [f"{old} was not written last either: {case.describe(op)}." for op in readers[:1]]
    return sentences


# --- the evidence ---


def _saw(case: Case, write: Operation) -> list[Operation]:
    """Return the operations that found the value of `write`."""
    return case.register[written(write)[0]].seen


def _lags(read: Operation, write: Operation) -> bool:
    """Return whether `read` was answered from a log that did not yet reach `write`."""
    index, position = read.meta.get("log_index"), log_position(write)
    return read.f in READS and isinstance(index, int) and position is not None and index < position[0]


def _is_outvoted(case: Case, op: Operation) -> bool:
    """Return whether `op` was answered by a node whose data differed in the end from that of most replicas."""
    return server(op) in case.context.outvoted


def _newer_term(read: Operation, earlier: Operation) -> list[str]:
    """Return the sentence that another node had answered in a newer term before `read` was called, if it had."""
    term, newer = read.meta.get("term"), earlier.meta.get("term")
    if not isinstance(term, int) or not isinstance(newer, int) or term >= newer or not ends_before(earlier, read):
        return []
    already = f"{server(earlier)} had already answered in term {newer}"
    return [f"{server(read)} answered {read.f} in term {term}, although {already}."]


def _is_lost(case: Case, after: Operation, saw_old: Sequence[Operation], since: int) -> bool:
    """Return whether the later answers with the old value cannot come from nodes that were merely behind.

    One answer from a log index at or beyond that of the write proves it. Without indices, answers prove it if they come
    from most nodes, or from the only node that served clients.
    """
    position = log_position(after)
    indices = [op.meta.get("log_index") for op in saw_old]
    if position is not None and any(isinstance(index, int) for index in indices):
        return any(isinstance(index, int) and index >= position[0] for index in indices)
    nodes = {op.node for op in case.everything if op.node}
    old = {op.node for op in saw_old if op.node}
    return len(nodes) > 1 and (len(old) * 2 > len(nodes) or _only_one_led(case, nodes, since) in old)


def _only_one_led(case: Case, nodes: set[str], since: int) -> str:
    """Return the single node that answered from `since` until it accepted a change, if only leaders answer; else "".

    A node that was merely behind would not have accepted it.
    """
    refusing = {op.node for op in case.everything if op.meta.get("refused")}
    if len(nodes - refusing) > 1:
        return ""
    answers = sorted((op for op in case.happened if op.outcome == "ok" and op.call > since), key=returned)
    changed = next((number for number, op in enumerate(answers, 1) if written(op)), len(answers))
    answering = {op.node for op in answers[:changed]}
    return (answering.pop() or "") if len(answering) == 1 else ""


def _behind(read: Operation, after: Operation) -> list[str]:
    """Return what the terms and log indices of the two answers say."""
    term, written_term = read.meta.get("term"), after.meta.get("term")
    reader, writer = read.meta.get("served_by"), after.meta.get("served_by")
    sentences: list[str] = []
    if reader and writer and isinstance(term, int) and isinstance(written_term, int) and term != written_term:
        sentences.append(
            f"{writer} acknowledged the write in term {written_term}; {reader} answered later in term {term}."
        )
    if reader and _lags(read, after):
        index, written_at = read.meta["log_index"], after.meta["log_index"]
        sentences.append(f"{reader} answered from log index {index}, but the write was at {written_at}.")
    return sentences
