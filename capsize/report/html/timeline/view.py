"""What `timeline.html.j2` shows beside the script's drawings: whether there are plots, and the table of faults."""

from dataclasses import dataclass, replace
from typing import Any

from capsize.history.cluster.timeline import Timeline
from capsize.history.columns import History
from capsize.report.html.imported import time_text
from capsize.report.html.timeline.bands import bands, grouped
from capsize.report.html.timeline.experiments import Experiment, experiments_of
from capsize.report.html.timeline.faults import CUT_SHORT, NOT_REACHED, REACHED, RECORDED, FaultRow, measure_effects
from capsize.report.html.timeline.groups import GroupRow, group_rows
from capsize.text.formatting import name_text, visible

FEWEST_PLOTTED = 30
"""With fewer operations, the timeline shows all that the plots could."""
STATES = {
    "healed": "✓ landed, healed",
    "landed": "✓ landed",
    "heal not proven": "✓ landed, ✗ heal not proven",
    "skipped": "– skipped",
    RECORDED: "recorded, not proven",
    REACHED: "✓ reached",
    NOT_REACHED: "– not reached",
    CUT_SHORT: "– the run ended first",
}
EFFECTS = {
    "silence_us": "longest gap without a write",
    "leader_after_us": "new leader after",
    "recovery_us": "first write after heal",
    "target_recovery_us": "… on these nodes",
}


@dataclass(frozen=True, slots=True)
class BandRow:
    """The table's row for one band. `whole` stands for all its `faults` together; `does` describes their kind."""

    name: str
    state: str
    settings: str
    does: str
    start: str
    until: str
    whole: FaultRow
    faults: list[FaultRow]


@dataclass(frozen=True, slots=True)
class ShownTimeline:
    """`effects` are the table's columns of durations that some row has: field of `FaultRow` -> title."""

    effects: dict[str, str]
    timed: bool
    plots: bool
    rows: list[BandRow]
    experiments: list[Experiment]
    groups: list[GroupRow]


def shown_timeline(history: History, faults: list[FaultRow], reads: frozenset[str]) -> ShownTimeline:
    """Return the section. Without times, or if their unit is a guess, it has neither plots nor durations."""
    measured = history.timed and not history.assumed_unit
    pairs = zip(bands(faults, history.last_ns // 1000), grouped(faults), strict=True)
    rows = [_row(band, group, history, reads) for band, group in pairs]
    known = [name for name in EFFECTS if measured and any(getattr(row.whole, name) is not None for row in rows)]
    effects = {name: EFFECTS[name] for name in known}
    has_plots = measured and len(history) >= FEWEST_PLOTTED
    return ShownTimeline(
        effects,
        history.timed,
        has_plots,
        rows,
        experiments_of(Timeline.of(history)),
        group_rows(history, faults, reads),
    )


def _row(band: dict[str, Any], group: list[FaultRow], history: History, reads: frozenset[str]) -> BandRow:
    whole, name = group[0], band["name"]
    if len(group) > 1:
        healed = all(fault.healed_us is not None for fault in group)
        # One heal that is missing or not proven counts for the whole band.
        state = next((fault.state for fault in group if fault.state != "healed"), "healed")
        whole = replace(whole, targets=band["targets"], state=state, healed_us=band["end"] if healed else None)
        whole.group = whole.group_writes = None
        measure_effects([whole], history, reads)
        name = name if whole.landed else f"{len(group)} faults"
    start, until = ("–" if us is None else time_text(history, us * 1000) for us in (whole.start_us, whole.healed_us))
    settings, does = (_settings(whole), _does(whole)) if len(group) == 1 else ("", "")
    return BandRow(name, STATES.get(whole.state, f"✗ {whole.state}"), settings, does, start, until, whole, group)


def _settings(fault: FaultRow) -> str:
    """Return the settings of a fault that are not empty or zero: "shape ring, delay_ms 20"."""
    given = ((name, value) for name, value in fault.plan.items() if value and name not in ("fault", "target"))
    return visible(", ".join(f"{name} {name_text(value, 80)}" for name, value in given))


def _does(fault: FaultRow) -> str:
    """Return the fault's line in `capsize list faults`; "" for the fault of a user or of another tool."""
    if fault.state == RECORDED:
        return ""
    from capsize.nemesis.faults import FAULTS  # slow to load, and most files to check have no faults
    from capsize.nemesis.scenario import built_in_scenario

    if fault.step is not None:
        scenario = built_in_scenario(fault.name)
        return scenario.says() if scenario else ""
    return FAULTS[fault.name].says() if fault.name in FAULTS else ""
