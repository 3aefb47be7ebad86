"""Find the events near another one in the nodes' traces."""

from collections.abc import Callable

from capsize.trace.events import TraceEvent
from capsize.trace.reader import MAX_LINES
from capsize.trace.replay import LATEST
from capsize.trace.seeking_reader import Traces
from capsize.trace.single_event import read_event

SAME_INSTANT, NEAR_NS, SECOND_NS, FAR_NS = 0, 100_000_000, 1_000_000_000, 8_000_000_000
"""How far from an event its neighbours are searched. Most are near, so the search widens step by step."""
Wanted = Callable[[TraceEvent], object]


class Trail:
    """Finds events near another one. All events are on the clock of the run."""

    def __init__(self, traces: Traces) -> None:
        self.traces = traces

    def before(self, event: TraceEvent, wanted: Wanted, within_ns: int = FAR_NS) -> TraceEvent | None:
        """Return the node's last wanted event before this one."""
        for reach_ns in (SAME_INSTANT, NEAR_NS, SECOND_NS, FAR_NS):
            if reach_ns > within_ns:
                break
            near = self.traces.between(event.at_ns - reach_ns, event.at_ns, node=event.node)
            if len(near) >= MAX_LINES:  # the end of the period was not read
                break
            if earlier := [other for other in near if other.order < event.order and wanted(other)]:
                return earlier[-1]
        return None

    def until(self, node: str, at_ns: int, wanted: Wanted, within_ns: int = FAR_NS) -> TraceEvent | None:
        """Return a node's last wanted event up to a time."""
        return self.before(read_event({"node": node, "inc": LATEST}, at_ns), wanted, within_ns)

    def after(self, event: TraceEvent, wanted: Wanted) -> TraceEvent | None:
        """Return the node's next wanted event, within a second."""
        near = self.traces.between(event.at_ns, event.at_ns + SECOND_NS, node=event.node)
        return next((other for other in near if other.order > event.order and wanted(other)), None)

    def sending(self, arrival: TraceEvent) -> TraceEvent | None:
        """Return the event in which the message of an arrival was sent."""
        return self.traces.find_message(arrival.message.text("from"), "send", arrival.message.text("id"), arrival.at_ns)

    def came_before(self, arrival: TraceEvent, sent: TraceEvent) -> bool:
        """Return whether the message of an arrival had reached its node before: a network may repeat it much later."""
        first = self.traces.find_message(arrival.node, "recv", arrival.message.text("id"), sent.at_ns)
        return first is not None and first.order < arrival.order
