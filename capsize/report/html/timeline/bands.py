"""The bands above the timeline: one for each fault, but one for all faults of messages that overlap.

A simulated run disturbs each kind of message by a fault of its own, mostly for the whole load.
"""

from collections.abc import Sequence
from typing import Any

from capsize.history.cluster.timeline import SCENARIO
from capsize.history.json_object import JsonObject
from capsize.report.html.timeline.faults import REACHED, FaultRow
from capsize.report.rows import skip_text


def bands(faults: Sequence[FaultRow], last_us: int) -> list[dict[str, Any]]:
    """Return the bands in order of their start, as JSON for the page; `faults` have that order, too."""
    return [_band(group, last_us) for group in grouped(faults)]


def grouped(faults: Sequence[FaultRow]) -> list[list[FaultRow]]:
    """Return the faults of each band."""
    groups: list[list[FaultRow]] = []
    network: list[FaultRow] = []
    skipped: list[FaultRow] = []
    for fault in faults:
        overlaps = (other.healed_us is None or other.healed_us >= fault.start_us for other in network)
        if _disturbs_messages(fault) and any(overlaps):
            network.append(fault)
        elif fault.state == "skipped" and skipped and skipped[0].start_us == fault.start_us:
            skipped.append(fault)
        else:
            groups.append([fault])
            network = groups[-1] if _disturbs_messages(fault) else network
            skipped = groups[-1] if fault.state == "skipped" else skipped
    return groups


def _disturbs_messages(fault: FaultRow) -> bool:
    return fault.landed and fault.facts.layer == "messages"


def _band(group: Sequence[FaultRow], last_us: int) -> dict[str, Any]:
    first = group[0]
    unhealed_us = last_us if first.landed else first.start_us
    end_us = max(unhealed_us if fault.healed_us is None else fault.healed_us for fault in group)
    name, text = first.name, " ".join([first.name, *first.targets])
    if _disturbs_messages(first):
        name, text = "network", f"network: {_disturbances([JsonObject(fault.plan) for fault in group])}"
    elif first.step is not None:
        text = f"scenario {text}" if first.step == SCENARIO else text
        text = text if first.state == REACHED else f"{text} ({first.state})"
    elif first.facts.skips_time and first.landed:
        text = skip_text(name, first.plan)
    elif first.state == "skipped":
        text = f"– skipped: {text if len(group) == 1 else f'{len(group)} faults'}"
    elif not first.landed:
        text = f"✗ {first.state}: {text}"
    # What lasts for most of the run is no event: its shade would hide those of the others.
    quiet = _disturbs_messages(first) and 2 * (end_us - first.start_us) > last_us
    is_request = (
        first.facts.layer == "request" and first.step != SCENARIO
    )  # such as a snapshot: normal work, and there are many
    return {
        "name": name,
        "text": text,
        "start": first.start_us,
        "end": end_us,
        "landed": first.landed or first.step is not None,  # otherwise it is drawn as a failure
        "skipped": first.state == "skipped",
        "request": is_request,
        "shades": first.landed and not quiet and first.facts.layer != "request",
        "targets": sorted({node for fault in group for node in fault.targets}),
    }


def _disturbances(plans: Sequence[JsonObject]) -> str:
    """Return the worst that happens to any kind of message: "delayed up to 1,500 ms, up to 30 % doubled"."""
    parts: list[str] = []
    if late_ms := max((plan.number("delay_ms") or 0) + (plan.number("jitter_ms") or 0) for plan in plans):
        parts.append(f"delayed up to {late_ms:,.0f} ms")
    for key, word in (("duplicate", "doubled"), ("loss", "lost")):
        if share := max(plan.number(key) or 0 for plan in plans):
            parts.append(f"up to {100 * share:.0f} % {word}")
    if single := sum(plan.whole("messages") or 0 for plan in plans):
        parts.append(f"{single:,} lost, late or doubled")
    return ", ".join(parts) or "messages disturbed"
