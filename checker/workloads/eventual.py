"""Eventually consistent objects: in the end, every node must have everything that was acknowledged.

"In the end" means the last final read of each node, after all faults were healed and changes had time to spread.
"""

from collections import Counter
from collections.abc import Collection, Hashable, Iterator

from capsize.checker.checker import unreadable
from capsize.checker.explain.anomalies.phrases import client
from capsize.checker.linearizability.objects.sums import Sums
from capsize.checker.models.model import kind_of, plain, typed
from capsize.history.columns import History
from capsize.history.operation import Operation, Value
from capsize.history.verdict import Anomaly
from capsize.text.formatting import seconds

MAX_BITS = 1 << 28
"""The distance of possible sums up to which each is known: 32 MB."""
NOT_MARKED = "not marked"
"""The value of `meta.final` if the recording did not mark the final reads.

Then it is unknown whether changes had time to spread: one without an answer may take effect between two final reads.
"""


def last_reads(history: History) -> dict[str, Operation]:
    """Return the last final read of each node, or of each process if the recording names no nodes."""
    return {_replica(op): op for op in history if op.f == "read" and op.outcome == "ok" and op.meta.get("final")}


def everything_arrives(history: History) -> Iterator[Anomaly]:
    """An acknowledged element was not on every node in the end."""
    asked: dict[Hashable, Operation] = {}
    known: dict[Hashable, Operation] = {}
    """By element, the operation that proves it: an acknowledged add, or a read that showed it."""
    for op in history:
        if op.f != "read":
            element = typed(op.value)
            if op.outcome != "fail" or element not in asked:
                asked[element] = op
            if op.outcome == "ok":
                known[element] = op
    for op in history:
        if op.f != "read" or op.outcome != "ok":
            continue
        where, elements = _replica(op), _elements(op)
        texts = {typed(element): plain(element) for element in elements}
        for element, times in Counter(map(typed, elements)).items():
            first = known.setdefault(element, op)
            if first.f == "read" and (op.ret or 0) < (first.ret or 0):
                known[element] = op
            if element not in asked:
                steps = [f"{where} shows {texts[element]}, but no client ever sent it."]
                twins = (each for each in asked.values() if plain(each.value) == texts[element])
                if twin := next(twins, None):
                    shown = next(each for each in elements if typed(each) == element)
                    steps.append(f"{texts[element]} was sent as {kind_of(twin.value)}, shown as {kind_of(shown)}.")
                yield Anomaly("garbage-read", tuple(steps), (op,))
            elif asked[element].outcome == "fail":
                because = f"{where} shows {texts[element]}, but adding it had failed."
                yield Anomaly("dirty-read", (because,), (asked[element], op))
            if times > 1:
                yield Anomaly("duplicate-element", (f"{where} shows {texts[element]} {times} times.",), (op,))
    for node, read in last_reads(history).items():
        missing = known.keys() - set(map(typed, _elements(read)))
        if read.meta["final"] == NOT_MARKED:
            missing = {element for element in missing if known[element].f != "read" or _in_order(known[element], read)}
        if not missing:
            continue
        first = min((known[element] for element in missing), key=lambda op: op.call_ns)
        shown = (first.value,) if first.f != "read" else _elements(first)
        lost = next(element for element in shown if typed(element) in missing)
        verb = "read" if first.f == "read" else "added"
        yield Anomaly(
            "lost-element",
            (
                f"{node} lacks {len(missing):,} of {len(known):,} elements in the end, the first of "
                f"them {plain(lost)}.",
                f"Client {client(first)} {verb} it at {seconds(first.return_ns or 0)}.",
            ),
            (first, read),
        )


def everything_is_counted(history: History) -> Iterator[Anomaly]:
    """A counter did not show the sum of all acknowledged changes on every node in the end."""
    sure, unsure = 0, Counter[int]()
    for op in history:
        if op.f != "add" or op.outcome == "fail":
            continue
        delta = _whole(op.value)
        if delta is None:
            raise unreadable(op, f"add has {plain(op.value)[:80]}; expected a whole number")
        if op.outcome == "ok":
            sure += delta
        else:
            unsure[delta] += 1
    possible = Sums(MAX_BITS)
    for delta, times in unsure.items():
        possible.add(delta, times)
    reads = last_reads(history)
    for node, read in reads.items():
        value = _whole(read.result)
        if value is None:
            yield Anomaly(
                "garbage-read", (f"{node} shows {plain(read.result)}, which is not a whole number.",), (read,)
            )
        elif value - sure not in possible:
            name = "lost-increment" if value < sure else "double-increment"
            changes = "1 change" if unsure.total() == 1 else f"{unsure.total():,} changes"
            unknown = f", not counting {changes} without an answer" if unsure else ""
            yield Anomaly(name, (f"{node} shows {value:,} in the end, but the sum is {sure:,}{unknown}.",), (read,))
    if len({read.result for read in reads.values()}) > 1 and _diverged(reads.values(), possible):
        shown = ", ".join(f"{node} {read.result}" for node, read in reads.items())
        yield Anomaly("diverged-reads", (f"The nodes differ in the end: {shown}.",), tuple(reads.values()))


def _diverged(reads: Collection[Operation], possible: Sums) -> bool:
    """Return whether different final reads prove that nodes differ.

    They do if the recording marked them. Otherwise changes without an answer may have come between two of them, if they
    can add up to the difference.
    """
    if any(read.meta["final"] != NOT_MARKED for read in reads):
        return True
    changes = [
        (_whole(after.result) or 0) - (_whole(before.result) or 0)
        for before in reads
        for after in reads
        if _in_order(before, after)
    ]
    return any(change not in possible for change in changes)


def _in_order(before: Operation, after: Operation) -> bool:
    return before.ret is not None and before.ret < after.call


def _replica(op: Operation) -> str:
    return f"process {op.process}" if op.node is None else op.node


def _elements(read: Operation) -> tuple[Value, ...]:
    """Return the elements that a read showed, () for nil. Raises HistoryError for a result that is not a list."""
    if read.result is not None and not isinstance(read.result, tuple):
        raise unreadable(read, f"read has {plain(read.result)[:80]}; expected a list of elements")
    return read.result or ()


def _whole(value: Value) -> int | None:
    """Return a whole number, also one written as 5.0; None for anything else."""
    if not isinstance(value, int | float) or isinstance(value, bool) or value != value // 1:
        return None
    return int(value)
