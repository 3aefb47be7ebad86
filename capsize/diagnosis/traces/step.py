"""One step in the short account of an anomaly."""

from dataclasses import dataclass
from typing import Literal

from capsize.diagnosis.traces.event_text import event_text, state_text
from capsize.text.formatting import visible
from capsize.trace.events import TraceEvent

Kind = Literal["violation", "proof", "context"]


@dataclass(frozen=True)
class FailureStep:
    """One thing that happened on a node, at a time of the run. A wrong response is a "violation", too."""

    node: str
    at_ns: int
    kind: Kind
    text: str
    facts: str = ""
    """The node's state, or where the response came from."""
    order: tuple[int, int] = (0, 0)
    """`TraceEvent.order`; (0, 0) if the step is not an event of a trace."""


def step_of(event: TraceEvent, kind: Kind) -> FailureStep:
    return FailureStep(visible(event.node), event.at_ns, kind, event_text(event), state_text(event), event.order)
