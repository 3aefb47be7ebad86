"""How long leaders used their leases: tells a lease that is too long from one that begins late, or never ends."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from capsize.trace.events import TraceEvent
from capsize.trace.rounds import NO_ROUND, Rounds
from capsize.trace.seeking_reader import Traces

MS = 1_000_000


class Read(NamedTuple):
    """A read at a leader, and the age of the newest round that a majority had answered."""

    leased: bool
    since_sent_ns: int
    since_answered_ns: int


def lease_use(traces: Traces) -> str:
    """Return the oldest lease that was used, and whether any was seen to end; "" if the traces do not show it."""
    reads = [read for events in traces.leaderships(["AE", "AER", "read_index"]) for read in _reads(events)]
    leased = [read for read in reads if read.leased]
    if not leased:
        return ""
    sent_ns, answered_ns = max(read.since_sent_ns for read in leased), max(read.since_answered_ns for read in leased)
    text = (
        f"In this run, leaders used a lease until {sent_ns // MS:,} ms after its round began, and until "
        f"{answered_ns // MS:,} ms after a majority had answered."
    )
    if ended := [read.since_answered_ns for read in reads if not read.leased and read.since_answered_ns > answered_ns]:
        return f"{text} Leases did end: {min(ended) // MS:,} ms after the answers, a read needed a new round."
    return f"{text} No leader got a later read, so the run does not show when a lease ends."


def _reads(events: Sequence[TraceEvent]) -> Iterator[Read]:
    """Yield the reads of one leadership."""
    rounds = Rounds()
    confirmed, confirmed_ns = NO_ROUND, 0
    for event in events:
        message, voters, number = event.message, event.state.cfg or (), event.message.whole("round")
        if event.ev == "send" and number is not None:
            rounds.note_sent(number, event)
        elif event.ev == "recv" and number is not None and message.get("term") == event.state.term:
            rounds.note_answer(number, message.text("from"))
            if (newest := rounds.confirmed(event)) > confirmed:
                confirmed, confirmed_ns = newest, event.at_ns
        elif event.ev == "read_index" and confirmed in rounds.began and len(voters) > 1:
            began_ns = rounds.began[confirmed].at_ns
            yield Read(bool(event.extra.get("lease")), event.at_ns - began_ns, event.at_ns - confirmed_ns)
