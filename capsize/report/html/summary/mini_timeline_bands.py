"""The bands on a node's lane of the small timeline: its roles and downtimes, and the faults that hit it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby, pairwise
from typing import NamedTuple

from capsize.diagnosis.traces.step import Step
from capsize.report.html.timeline.faults import FaultRow
from capsize.text.formatting import seconds
from capsize.trace.node_timeline import NodeTimeline
from capsize.trace.outages import Link, Outage, UnprobedCut, listed
from capsize.trace.polled_roles import DOWN_AT_TIMES, Period


class Band(NamedTuple):
    """A role, a downtime or a fault of a node, in microseconds of the run; `short` is for a narrow band."""

    start_us: int
    end_us: int
    kind: str
    text: str
    short: str = ""
    x: float = 0.0
    width: float = 0.0
    term: int = -1


def roles_of(node: NodeTimeline, hits: Sequence[FaultRow], outages: Sequence[Outage], last_us: int) -> list[Band]:
    """Return a node's roles and downtimes. A trace only shows when it last did something; outages know when it died."""
    downs = [
        (start, end) for start, end, _ in _periods(outages, lambda o: "down" if node.name in o.down else "", last_us)
    ]
    exact = any(outage.exact for outage in outages)
    bands: list[Band] = []
    for start, end, role, term in node.spans:
        if role == "down":
            died = min((max(start, since) for since, until in downs if since <= end and until > start), default=None)
            died = (end if exact else start) if died is None else died
            if bands and bands[-1].end_us == start and bands[-1].kind != "down":
                bands[-1] = bands[-1]._replace(end_us=died)
            downs += [] if exact else [(died, end)]
        elif role == DOWN_AT_TIMES:
            during = [fault for fault in hits if fault.start_us <= start < _end(fault, last_us)]
            names = ", ".join(dict.fromkeys(fault.name for fault in during if fault.facts.kills))
            bands.append(Band(start, end, "down assumed", f"{role}: {names}" if names else role, "down?"))
        elif role != "unknown" and (end > start or role == "leader"):
            text, short = (f"{role}, term {term}", f"{role[0].upper()}{term}") if term >= 0 else (role, role[0].upper())
            band = Band(start, end, role.removeprefix("pre-"), text, short, term=term)
            bands += _split_at_last_polls(band, node.unconfirmed)
    up_us = 0  # a fault that struck before the node's last start has not ended it this time
    for start, end in _joined(downs):
        bands = [part for band in bands for part in _outside(band, start, end)]
        during = [fault for fault in hits if up_us <= fault.start_us <= end and _end(fault, last_us) > start]
        up_us = end + 1
        names = ", ".join(dict.fromkeys(fault.name for fault in during if fault.facts.kills))
        bands.append(Band(start, end, "down", f"down: {names}" if names else "down", "down"))
    return sorted(bands)


def _split_at_last_polls(band: Band, unconfirmed: Iterable[Period]) -> Iterator[Band]:
    """Yield the parts of a role's band. One that no later poll confirms says when the node was polled."""
    start_us = band.start_us
    for polled_us, until_us in unconfirmed:
        if start_us <= polled_us < band.end_us:
            if start_us < polled_us:
                yield band._replace(start_us=start_us, end_us=polled_us)
            start_us = min(until_us, band.end_us)
            text = f"{band.text}, when polled at {seconds(polled_us * 1000)}"
            yield Band(polled_us, start_us, f"{band.kind} assumed", text, f"{band.short}?", term=band.term)
    if start_us < band.end_us or start_us == band.start_us:
        yield band._replace(start_us=start_us)


def until_newer_terms(bands: Iterable[Band], responses: Iterable[tuple[int, int]]) -> list[Band]:
    """Return polled roles, each ended where the node responded in a newer term; `responses` are (call in µs, term).

    The next poll may come seconds later. Until then only the term is known.
    """
    result = list(bands)
    for call_us, term in sorted(responses):
        for position, band in enumerate(result):
            if 0 <= band.term < term and band.start_us <= call_us < band.end_us:
                newer = Band(call_us, band.end_us, "unknown", f"term {term}, role unknown", f"?{term}", term=term)
                older = [band._replace(end_us=call_us)] if band.start_us < call_us else []
                result[position : position + 1] = [*older, newer]
                break
    return result


