"""The table of crash points, for the pages of a run and of a hunt."""

from collections import Counter
from typing import NamedTuple

from capsize.history.cluster.crash_points import KnownPoints
from capsize.text.formatting import visible


class PointTable(NamedTuple):
    """Texts that are ready to show."""

    title: str
    rows: list[tuple[str, ...]]
    columns: tuple[str, ...] = ("point", "kills", "power losses", "seen after")


def point_table(known: KnownPoints) -> PointTable | None:
    """Return the table; None if no point is known."""
    rows: list[tuple[str, ...]] = []
    for point in known.points:
        crashes = (_by_state(known.crashes(point, power=power)) for power in (False, True))
        rows.append(tuple(visible(cell, 300) for cell in (point, *crashes, known.cause_of(point) or "")))
    return PointTable(f"Crash points: {known}", rows) if rows else None


def _by_state(crashes: Counter[str]) -> str:
    return ", ".join(f"{state} {number}" for state, number in crashes.most_common()) or "–"
