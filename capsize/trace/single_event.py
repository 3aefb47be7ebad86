"""Read one event of a trace by itself, without the events before it, and without failing on damaged fields."""

from collections.abc import Mapping
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.trace.events import Entry, NodeState, Position, TraceEvent

MAX_NUMBER = 1 << 53
"""Greater terms and indices count as damaged: a browser could not show them."""


def read_event(recorded: Mapping[str, Any], at_ns: int = 0) -> TraceEvent:
    """Return an object of a trace file as an event at `at_ns` of the run. A malformed field is empty.

    Its state has only the fields that this object shows (`TraceEvent.shows`).

    >>> event = read_event({"ev": "commit", "st": {"commit": 7, "last": "damaged"}, "e": [3]})
    >>> event.state.commit, event.state.last, event.shows("term"), event.entries()
    (7, None, False, [])
    """
    fields = JsonObject(recorded)
    shown, items = fields.child("st"), fields.children("e")
    return TraceEvent(
        node=fields.text("node"),
        inc=fields.whole("inc") or 0,
        lc=fields.whole("lc") or 0,
        ev=fields.text("ev"),
        state=read_state(shown),
        msg=fields.child("msg"),
        e=items,
        h=fields.text("h") or None,
        x=fields.child("x"),
        mono=at_ns,
        wall=0,
        parsed=[_entry(item) for item in items if _number(item.get("i")) is not None],
        shown=shown,
    )


def read_state(shown: Mapping[str, Any]) -> NodeState:
    """Return the state in an event's "st"."""
    get = shown.get
    vote, role, cfg = get("vote"), get("role"), get("cfg")
    return NodeState(
        _number(get("term")) or 0,
        None if vote is None else str(vote),
        None if role is None else str(role),
        _number(get("commit")),
        _number(get("applied")),
        _position(get("last")),
        _position(get("base")),
        _position(get("dur")),
        tuple(map(str, cfg)) if isinstance(cfg, list | tuple) else None,
    )


def _entry(item: JsonObject) -> Entry:
    term, kind = _number(item.get("t")) or 0, item.text("k") or "cmd"
    return Entry(item["i"], term, item.text("h") or None, kind, item.text("cid") or None, item.whole("seq"))


def _number(value: object) -> int | None:
    return value if type(value) is int and 0 <= value < MAX_NUMBER else None


def _position(value: Any) -> Position | None:
    if not isinstance(value, list | tuple) or len(value) != 2 or _number(value[0]) is None:
        return None
    return value[0], _number(value[1]) or 0
