"""Decides whether capsize or its machine was in trouble: out of a resource, stopped, without a part, or bypassed.

A stall or a crash at such a time proves nothing about the system, so each check that would report one asks
`trouble_between` first. A sound system gives no wrong answer on any machine, so only the loss of its data excuses one.
`test/monitors/machine_watch.py` and the run's supervisor record the evidence.
"""

import statistics
from collections.abc import Collection, Iterator
from dataclasses import asdict, dataclass, replace
from enum import StrEnum

from capsize.checker.cluster.leaked_cuts import find_leak
from capsize.history.cluster.node_status import WAS_POLLED
from capsize.history.cluster.roster import END_NS
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict
from capsize.supervisor import Part

NAME = "trouble"
SHORTAGE, STOOD_STILL, STARVED, COPY_LACKS = "shortage", "stood-still", "starved", "copy-lacks"
"""The lines that record trouble."""
PART_ENDED = "part-ended"
"""The line for a thread or helper process of capsize that has ended unexpectedly."""
NOTICED_NS = 2_000_000_000
"""The longest time between the end of a part and its line."""
NEW_PROCESS = "new-process"
"""The line that says whether a client in a new process was served, after those in capsize's process were not."""
SHORTAGE_NS = 2_000_000_000
"""A shortage is recorded once in this time, so a line also stands for that time before and after it."""
AFTERMATH_NS = 15_000_000_000
"""Trouble may end a server this much later: its watchdog fires, it shuts down, and a poll finds that."""
STARVED_CPUS = 0.1
"""Share of a CPU below which a process is starved. Five busy servers on two CPUs leave others more than this."""


class Kind(StrEnum):
    FILES = "files"
    PORTS = "ports"
    MEMORY = "memory"
    DISK = "disk"
    STOPPED = "stopped"
    PROCESSOR = "processor"
    COPY = "copy"
    """The copy of a container lacks something that its server may need. This lasts for the whole run."""
    CLIENTS = "clients"
    """The adapter's clients hang, or share some state that keeps them from being served. It is unknown since when."""
    LINKS = "links"
    """The nodes talk past the proxy. From the first cut on, capsize does not know which of them reach each other."""
    WATCHER = Part.WATCHER.value
    SERVICE = Part.SERVICE.value
    STORAGE = Part.STORAGE.value
    """Such a part of capsize has ended."""


ADVICE = {
    Kind.FILES: "raise `ulimit -n`, or make the client close its connections",
    Kind.PORTS: "lower --rate, or make the client keep its connection",
    Kind.MEMORY: "use fewer nodes or clients",
    Kind.DISK: "free some space",
}


@dataclass(frozen=True, slots=True)
class Trouble:
    """One kind of trouble in a closed interval."""

    kind: Kind
    start_ns: int
    end_ns: int
    reason: str
    """A clause with the cause and the remedy, to follow "but"."""


def trouble_between(
    timeline: Timeline, start_ns: int, end_ns: int = END_NS, *, kinds: Collection[Kind] = tuple(Kind)
) -> Trouble | None:
    """Return trouble that may explain a stall in the closed interval; None if there was none."""
    return next((trouble for trouble in every_trouble(timeline, start_ns, end_ns) if trouble.kind in kinds), None)


def trouble_before_crash(timeline: Timeline, time_ns: int) -> Trouble | None:
    """Return trouble that may have ended a process at this time. A server must survive a machine that is only busy."""
    kinds = set(Kind) - {Kind.PROCESSOR, Kind.CLIENTS, Kind.LINKS, Kind.WATCHER}
    return trouble_between(timeline, time_ns - AFTERMATH_NS, time_ns, kinds=kinds)


def trouble_after_heal(timeline: Timeline) -> Trouble | None:
    """Return trouble that may have kept nodes from catching up after the last heal."""
    return trouble_between(timeline, timeline.began_ns("recover") or 0)


def find_troubles(timeline: Timeline) -> list[Trouble]:
    """Return the first trouble of each kind. Shortages come first: they slow a machine, too."""
    first: dict[Kind, Trouble] = {}
    for trouble in every_trouble(timeline):
        first.setdefault(trouble.kind, trouble)
    return list(first.values())


def every_trouble(timeline: Timeline, start_ns: int = 0, end_ns: int = END_NS) -> list[Trouble]:
    """Return all trouble in the closed interval."""
    troubles = (
        *_shortages(timeline),
        *_ended_parts(timeline),
        *_stops(timeline),
        *_starvation(timeline, start_ns, end_ns),
        *_copies(timeline),
        *_broken_clients(timeline),
        *_leaks(timeline),
    )
    return [trouble for trouble in troubles if trouble.start_ns <= end_ns and start_ns <= trouble.end_ns]


def list_troubles(timeline: Timeline) -> list[Verdict]:
    """Return a verdict if there was trouble. A system that served in spite of it is valid, unless faults are in doubt.

    They are if a part has ended, or if a cut has leaked.

    What a copy lacks is not listed: it is the same in every run, so it must not keep runs from confirming a fix.
    """
    troubles = [
        {**asdict(trouble), "kind": str(trouble.kind)}
        for trouble in find_troubles(timeline)
        if trouble.kind is not Kind.COPY
    ]
    doubts = tuple(trouble.reason for trouble in (*_ended_parts(timeline), *_leaks(timeline)))
    axes = {Axis.HARNESS: Finding("unknown", doubts)} if doubts else {}
    return [Verdict(NAME, axes, figures={"troubles": troubles})] if troubles else []