def _joined(periods: Iterable[tuple[int, int]]) -> list[tuple[int, int]]:
    joined: list[tuple[int, int]] = []
    for start, end in sorted(periods):
        if joined and start <= joined[-1][1]:
            start, end = joined[-1][0], max(joined.pop()[1], end)
        joined.append((start, end))
    return joined


def _outside(band: Band, start_us: int, end_us: int) -> list[Band]:
    if band.end_us <= start_us or band.start_us >= end_us:
        return [band]
    parts = band._replace(end_us=start_us), band._replace(start_us=end_us)
    return [part for part in parts if part.start_us < part.end_us]


def _periods(
    outages: Sequence[Outage], describe: Callable[[Outage], str], last_us: int
) -> Iterator[tuple[int, int, str]]:
    """Yield the periods in which `describe` says the same about the outages, unless that is ""."""
    changes = [(next(same).since_ns // 1000, text) for text, same in groupby(outages, key=describe)]
    yield from ((start, end, text) for (start, text), (end, _) in pairwise([*changes, (last_us, "")]) if text)


def outages_of_node(node: str, nodes: Sequence[str], outages: Sequence[Outage], last_us: int) -> Iterator[Band]:
    """Yield the periods in which a node was cut off or paused."""
    for start, end, text in _periods(outages, lambda outage: _cut_text(node, nodes, outage.cut), last_us):
        yield Band(start, end, "cut", text, "cut off")
    for start, end, text in _periods(outages, lambda outage: "paused" if node in outage.paused else "", last_us):
        yield Band(start, end, "cut", text, text)


def _cut_text(node: str, nodes: Sequence[str], cut: frozenset[Link]) -> str:
    """Return how a node is cut off. A cut is drawn on its smaller side: at nodes that lost half of their links."""
    lost = {name: [other for other in nodes if {(name, other), (other, name)} & cut] for name in nodes}
    worst = [name for name in nodes if 2 * len(lost[name]) >= len(nodes)]
    if not lost[node] or (worst and node not in worst):
        return ""
    deaf, mute = ([other for other in nodes if (node, other)[::way] in cut] for way in (-1, 1))
    if deaf == mute:
        return f"cut off from {listed(deaf)}"
    ways = [f"hears nothing from {listed(deaf)}"] if deaf else []
    return f"cut off: {'; '.join([*ways, f'cannot reach {listed(mute)}'] if mute else ways)}"


def unprobed_cuts_of_node(node: str, cuts: Sequence[UnprobedCut], last_us: int) -> Iterator[Band]:
    """Yield the faults that cut a node's links at times for which the outages lack the links."""
    for cut in cuts:
        if node in cut.targets or not cut.targets:
            end_us = last_us if cut.end_ns is None else cut.end_ns // 1000
            yield Band(cut.start_ns // 1000, end_us, "cut", cut.name, cut.name)


def faults_of(hits: Sequence[FaultRow], steps: Sequence[Step], last_us: int) -> Iterator[Band]:
    """Yield a node's faults that were active at one of its steps, except those that other bands show."""
    for fault in hits:
        start, end, facts = fault.start_us, _end(fault, last_us), fault.facts
        if facts.kills or facts.state == "paused" or facts.layer in ("links", "messages"):
            continue
        if any(start <= step.at_ns // 1000 <= end for step in steps):
            rate = fault.plan.get("rate") if facts.layer == "clock" else None
            text = f"{fault.name} × {rate:g}" if isinstance(rate, int | float) else fault.name
            yield Band(start, end, "fault", text, fault.name)


def _end(fault: FaultRow, last_us: int) -> int:
    return last_us if fault.healed_us is None else fault.healed_us
