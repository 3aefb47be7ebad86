"""The rows of a sequence diagram. A step is what one node did at one instant, or a change of the outages."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import groupby

from capsize.text.formatting import duration, visible
from capsize.trace.events import Entry
from capsize.trace.marks import Mark
from capsize.trace.outages import Outage, listed
from capsize.trace.replay import Known

LONGEST = 50
"""Characters of a row; what is longer continues in the next row."""
LATE_NS = 50_000_000
"""A message that takes longer gets its delay written beside it."""
BEFORE_THE_ROW = 0.45
ARRIVAL, OUTAGE = "arrival", "outage"
"""Kinds of marks: a `recv` that needs no words because an arrow ends there; a change of the outages."""


@dataclass(frozen=True, slots=True)
class Flight:
    """A message from a step to one node. `arrival` is None if that node did not record one."""

    sent: Mark
    arrival: Mark | None
    lands: float = 0.0
    """The number of the step in which it arrives, or a fraction if it arrives between two steps."""

    @property
    def took_ns(self) -> int:
        return 0 if self.arrival is None else max(0, self.arrival.at_ns - self.sent.at_ns)


@dataclass(slots=True)
class DiagramRow:
    """One row, and the state of the cluster after it."""

    marks: list[Mark]
    flights: list[Flight] = field(default_factory=list[Flight])
    outage: Outage = field(default_factory=Outage)
    known: dict[str, Known] = field(default_factory=dict[str, Known])
    columns: tuple[int, ...] = ()
    """The indices of the log that are shown."""
    entries: dict[str, list[Entry | None]] = field(default_factory=dict[str, list[Entry | None]])
    """By node, its entries at `columns`."""

    @property
    def node(self) -> str:
        return self.marks[0].node

    @property
    def at_ns(self) -> int:
        return self.marks[0].at_ns

    @property
    def offending(self) -> bool:
        return any(mark.offending for mark in self.marks)

    @property
    def worded(self) -> list[Mark]:
        """The marks that have words in the row; one for a message to several nodes."""
        marks = (mark for mark in self.marks if mark.kind != ARRIVAL)
        return list({(mark.kind == "send", mark.text): mark for mark in marks}.values())

    def role(self, node: str) -> str:
        """Return "down", "paused", the letter of a role, or "" if nothing is known."""
        if node in self.outage.down | self.outage.paused:
            return "down" if node in self.outage.down else "paused"
        return self.known.get(node, Known()).state.role or ""


@dataclass(slots=True)
class Diagram:
    """The lanes and steps in their order. `indices` are the log entries that it is about."""

    nodes: list[str]
    steps: list[DiagramRow]
    indices: tuple[int, ...] = ()
    leader: str = ""

    @property
    def marks(self) -> list[Mark]:
        return [mark for step in self.steps for mark in step.marks]

    @property
    def focus(self) -> int:
        """The number of the step that is selected at first: the last red one."""
        return max((number for number, step in enumerate(self.steps) if step.offending), default=len(self.steps) - 1)


def in_order(marks: Sequence[Mark]) -> list[Mark]:
    """Return the marks by time. Marks of equal time keep their node's order, and a message is sent before it arrives.

    A node gives all events of one turn the same time: by time alone, a commit could stand above the answers that
    allowed it. Cost: n log n, and quadratic in the marks of equal time.
    """
    shown: list[Mark] = []
    for _, same in groupby(sorted(marks, key=lambda mark: mark.at_ns), key=lambda mark: mark.at_ns):
        waiting: dict[str, list[Mark]] = {}
        for mark in same:
            waiting.setdefault(mark.node, []).append(mark)
        for queue in waiting.values():
            queue.sort(key=lambda mark: mark.order)
        while waiting:
            leaving = {mark.message for queue in waiting.values() for mark in queue if mark.kind == "send"}
            ready = (n for n, queue in waiting.items() if not _arrives(queue[0]) or queue[0].message not in leaving)
            node = next(ready, next(iter(waiting)))
            shown.append(waiting[node].pop(0))
            if not waiting[node]:
                del waiting[node]
    return shown


def _arrives(mark: Mark) -> bool:
    return mark.kind in ("recv", ARRIVAL)


def steps_of(marks: Iterable[Mark]) -> list[DiagramRow]:
    """Return marks that are in order as steps. Arrivals that lead to nothing shown get no step."""
    steps: list[DiagramRow] = []
    for mark in marks:
        if steps and _continues(steps[-1], mark):
            steps[-1].marks.append(mark)
        else:
            steps.append(DiagramRow([mark]))
    return [step for step in steps if step.worded]


def _continues(step: DiagramRow, mark: Mark) -> bool:
    """Return whether a mark fits into a step: first arrivals, then events, then one message to any nodes."""
    if (step.node, step.at_ns) != (mark.node, mark.at_ns):
        return False
    if not (worded := step.worded):
        return True
    last = worded[-1]
    if any(one.kind == "send" for one in worded):
        if mark.kind == "turn":  # a core behind a driver reports its new role after the messages that it sent in it
            return last.kind == "send" and not (mark.offending or last.offending)
        return (mark.kind, mark.text, mark.offending) == ("send", last.text, last.offending)
    if _arrives(mark) or _arrives(last) or mark.offending or last.offending:
        return False
    return sum(len(one.text) + 3 for one in worded) + len(mark.text) <= LONGEST


def connect(steps: Sequence[DiagramRow], arrivals: Iterable[Mark]) -> None:
    """Give each message of the steps a flight to each of its `arrivals`, or one without an arrival."""
    arrived: dict[tuple[str, str], dict[tuple[int, int, int], Mark]] = {}
    for mark in arrivals:
        arrived.setdefault((mark.node, mark.message), {})[mark.moment] = mark
    for number, step in enumerate(steps):
        for sent in (mark for mark in step.marks if mark.kind == "send"):
            its = arrived.get((sent.peer, sent.message), {}) if sent.message else {}
            flights = [Flight(sent, its[moment], _lands(steps, number, its[moment])) for moment in sorted(its)]
            step.flights += flights or [Flight(sent, None)]


def _lands(steps: Sequence[DiagramRow], sent: int, arrival: Mark) -> float:
    for number, step in enumerate(steps[sent + 1 :], sent + 1):
        if step.node == arrival.node and step.at_ns == arrival.at_ns and step.marks[-1].order >= arrival.order:
            return number
        if step.at_ns > arrival.at_ns:
            return number - BEFORE_THE_ROW
    return len(steps)


def label(mark: Mark, step: DiagramRow) -> str:
    """Return the words of a mark in its row."""
    if mark.kind == "recv":
        return f"receives {mark.text}{' again' if mark.again else ''}"
    first = next((flight for flight in step.flights if flight.arrival is not None), None)
    alone = len({flight.sent.peer for flight in step.flights}) == 1
    if mark.kind == "send" and alone and first is not None and first.took_ns > LATE_NS:
        return f"{mark.text} (takes {duration(first.took_ns)})"
    return mark.text


def sentence(steps: Sequence[DiagramRow], number: int) -> str:
    """Return all that happens in a step, with the senders and the fate of its messages."""
    step = steps[number]
    if step.marks[0].kind == OUTAGE:
        return f"{step.marks[0].text}."
    landing = [flight for before in steps[:number] for flight in before.flights if flight.lands == number]
    own = {mark.message for mark in step.marks if mark.kind == "recv"}
    parts = [_received(flight.sent, flight.sent.node) for flight in landing if flight.sent.message not in own]
    for mark in step.worded:
        if mark.kind == "send":
            peers = listed({flight.sent.peer for flight in step.flights})
            parts.append(f"sends “{mark.text}” to {peers} ({_fates(step)})")
        else:
            parts.append(_received(mark, mark.peer) if mark.kind == "recv" else mark.text)
    return f"{visible(step.node, 16)}{': ' if parts[0][:1] == '#' else ' '}{'; '.join(parts)}."


def _received(mark: Mark, sender: str) -> str:
    return f"receives “{mark.text}” from {visible(sender, 16)}{' again' if mark.again else ''}"


def _fates(step: DiagramRow) -> str:
    first = {flight.sent.peer: flight for flight in reversed(step.flights)}
    took = {peer: flight.took_ns for peer, flight in reversed(first.items()) if flight.arrival is not None}
    times = (duration(ns) + (f" at {visible(peer, 16)}" if len(first) > 1 else "") for peer, ns in took.items())
    fates = [f"arrives after {', '.join(times)}"] if took else []
    if lost := first.keys() - took.keys():
        fates.append("no arrival recorded" + (f" at {listed(lost)}" if took else ""))
    return "; ".join(fates)
