"""Whole traces of a correct Raft in which one fact is falsified: what a judge of traces has to notice."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from capsize.trace.events import TraceEvent

Events = list[TraceEvent]


def falsified(events: Sequence[TraceEvent], rng: random.Random, way: str) -> tuple[Events, str] | None:
    """Return the events with one fact of this kind falsified, and the event; None where there is nothing to falsify."""
    wanted, change = WAYS[way]
    places = [place for place, event in enumerate(events) if wanted(event)]
    if not places:
        return None
    place = rng.choice(places)
    changed = change(list(events), place)
    return None if changed is None else (changed, f"{way}: {events[place]}")


def _state(**fields: Callable[[Any], Any]) -> Callable[[Events, int], Events | None]:
    """Return what gives fields of one event's state other values."""

    def change(events: Events, place: int) -> Events:
        event = events[place]
        new = {name: make(getattr(event.state, name)) for name, make in fields.items()}
        events[place] = replace(event, state=event.state._replace(**new))
        return events

    return change


def _entry(name: str, make: Callable[[Any], Any]) -> Callable[[Events, int], Events | None]:
    """Return what changes the first entry of an event."""

    def change(events: Events, place: int) -> Events:
        event = events[place]
        first, *others = event.e
        events[place] = replace(event, e=[{**first, name: make(first.get(name))}, *others], parsed=None)
        return events

    return change


def _without_votes(events: Events, place: int) -> Events | None:
    """Let every vote that a leader was given be a refusal."""
    elected = events[place]
    if len(elected.state.cfg or ()) < 2:
        return None
    return [
        replace(event, msg={**event.msg, "granted": False})
        if event.ev == "recv" and event.node == elected.node and event.msg["type"] == "RVR" else event
        for event in events
    ]  # fmt: skip


def _other_members(events: Events, place: int) -> Events | None:
    """Let a follower read other members out of an entry than the others do, from then on."""
    taken = events[place]
    if taken.state.role == "L" or not taken.state.cfg:
        return None
    cfg = taken.state.cfg
    other = cfg[:-1] if len(cfg) > 1 else (*cfg, "n9")
    return [
        replace(event, state=event.state._replace(cfg=other))
        if event.node == taken.node and event.state.cfg == cfg and at >= place else event
        for at, event in enumerate(events)
    ]  # fmt: skip


def _twice(events: Events, place: int) -> Events:
    """Let something happen once more, with a number of its own."""
    event = events[place]
    later = [
        replace(other, lc=other.lc + 1) if (other.node, other.inc) == (event.node, event.inc) else other
        for other in events[place + 1 :]
    ]
    return [*events[: place + 1], replace(event, lc=event.lc + 1), *later]


def _is(name: str) -> Callable[[TraceEvent], bool]:
    return lambda event: event.ev == name and event.part == (1, 1)


def _forgotten(events: Events, place: int) -> Events | None:
    """Empty the log of a server whose disk has told in its last life, and in the same term, that it held one."""
    event = events[place]
    life = [one for one in events[:place] if (one.node, one.inc) == (event.node, event.inc - 1)]
    if (
        not any(one.ev == "persist" and one.x["what"] == "log" for one in life)
        or life[-1].state.term < event.state.term
    ):
        return None
    return _state(last=lambda _: (0, 0), base=lambda _: (0, 0), commit=lambda _: 0, applied=lambda _: 0)(events, place)


WAYS: dict[str, tuple[Callable[[TraceEvent], bool], Callable[[Events, int], Events | None]]] = {
    "a leader without votes": (_is("become_leader"), _without_votes),
    "a follower with other members": (lambda event: bool(event.ev == "config" and event.x["index"]), _other_members),
    "another payload": (_is("append"), _entry("h", lambda _: "0xbad")),
    "an entry of a later term": (_is("append"), _entry("t", lambda term: term + 1)),
    "another entry applied": (_is("apply"), _entry("h", lambda _: "0xbad")),
    "an entry applied twice": (_is("apply"), _twice),
    "another state": (_is("apply"), lambda events, place: [
        replace(event, h="0xbad") if at == place else event for at, event in enumerate(events)
    ]),
    "an older term": (lambda event: event.ev == "recv" and event.state.term > 1, _state(term=lambda term: term - 1)),
    "a term forgotten": (
        lambda event: event.ev == "recover" and event.state.term > 0, _state(term=lambda _: 0, vote=lambda _: None)
    ),
    "entries forgotten": (
        lambda event: event.ev == "recover" and (event.state.last or (0, 0))[0] > 0,
        _forgotten,
    ),
    "a lower commit index": (
        lambda event: event.ev == "send" and (event.state.commit or 0) > 0, _state(commit=lambda commit: commit - 1)
    ),
    "a disk that lags behind": (
        lambda event: event.ev == "send" and event.msg["type"] == "AER" and event.msg.get("idx", 0) > 0,
        _state(dur=lambda _: (0, 0)),
    ),
}  # fmt: skip
"""Name -> which events it can be done to, and how."""
