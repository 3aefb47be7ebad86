"""What `timeline.html.j2` shows beside the script's drawings: whether there are plots, and the table of faults."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from capsize.history.columns import History
from capsize.report.page.bands import bands, grouped
from capsize.report.page.faults import RECORDED, FaultRow, measure_effects
from capsize.report.page.imported import time_text

FEWEST_PLOTTED = 30
"""With fewer operations, the timeline shows all that the plots could."""
STATES = {
    "healed": "✓ landed, healed", "landed": "✓ landed", "heal not proven": "✓ landed, ✗ heal not proven",
    "skipped": "– skipped", RECORDED: "recorded, not proven",
}  # fmt: skip


@dataclass(frozen=True, slots=True)
class BandRow:
    """The table's row for one band. `whole` stands for all its `faults` together; `does` describes their kind."""

    name: str
    state: str
    does: str
    start: str
    until: str
    whole: FaultRow
    faults: list[FaultRow]


@dataclass(frozen=True, slots=True)
class ShownTimeline:
    """`measured` is False if the history has no times, or their unit is a guess: then durations mean nothing."""

    measured: bool
    timed: bool
    plots: bool
    rows: list[BandRow]


def shown_timeline(history: History, faults: list[FaultRow]) -> ShownTimeline:
    measured = history.timed and not history.assumed_unit
    pairs = zip(bands(faults, history.last_ns // 1000), grouped(faults), strict=True)
    rows = [_row(band, group, history) for band, group in pairs]
    return ShownTimeline(measured, history.timed, measured and len(history) >= FEWEST_PLOTTED, rows)


def _row(band: dict[str, Any], group: list[FaultRow], history: History) -> BandRow:
    whole, name = group[0], band["name"]
    if len(group) > 1:
        healed = all(fault.healed_us is not None for fault in group)
        # One heal that is missing or not proven counts for the whole band.
        state = next((fault.state for fault in group if fault.state != "healed"), "healed")
        whole = replace(whole, targets=band["targets"], state=state, healed_us=band["end"] if healed else None)
        measure_effects([whole], history)
        name = name if whole.landed else f"{len(group)} faults"
    start, until = ("–" if us is None else time_text(history, us * 1000) for us in (whole.start_us, whole.healed_us))
    does = _does(whole) if len(group) == 1 else ""
    return BandRow(name, STATES.get(whole.state, f"✗ {whole.state}"), does, start, until, whole, group)


def _does(fault: FaultRow) -> str:
    """Return the fault's line in `capsize list faults`; "" for the fault of a user or of another tool."""
    if fault.state == RECORDED:
        return ""
    from capsize.nemesis.faults import FAULTS  # slow to load, and most files to check have no faults

    return FAULTS[fault.name].says() if fault.name in FAULTS else ""
