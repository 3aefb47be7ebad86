"""What the nodes applied, if their data is wrong: the entries for a key, repeated requests, equal inputs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from capsize.history.json_object import JsonObject
from capsize.history.operation import Operation
from capsize.history.verdict import Anomaly
from capsize.report.page.circumstances import Labelled, command_of
from capsize.report.page.diagram.recording import Traces
from capsize.report.page.traces import MOST_LINES
from capsize.report.plain import count, visible, word_text

OF_DATA = frozenset({"state-machines-differ", "applied-out-of-order", "request-applied-twice"})
RELOADS = {"recover": "a restart", "boot": "a restart", "snapshot_installed": "a snapshot from the leader"}
MOST_ENTRIES = 3
Request = tuple[str, str]
"""A client's session, and the number of a request in it."""


class Applied(NamedTuple):
    """An entry that a node applied, with the hashes of its data; a hash is "" if the trace lacks it."""

    at_ns: int
    boot: int
    index: int
    entry: JsonObject
    before: str
    after: str
    reloads: tuple[str, ...]
    """All events that have replaced the node's data so far."""

    @property
    def request(self) -> Request | None:
        return _request(self.entry)

    @property
    def changed(self) -> bool | None:
        return self.before != self.after if self.before and self.after else None


def what_was_applied(cause: Anomaly, effect: Anomaly | None, traces: Traces) -> Iterator[Labelled]:
    """Yield what tells the possible reasons for wrong data apart; nothing if the traces are too long to read."""
    if cause.name not in OF_DATA or not cause.events:
        return
    applications, breach = _Applications(traces), JsonObject(cause.events[-1])
    if cause.name == "request-applied-twice":
        yield "Repeated requests", _repeats(breach.text("node"), applications.of(breach.text("node")))
    elif cause.name == "state-machines-differ":
        yield "Not deterministic", _equal_inputs([JsonObject(event) for event in cause.events], applications)
    if effect is not None and effect.operations:
        yield "The entries for this key", _of_the_key(effect.operations, applications)


def _request(named: JsonObject) -> Request | None:
    return (named.text("cid"), word_text(named.get("seq"), 20)) if named.get("cid") else None


class _Applications:
    """Reads the applied entries of a run, and the keys of their requests."""

    def __init__(self, traces: Traces) -> None:
        self.traces = traces
        self._events = traces.between(0, traces.history.last_ns, ["apply", "client_submit", *RELOADS])

    def of(self, node: str) -> list[Applied]:
        """Return all that a node applied, in its order; nothing if its trace was not read to the end."""
        events = [event for event in self._events if event.node == node]
        applied: list[Applied] = []
        digest, reloads = "", tuple[str, ...]()
        for event in events if len(events) < MOST_LINES else ():
            if event.word in RELOADS:
                digest, reloads = event.digest, (*reloads, RELOADS[event.word])
            elif event.word == "apply":
                hashes = [*[""] * len(event.entries), *(event.extra.texts("hashes") or [event.digest])]
                for entry, after in zip(event.entries, hashes[-len(event.entries) :], strict=False):
                    index = entry.whole("i") or 0
                    applied.append(Applied(event.at_ns, event.place[0], index, entry, digest, after, reloads))
                    digest = after
        return applied

    @cached_property
    def keys(self) -> dict[Request | None, object]:
        submits = (event.extra for event in self._events if event.word == "client_submit")
        return {_request(asked): asked.get("key") for asked in submits if asked.get("cid")}


