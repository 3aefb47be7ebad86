"""Make a diagram of ranked marks: keep the steps that matter most, join messages, add outages and what nodes knew."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from itertools import count, pairwise
from math import ceil

from capsize.report.html.sequence.steps import (
    ARRIVAL,
    LATE_NS,
    OUTAGE,
    Diagram,
    DiagramRow,
    connect,
    in_order,
    steps_of,
)
from capsize.trace.marks import Mark
from capsize.trace.outages import Outage, cut_text, listed, outage_at
from capsize.trace.replay import LATEST, Known
from capsize.trace.seeking_reader import Traces

CAUSE, WAY, SCENE, FILLER = 1, 2, 3, 4
"""Ranks: what led to the anomaly; how its entries travelled; what else changed; other traffic."""
MAX_STEPS = {CAUSE: 20, WAY: 20, SCENE: 13, FILLER: 8}
"""Steps of a rank are added until the diagram has this many."""
MAX_MARKS, MAX_OUTAGES, MAX_LANES, COLUMNS = 120, 4, 7, 9


def diagram_of(traces: Traces, marks: Sequence[Mark], indices: Collection[int]) -> Diagram | None:
    """Return the diagram of the marks that matter most; None if none is on a node with a trace."""
    marks = [mark for mark in marks if mark.node in traces.files]
    centres = [mark.at_ns for mark in marks if mark.offending] or [mark.at_ns for mark in marks if not mark.rank]
    if not centres:
        return None
    anchors = [mark.at_ns for mark in marks if not mark.rank]

    def importance(mark: Mark) -> tuple[int, int]:
        near_ns = min(abs(mark.at_ns - at_ns) for at_ns in anchors)
        return mark.rank, near_ns + min(abs(mark.at_ns - at_ns) for at_ns in centres) // 4

    likely = sorted(marks, key=importance)[: len(anchors) + MAX_MARKS]
    steps = steps_of(in_order(_with_senders(traces, likely)))
    kept: set[int] = set()
    ranked = (min(importance(mark) for mark in step.marks if mark.kind != ARRIVAL) for step in steps)
    for (rank, _), number in sorted(zip(ranked, count())):
        if not rank or len(kept) < MAX_STEPS[rank]:
            kept.add(number)
    steps = _with_outages([steps[number] for number in sorted(kept)], traces.outages, centres[-1])
    shown = [mark for step in steps for mark in step.marks]
    firsts = [traces.other_end(mark) for mark in shown if mark.kind == "send"]
    connect(steps, [*filter(None, firsts), *(mark for mark in shown if mark.kind == "recv")])
    involved = {node for mark in shown for node in (mark.node, mark.peer)}
    nodes = [node for node in traces.files if node in involved or len(traces.files) <= MAX_LANES]
    diagram = Diagram(nodes, steps, tuple(sorted(indices)[-3:]))
    _add_knowledge(diagram, traces)
    _add_terms(steps)
    diagram.nodes = _sides_together(diagram)
    return diagram


def _with_senders(traces: Traces, marks: Sequence[Mark]) -> list[Mark]:
    """Return the marks with the sending of each message that arrives. A first arrival in time needs no words then."""
    sent = {(mark.peer, mark.message): mark for mark in marks if mark.kind == "send"}
    result = [mark for mark in marks if mark.kind != "recv"]
    decisive = {(mark.node, mark.at_ns) for mark in marks if mark.offending}
    for mark in (mark for mark in marks if mark.kind == "recv"):
        sending = sent.get((mark.node, mark.message)) if mark.message else None
        origin = sending or (traces.other_end(mark) if mark.rank < FILLER else None)
        # An old message may arrive again long after its first arrival, so the search begins at its sending.
        first = traces.other_end(origin or replace(mark, kind="send", node=mark.peer, peer=mark.node))
        again, decides = first is not None and first.moment != mark.moment, (mark.node, mark.at_ns) in decisive
        if sending is None and again and not decides:
            continue
        if sending is None and origin is not None:
            sending = sent[mark.node, mark.message] = origin
            result.append(sending)
        if again:
            mark = replace(mark, again=True, rank=mark.rank if decides else FILLER)
        if sending is not None:
            sending.rank = min(sending.rank, mark.rank)
            late = mark.rank <= CAUSE and mark.at_ns - sending.at_ns > LATE_NS
            mark = mark if again or late or mark.offending else replace(mark, kind=ARRIVAL)
        result.append(mark)
    return result


# -- outages -----------------------------------------------------------------------------------------------------------


def _with_outages(steps: list[DiagramRow], outages: Sequence[Outage], centre_ns: int) -> list[DiagramRow]:
    """Return the steps, each with its outage, and with new steps for the changes that are nearest to the centre.

    Within one instant, what breaks comes after the nodes' events, and what is healed before them.
    """
    for step in steps:
        before, outage = outage_at(outages, step.at_ns - 1), outage_at(outages, step.at_ns)
        step.outage = before if _breaks(before, outage) else outage
    involved = {mark.node for step in steps for mark in step.marks if mark.rank <= CAUSE}
    changes: list[tuple[int, int, DiagramRow]] = []
    for before, outage in pairwise([Outage(), *outages]):
        at_ns, side = outage.since_ns, 1 if _breaks(before, outage) else -1
        rows = (*steps, *(step for *_, step in changes))
        above = max((step for step in rows if step.at_ns <= at_ns), key=lambda step: step.at_ns, default=steps[0])
        parts = list(_changes(before, outage, involved - above.outage.down))  # not "goes down" on a lane that is down
        if parts and (steps[0].at_ns, 0) < (at_ns, side) < (steps[-1].at_ns, 0):
            node = parts[0][1] if len(parts) == 1 else ""
            mark = Mark(at_ns, "", OUTAGE, "; ".join(text for text, _ in parts), peer=node)
            changes.append((at_ns, side, DiagramRow([mark], outage=outage)))
    changes = sorted(changes, key=lambda change: abs(change[0] - centre_ns))[:MAX_OUTAGES]
    return [step for *_, step in sorted([*changes, *((s.at_ns, 0, s) for s in steps)], key=lambda row: row[:2])]


def _breaks(before: Outage, after: Outage) -> bool:
    return bool(after.cut - before.cut or after.down - before.down or after.paused - before.paused)


def _changes(before: Outage, after: Outage, involved: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield what changed in words, each with its node if it is only one. A start is an event of the node's own."""
    for nodes, one, several in (
        (after.down - before.down, "goes down", "go down"),
        (after.paused - before.paused, "is paused", "are paused"),
        (before.paused - after.paused - after.down, "runs again", "run again"),
    ):
        if not nodes.isdisjoint(involved):
            yield (f"{listed(nodes)} {several}", "") if len(nodes) > 1 else (f"{listed(nodes)} {one}", min(nodes))
    if after.cut != before.cut:
        yield cut_text(after.cut) or "all links work again", ""


