"""Which links were cut and which nodes were down or paused, at each time of a run.

The simulator records exactly this, in its lines `outages`. For real nodes it comes from the probes of the faults: an
outage lasts from the line `inject` to the line `heal`.
"""

import re
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple

from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.json_object import JsonObject
from capsize.text.formatting import visible
from capsize.text.joining import joined

Link = tuple[str, str]
"""(sender, receiver)"""
IN_FLIGHT_NS = 250_000_000
"""An answer that arrives this soon after a kill or a pause may have been sent before it."""


@dataclass(frozen=True, slots=True)
class Outage:
    """What does not work from `since_ns` on. `exact`: the times are the simulator's own."""

    since_ns: int = 0
    cut: frozenset[Link] = frozenset()
    down: frozenset[str] = frozenset()
    paused: frozenset[str] = frozenset()
    exact: bool = False


def outages_of(timeline: Timeline) -> list[Outage]:
    """Return one outage for each time at which something changed, in order of time."""
    recorded = [(line.time_ns, JsonObject(line.value)) for line in timeline.lines("outages")]
    outages = [
        Outage(at_ns, _links(line), frozenset(line.texts("down")), frozenset(line.texts("paused")), exact=True)
        for at_ns, line in sorted(recorded, key=lambda item: item[0])
    ] or list(_from_probes(timeline))
    return [list(same)[-1] for _, same in groupby(outages, key=lambda outage: outage.since_ns)]


class UnprobedCut(NamedTuple):
    """A period in which a fault cut links or paused nodes, while the outages do not say which."""

    name: str
    targets: tuple[str, ...]
    start_ns: int
    end_ns: int | None


def unprobed_cuts(timeline: Timeline) -> Iterator[UnprobedCut]:
    """Yield what `outages_of` lacks for real nodes: cuts that no probe lists, and cuts before the line `inject`.

    Some faults isolate a node for seconds before they kill or pause it, and write that line only then.
    """
    if timeline.lines("outages"):
        return
    for fault in timeline.faults.values():
        facts = fault.facts
        cuts = facts.layer == "links" or bool(fault.detail("intend").get("cuts"))
        if not (fault.landed or fault.recorded) or not (cuts or facts.state == "paused"):
            continue
        probed = bool(fault.landed) and not facts.cuts_vary and (not cuts or "dropped" in fault.detail("probe"))
        if probed and not cuts:
            continue
        end_ns = fault.time_ns("inject" if probed else "heal")
        yield UnprobedCut(visible(fault.name), tuple(map(visible, fault.targets)), fault.start_ns, end_ns)


def outage_at(outages: Sequence[Outage], at_ns: int) -> Outage:
    """Return the outage after all changes up to this time."""
    position = bisect_right(outages, at_ns, key=lambda outage: outage.since_ns)
    return outages[position - 1] if position else Outage()


def _links(seen: JsonObject) -> frozenset[Link]:
    dropped = seen.child("dropped")
    return frozenset((sender, receiver) for receiver in dropped for sender in dropped.texts(receiver))


def _from_probes(timeline: Timeline) -> Iterator[Outage]:
    spans: list[tuple[Outage, int | None]] = []
    for fault in timeline.faults.values():
        start_ns, heal_ns = fault.time_ns("inject"), fault.time_ns("heal")
        if not fault.landed or start_ns is None or fault.facts.cuts_vary:
            continue
        if cut := _links(JsonObject(fault.detail("probe"))):
            spans.append((Outage(start_ns, cut), heal_ns))
        for node in fault.targets:
            if ended_process(fault, node) and stays_down(fault):
                spans.append((Outage(start_ns, down=frozenset({node})), back_ns(fault, node, timeline)))
            elif fault.facts.state == "paused":
                spans.append((Outage(start_ns, paused=frozenset({node})), back_ns(fault, node, timeline)))
    for at_ns in sorted({one.since_ns for one, _ in spans} | {end for _, end in spans if end is not None}):
        active = [one for one, end in spans if one.since_ns <= at_ns and (end is None or at_ns < end)]
        yield Outage(
            at_ns,
            frozenset(link for one in active for link in one.cut),
            frozenset(node for one in active for node in one.down),
            frozenset(node for one in active for node in one.paused),
        )


def ended_process(fault: RecordedFault, node: str) -> bool:
    """Return whether the fault ended the node's process: its probe saw that, or another tool recorded a kill."""
    if node not in fault.targets:
        return False
    if fault.recorded:
        return fault.facts.kills
    processes = fault.detail("probe").get("processes", fault.detail("probe"))
    state = processes.get(node) if fault.landed and isinstance(processes, dict) else None
    return isinstance(state, dict) and state.get("alive") is False


def back_ns(fault: RecordedFault, node: str, timeline: Timeline) -> int | None:
    """Return when a killed or paused node ran again: at the line `heal`, or at an earlier answer to a poll."""
    since_ns, heal_ns = (fault.time_ns("probe") or fault.start_ns) + IN_FLIGHT_NS, fault.time_ns("heal")
    answers = (status.time_ns for status in timeline.statuses if status.node == node and status.time_ns > since_ns)
    return min((time_ns for time_ns in (next(answers, None), heal_ns) if time_ns is not None), default=None)


def stays_down(fault: RecordedFault) -> bool:
    """Return whether the processes that a fault has ended start again only at its heal. Other faults restart them."""
    return fault.recorded or fault.facts.state == "down"


def cut_text(cut: frozenset[Link]) -> str:
    """Return cut links in words.

    >>> cut_text(frozenset({("n1", "n2"), ("n2", "n1"), ("n2", "n3"), ("n3", "n2")}))
    'n2 is cut off from n1 and n3'
    >>> cut_text(frozenset({("n1", "n2"), ("n3", "n2")}))
    'nothing gets from n1 and n3 to n2'
    """
    both = {link for link in cut if link[::-1] in cut}
    parts: list[str] = []
    while both:
        one, other = max(_blocks(both), key=lambda block: (len(block[0]) * len(block[1]), len(block[1])))
        both -= {link for a in one for b in other for link in ((a, b), (b, a))}
        parts.append(f"{listed(one)} {'are' if one[1:] else 'is'} cut off from {listed(other)}")
    one_way = _blocks({link for link in cut if link[::-1] not in cut})
    if one_way:
        parts.append("nothing gets " + ", or ".join(f"from {listed(frm)} to {listed(to)}" for frm, to in one_way))
    return "; ".join(parts)


def _blocks(links: set[Link]) -> list[tuple[list[str], list[str]]]:
    """Return the links as groups of senders that have the same receivers."""
    senders: dict[tuple[str, ...], list[str]] = {}
    for sender in sorted({frm for frm, _ in links}, key=natural):
        senders.setdefault(tuple(sorted((to for frm, to in links if frm == sender), key=natural)), []).append(sender)
    return [(frm, list(to)) for to, frm in senders.items()]


def natural(name: str) -> list[tuple[int, int | str]]:
    """Return a sort key under which n10 comes after n9."""
    return [(0, int(part)) if part.isdigit() else (1, part) for part in re.findall(r"[0-9]+|[^0-9]+", name)]


def listed(nodes: Iterable[str]) -> str:
    """Return "n1, n2 and n10"."""
    return joined([visible(node, 16) for node in sorted(nodes, key=natural)])