def _repeats(node: str, applied: Sequence[Applied]) -> str:
    """Return what the repeats that changed the data have in common, and the others lack."""
    last: dict[Request, Applied] = {}
    by_index = {entry.index: entry for entry in applied}
    gaps: dict[bool | None, list[tuple[int, tuple[str, ...]]]] = {True: [], False: [], None: []}
    for entry in sorted({entry.index: entry for entry in reversed(applied)}.values(), key=lambda entry: entry.index):
        if (request := entry.request) is None:
            continue
        if earlier := last.get(request):
            between = (by_index[index].request for index in range(earlier.index, entry.index) if index in by_index)
            others = {other[0] for other in between if other} - {request[0]}
            gaps[entry.changed].append((len(others), entry.reloads[len(earlier.reloads) :]))
        last[request] = entry
    harmful, harmless = gaps[True], gaps[False]
    if not harmful:
        return ""
    total = sum(map(len, gaps.values()))
    text = f"{visible(node, 40)} applied {count(total, 'entry', 'entries')} with a request that was in the log before"
    text += f"; {len(harmful):,} changed its data."
    fewest = min(others for others, _ in harmful)
    if all(reloads for _, reloads in harmful):
        reasons = " or ".join(sorted({reason for _, reloads in harmful for reason in reloads}))
        return f"{text} For each of these, {reasons} came between the two entries."
    if closer := sum(others < fewest for others, _ in harmless):
        return (
            f"{text} For each of these, requests of {count(fewest, 'other client')} or more came between the two "
            f"entries; the {closer:,} with fewer clients between them changed nothing."
        )
    return f"{text} Neither a restart nor a snapshot was needed{', nor a request of another client' * (not fewest)}."


def _equal_inputs(events: Sequence[JsonObject], applications: _Applications) -> str:
    """Return that one entry changed equal data in different ways, if it did."""
    sides = [
        applied for event in events for applied in applications.of(event.text("node"))
        if event.get("ev") == "apply" and applied.boot == event.whole("inc") and applied.after == event.text("h")
        and [applied.entry] == event.children("e")[-1:]
    ]  # fmt: skip
    if len(sides) != 2 or not all(side.changed for side in sides):
        return ""
    if (sides[0].before, sides[0].entry) != (sides[1].before, sides[1].entry):
        return ""
    return f"Both times, the data was the same before entry {sides[0].index}. The entry changed it in two ways."


def _of_the_key(operations: Sequence[Operation], applications: _Applications) -> str:
    """Return the entries for the key that a node applied from the last change on, until it gave the wrong answer."""
    placed = [(index, op) for op in operations if isinstance(index := op.meta.get("log_index"), int)]
    if len(placed) < 2 or len({op.key for _, op in placed}) != 1:
        return ""
    last, wrong = max(placed, key=lambda item: (item[0], item[1].call_ns))
    changes = [index for index, op in placed if op is not wrong and op.value is not None and index < last]
    node = str(wrong.meta.get("served_by"))
    applied = [entry for entry in applications.of(node) if entry.at_ns <= (wrong.return_ns or 0)]
    first = max(changes, default=min(index for index, _ in placed) + 1)
    since = [entry for entry in applied if first <= entry.index <= last and entry.reloads == applied[-1].reloads]
    complete = {entry.index for entry in since} == set(range(first, last + 1))
    if not since or not complete or any(entry.request and entry.request not in applications.keys for entry in since):
        return ""
    its = [entry for entry in since if entry.request and applications.keys[entry.request] == wrong.key]
    shown = [_entry_text(entry, applied, applications.traces) for entry in its[:MOST_ENTRIES]]
    more = f"{len(its) - MOST_ENTRIES:,} more" if len(its) > MOST_ENTRIES else "no other" if its else "none"
    key = f"for key {word_text(wrong.key, 24)}"
    return f"Of entries {first} to {last}, {visible(node, 40)} applied {key}: {'; '.join([*shown, more])}."


def _entry_text(entry: Applied, applied: Sequence[Applied], traces: Traces) -> str:
    first = next(other for other in applied if other.request == entry.request)
    again = [] if first is entry or first.boot != entry.boot else ["a second time"]
    again = [f"again after entry {first.index}"] if first.index < entry.index else again
    words = [command_of(entry.entry, entry.at_ns, traces), *again, "which changed nothing" * (entry.changed is False)]
    return f"entry {entry.index}, {', '.join(filter(None, words))}"