def _sides_together(diagram: Diagram) -> list[str]:
    """Return the lanes in an order in which a wall can stand between the sides of the partition at the focus."""
    steps = sorted(enumerate(diagram.steps), key=lambda item: abs(item[0] - diagram.focus))
    cut = next((step.outage.cut for _, step in steps if step.outage.cut), frozenset[tuple[str, str]]())
    sides: dict[frozenset[str], list[str]] = {}
    for node in diagram.nodes:
        sides.setdefault(frozenset(end for link in cut if node in link for end in link) - {node}, []).append(node)
    return [node for _, side in sorted(sides.items(), key=lambda item: not item[0]) for node in side]


# -- what the nodes knew -----------------------------------------------------------------------------------------------


def _add_knowledge(diagram: Diagram, traces: Traces) -> None:
    reached: dict[str, tuple[int, int, int]] = {}
    """By node, its last event above the step."""
    for step in diagram.steps:
        reached[step.node] = step.marks[-1].moment
        for node in diagram.nodes:
            whole_instant = step.marks[0].kind == OUTAGE and node in step.outage.down | step.outage.paused
            moment = (step.at_ns - (not whole_instant), LATEST, LATEST)
            step.known[node] = traces.replays[node].at(max(moment, reached.get(node, moment)))
        if not step.outage.exact:  # the nemesis writes `heal` only after the node runs again
            since = (step.outage.since_ns, LATEST, LATEST)
            boots = {node: traces.replays[node].at(since).boot for node in step.outage.down & set(diagram.nodes)}
            running = {node for node in diagram.nodes if reached.get(node, since) > since and node == step.node}
            running |= {node for node, boot in boots.items() if step.known[node].boot != boot}
            step.outage = replace(step.outage, down=step.outage.down - running, paused=step.outage.paused - running)
        elif step.marks[0].kind != "client":
            step.outage = replace(step.outage, down=step.outage.down - {step.node})
    for steps, columns in _columns(diagram):
        for step in steps:
            step.columns = columns
            for node, known in step.known.items():
                step.entries[node] = [traces.replays[node].entry(known, index) for index in columns]


def _add_terms(steps: Sequence[DiagramRow]) -> None:
    """Add its term to the words of each message that is offending, or goes to a node in another term."""
    named = {mark.message for step in steps for mark in step.marks if mark.offending}
    for number, step in enumerate(steps):
        way = [(flight.sent, steps[max(number, ceil(flight.lands) - 1)]) for flight in step.flights]
        terms = [(sent, then.known.get(sent.peer, Known()).term) for sent, then in way]
        if any(sent.message in named or term not in (None, sent.term) for sent, term in terms):
            named |= {sent.message for sent, _ in way}
    for mark in (mark for step in steps for mark in step.marks if mark.message in named and mark.term is not None):
        mark.text += f", term {mark.term}"


def _end(known: Known) -> int:
    return (known.state.applied if known.last is None else known.last) or 0


def _columns(diagram: Diagram) -> Iterator[tuple[list[DiagramRow], tuple[int, ...]]]:
    """Yield runs of steps with the indices that they show: the diagram's entries and the end of every log."""
    runs: list[tuple[list[DiagramRow], set[int]]] = []
    for step in diagram.steps:
        ends = {*diagram.indices, *map(_end, step.known.values())} - {0}
        if not runs or len(runs[-1][1] | ends) > COLUMNS - 2:
            runs.append(([], set()))
        runs[-1][0].append(step)
        runs[-1][1].update(ends)
    for steps, ends in runs:
        commits = [known.state.commit or 0 for step in reversed(steps) for known in step.known.values()]
        earlier = [index - back for back in range(1, COLUMNS) for index in sorted(ends, reverse=True)]
        wanted = [*ends, *earlier[: len(ends)], *commits, *earlier]
        yield steps, tuple(sorted([index for index in dict.fromkeys(wanted) if index > 0][: max(COLUMNS, len(ends))]))