def without_lost_data(verdict: Verdict, timeline: Timeline) -> Verdict:
    """Return a checker's verdict without the anomalies that may come from data that capsize itself has lost."""
    if verdict.valid is not False or (loss := trouble_between(timeline, 0, kinds={Kind.STORAGE})) is None:
        return verdict
    if earlier := tuple(anomaly for anomaly in verdict.anomalies if _proved_at_ns(anomaly) < loss.start_ns):
        return replace(verdict, anomalies=earlier)
    doubt = Finding("unknown", (f"the check {verdict.checker!r} failed, but {loss.reason}",))
    axes = {axis: doubt if finding.valid is False else finding for axis, finding in verdict.axes.items()}
    return replace(verdict, axes=axes, anomalies=())


def _proved_at_ns(anomaly: Anomaly) -> int:
    """Return the time of an anomaly's last evidence; the end of the run if that is unknown."""
    if any(event.get("ev") == WAS_POLLED for event in anomaly.events):
        return END_NS  # it has the time of the first wrong answer, and later ones may have confirmed it
    times = [operation.return_ns or operation.call_ns for operation in anomaly.operations]
    if anomaly.facts is not None and anomaly.facts.time_ns is not None:
        times.append(anomaly.facts.time_ns)
    return max(times, default=END_NS)


def troubles_of(verdict: Verdict) -> list[Trouble]:
    """Return the troubles that the verdict of a run lists, without kinds of later releases."""
    return [
        Trouble(Kind(each.text("kind")), each.whole("start_ns") or 0, each.whole("end_ns") or 0, each.text("reason"))
        for each in JsonObject.of(verdict.figures).child(NAME).children("troubles")
        if each.text("kind") in tuple(Kind)
    ]


def _shortages(timeline: Timeline) -> Iterator[Trouble]:
    for line in timeline.lines(SHORTAGE):
        value = JsonObject.of(line.value)
        if value.text("of") in ADVICE:
            kind = Kind(value.text("of"))
            reason = f"capsize or its machine ran out of {kind} ({value.text('seen')}); {ADVICE[kind]}"
            yield Trouble(kind, line.time_ns - SHORTAGE_NS, line.time_ns + SHORTAGE_NS, reason)


def _ended_parts(timeline: Timeline) -> Iterator[Trouble]:
    for line in timeline.lines(PART_ENDED):
        value = JsonObject.of(line.value)
        kind = Kind(value.text("part")) if value.text("part") in tuple(Part) else Kind.STORAGE
        yield Trouble(kind, line.time_ns - NOTICED_NS, END_NS, value.text("reason"))


def _copies(timeline: Timeline) -> Iterator[Trouble]:
    for line in timeline.lines(COPY_LACKS):
        lacks = "; ".join(JsonObject.of(line.value).texts("differences"))
        advice = "if the server does not need that, remove it from the container's settings"
        yield Trouble(Kind.COPY, 0, END_NS, f"unlike under Docker, {lacks}; {advice}")


def _broken_clients(timeline: Timeline) -> Iterator[Trouble]:
    for line in timeline.lines(NEW_PROCESS):
        if served := JsonObject.of(line.value).texts("served"):
            reason = (
                f"{served[0]} served a client in a new process; either the node had just recovered, or the run's "
                "clients share stale state, such as a token or a leader's address, which they must drop after an error"
            )
            yield Trouble(Kind.CLIENTS, 0, END_NS, reason)
        if silent := JsonObject.of(line.value).texts("silent"):
            reason = (
                f"a new client program of {silent[0]} gave no answer at all, so the node may have served it; "
                "the program must answer `info` when its timeout is over"
            )
            yield Trouble(Kind.CLIENTS, 0, END_NS, reason)


def _leaks(timeline: Timeline) -> Iterator[Trouble]:
    if leak := find_leak(timeline):
        yield Trouble(Kind.LINKS, leak.cuts[0].start_ns, END_NS, leak.reason)


def _stops(timeline: Timeline) -> Iterator[Trouble]:
    for line in timeline.lines(STOOD_STILL):
        value = JsonObject.of(line.value)
        still_s = value.number("for_s") or 0.0
        clock_s = still_s - (value.number("asleep_s") or 0.0)  # the history's clock does not count sleep
        reason = f"capsize itself stood still for {still_s:g} s: it was suspended, or its machine slept"
        yield Trouble(Kind.STOPPED, line.time_ns - round(clock_s * 1e9), line.time_ns, reason)


def describe_starved(node: object, cpus: object) -> str:
    """Say what a measurement on the host of this node has shown."""
    return f"the machine was busy: a process beside {node} got only {cpus} of a processor"


def _starvation(timeline: Timeline, start_ns: int, end_ns: int) -> Iterator[Trouble]:
    advice = "use an idle machine, or a lower --rate"
    for line in timeline.lines(STARVED):  # one measurement, for all that is missing after the last heal
        reason = f"{describe_starved(line.value.get('node'), line.value.get('cpus'))}; {advice}"
        yield Trouble(Kind.PROCESSOR, timeline.began_ns("recover") or 0, END_NS, reason)
    shares = {
        line.time_ns: share
        for line in timeline.lines("vitals")
        if start_ns <= line.time_ns <= end_ns and (share := JsonObject.of(line.value).number("cpus")) is not None
    }
    if shares and (mean := statistics.mean(shares.values())) < STARVED_CPUS:  # one bad moment explains no long stall
        reason = f"the machine was busy: a process got only {mean:.2f} of a processor; {advice}"
        yield Trouble(Kind.PROCESSOR, min(shares), max(shares), reason)
