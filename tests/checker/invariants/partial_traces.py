"""Traces as other people's systems leave them: made of whole ones, by leaving random parts out or telling them twice.

A kind of event that an adapter never writes leaves no gap in its numbers; lines that were lost do, unless they were the
last ones before a node's death, or numbering began with them.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable
from dataclasses import replace
from itertools import groupby

from capsize.checker.invariants import check_traces
from capsize.history.verdict import Verdict
from capsize.trace.causality import TraceContents
from capsize.trace.events import NodeState, TraceEvent

Trace = list[TraceEvent]
SECOND = 1_000_000_000


def partial(events: Iterable[TraceEvent], rng: random.Random) -> tuple[list[Trace], str]:
    """Return the traces of the nodes that `events` tell of, and in words what was done to them."""
    traces: dict[str, Trace] = {}
    for event in events:
        traces.setdefault(event.node, []).append(event)
    deeds: list[str] = []
    for way in sorted(rng.sample(WAYS, rng.choice((1, 1, 2, 3))), key=WAYS.index):
        nodes = sorted(traces) if way in EVERYWHERE and rng.random() < 0.6 else rng.sample(sorted(traces), 1)
        draw = rng.random()  # the same for each of these nodes
        for node in nodes:
            traces[node], deed = way(traces[node], random.Random(draw))
            deeds.append(f"{node}: {deed}")
    return [trace for trace in traces.values() if trace], "; ".join(deeds)


def judged(events: Iterable[TraceEvent], seed: str) -> tuple[str, Verdict]:
    """Return what was done to the traces, drawn from `seed`, and the verdict of Raft's rules on the rest."""
    traces, deeds = partial(events, random.Random(seed))
    return deeds, check_traces(traces)


def without_a_kind(trace: Trace, rng: random.Random) -> tuple[Trace, str]:
    """Leave out all events of a name, or those with one type of message."""
    kinds = sorted({(name, of or "") for name, of in KINDS})
    name, of = rng.choice(kinds)
    whole = rng.random() < 0.4
    kept = [event for event in trace if event.ev != name or not (whole or _of(event) == of)]
    told = f"no {name}{'' if whole else ' ' + of}"
    return (numbered(kept), told) if rng.random() < 0.8 else (kept, told + ", numbers left")


def without_a_field(trace: Trace, rng: random.Random) -> tuple[Trace, str]:
    """Leave one part of the state out of every event."""
    name = rng.choice([name for name in NodeState._fields if name != "term"])
    return [replace(event, state=event.state._replace(**{name: None})) for event in trace], f"no {name} in the state"


def from_the_middle(trace: Trace, rng: random.Random) -> tuple[Trace, str]:
    """Leave out the beginning."""
    start = rng.randrange(len(trace) + 1)
    kept = trace[start:]
    return (numbered(kept) if rng.random() < 0.5 else kept), f"begins with event {start}"


def up_to_the_middle(trace: Trace, rng: random.Random) -> tuple[Trace, str]:
    """Leave out the end."""
    end = rng.randrange(len(trace) + 1)
    return trace[:end], f"ends with event {end}"


def with_a_gap(trace: Trace, rng: random.Random) -> tuple[Trace, str]:
    """Leave out one to two hundred events in the middle."""
    start, length = rng.randrange(len(trace) + 1), rng.choice((1, 2, 10, 200))
    return trace[:start] + trace[start + length :], f"{length} missing from event {start}"


def without_last_words(trace: Trace, rng: random.Random) -> tuple[Trace, str]:
    """Leave out what a node wrote last before it died: a log that was never flushed."""
    length = rng.choice((1, 5, 40, 300))
    kept = [event for _, life in groupby(trace, lambda event: event.inc) for event in list(life)[:-length]]
    return kept, f"the last {length} events of each life missing"


def with_repetitions(trace: Trace, rng: random.Random) -> tuple[Trace, str]:
    """Let events stand there twice, each at once or a piece once more behind itself."""
    start, length = rng.randrange(len(trace) + 1), rng.choice((1, 1, 3, 50))
    return trace[: start + length] + trace[start:], f"{length} twice from event {start}"


def without_anything(trace: Trace, rng: random.Random) -> tuple[Trace, str]:
    """Leave all of it out."""
    return [], "no trace"


def by_another_clock(trace: Trace, rng: random.Random) -> tuple[Trace, str]:
    """Let the node's clock be up to a minute ahead."""
    ahead = rng.randrange(60 * SECOND)
    moved = [replace(event, mono=event.mono + ahead, wall=event.wall + ahead) for event in trace]
    return moved, f"clock {ahead / SECOND:.3f} s ahead"


def numbered(trace: Trace) -> Trace:
    """Return the events with numbers that leave no gap."""
    found: Trace = []
    for _, life in groupby(trace, lambda event: event.inc):
        lines = [list(line) for _, line in groupby(life, lambda event: event.lc)]
        found += [
            replace(event, lc=number, part=(place, len(line)))
            for number, line in enumerate(lines, 1)
            for place, event in enumerate(line, 1)
        ]
    return found


def _of(event: TraceEvent) -> str:
    ((_, of), *_) = TraceContents.of([[event]]).kinds[event.node] - {("state", "vote")}
    return of or ""


Way = Callable[[Trace, random.Random], tuple[Trace, str]]
WAYS: tuple[Way, ...] = (  # carried out in this order: what nobody wrote is not numbered, what was lost is
    without_a_kind, without_a_kind, without_a_field, from_the_middle, up_to_the_middle, with_a_gap,
    without_last_words, with_repetitions, without_anything, by_another_clock,
)  # fmt: skip
EVERYWHERE = frozenset({without_a_kind, without_a_field, without_last_words})
"""What a system does on all nodes as a rule."""
MESSAGES = ("RV", "RVR", "PV", "PVR", "AE", "AER", "IS", "ISR", "TN", "RI", "RIR", "FW", "FWR")
KINDS = (
    *(("send", kind) for kind in MESSAGES), *(("recv", kind) for kind in MESSAGES),
    ("persist", "meta"), ("persist", "log"), ("persist", "snap"),
    *((name, None) for name in (
        "recover", "append", "truncate", "commit", "apply", "config", "term_changed", "vote_granted", "stop",
        "become_candidate", "become_follower", "become_leader", "snapshot_taken", "snapshot_installed",
        "client_submit", "client_reply", "read_index", "read_served",
    ) for _ in range(2)),
)  # fmt: skip
