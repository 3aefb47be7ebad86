"""Find the events near another one in the nodes' traces."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.trace.reader import MAX_LINES, events_between, message_event
from capsize.trace.recording import Traces

REACH_NS = (0, 100_000_000, 1_000_000_000, 8_000_000_000)
"""How far from an event its neighbours are searched; most are near."""


def place_of(event: JsonObject) -> tuple[int, int]:
    """Return the boot and the number of an event: its node's own order."""
    return event.whole("inc") or 0, event.whole("lc") or 0


class Trail:
    """Finds events near another one in the traces. Each has its time of the run under "at"."""

    def __init__(self, traces: Traces) -> None:
        self.traces = traces

    def of(self, node: str, start_ns: int, end_ns: int) -> list[JsonObject]:
        files, origin = self.traces.files.get(node), self.traces.origin
        if not files or origin is None:
            return []
        events = events_between({node: files}, origin + start_ns, origin + end_ns, self.traces.shifts)
        return [JsonObject({**event, "at": event["mono"] - origin}) for event in events]

    def before(self, event: JsonObject, wanted: Callable[[JsonObject], Any], reach: int = 4) -> JsonObject | None:
        """Return the node's last wanted event before this one; with a `reach` of 1, only of the same instant."""
        for reach_ns in REACH_NS[:reach]:
            near = self.of(event.text("node"), event["at"] - reach_ns, event["at"])
            if len(near) >= MAX_LINES:  # the end of the period was not read
                break
            if found := [other for other in near if place_of(other) < place_of(event) and wanted(other)]:
                return found[-1]
        return None

    def after(self, event: JsonObject, wanted: Callable[[JsonObject], Any]) -> JsonObject | None:
        """Return the node's next wanted event, within a second."""
        near = self.of(event.text("node"), event["at"], event["at"] + REACH_NS[2])
        return next((other for other in near if place_of(other) > place_of(event) and wanted(other)), None)

    def sending(self, arrival: JsonObject) -> JsonObject | None:
        """Return the event in which the message of an arrival was sent."""
        sender, name = map(arrival.child("msg").text, ("from", "id"))
        if not name or sender not in self.traces.files:
            return None
        offset_ns = self.traces.offset_ns(sender)
        event = message_event(self.traces.files[sender], "send", name, arrival["at"] - offset_ns)
        return None if event is None else JsonObject({**event, "node": sender, "at": event["mono"] + offset_ns})

    def came_before(self, arrival: JsonObject, sent: JsonObject) -> bool:
        """Return whether the message of an arrival had reached its node before: a network may repeat it much later."""
        node, name = arrival.text("node"), arrival.child("msg").text("id")
        first = message_event(self.traces.files.get(node, ()), "recv", name, sent["at"] - self.traces.offset_ns(node))
        return first is not None and place_of(JsonObject(first)) < place_of(arrival)
