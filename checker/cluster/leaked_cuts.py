"""Finds the cuts that may have leaked, because the nodes talk past the proxy of the local backend.

A leak depends on the addresses that the nodes know at the moment, and a probe can miss it. So one leak puts all cuts
of a test in doubt, also those that have landed.
"""

from dataclasses import dataclass

from capsize.checker.cluster.probe_text import BYPASSED, in_a_sentence
from capsize.history.cluster.timeline import RecordedFault, Timeline
from capsize.history.json_object import JsonObject

PROXY_BYPASSED = "proxy-bypassed"
"""The line for a leak that was seen apart from a cut, perhaps by an earlier test."""


@dataclass(frozen=True, slots=True)
class Leak:
    """`cuts` are all faults of the test that act on links, in their order. `reason` has the cause and the remedy."""

    reason: str
    cuts: tuple[RecordedFault, ...]

    def cuts_within(self, scenario: object) -> list[RecordedFault]:
        """Return the cuts of the scenario with this id; for None, those that belong to no scenario."""
        return [cut for cut in self.cuts if cut.within == (None if scenario is None else str(scenario))]


def find_leak(timeline: Timeline) -> Leak | None:
    """Return None if no leak is known, or if the test has cut no link."""
    faults = timeline.faults.values()
    leaking = [line for fault in faults for line in fault.lines if line.detail.get(BYPASSED)]
    reasons = [in_a_sentence(line.detail) for line in leaking]
    reasons += [JsonObject.of(line.value).text("reason") for line in timeline.lines(PROXY_BYPASSED)]
    if not reasons:
        return None
    cuts = [fault for fault in faults if _acts_on_links(fault) or any(line in leaking for line in fault.lines)]
    return Leak(reasons[0], tuple(sorted(cuts, key=lambda cut: cut.start_ns))) if cuts else None


def _acts_on_links(fault: RecordedFault) -> bool:
    return fault.facts.layer in ("links", "packets") and "intend" in fault.last
