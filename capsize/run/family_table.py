"""The table of a default campaign: how often each family of faults landed, and what the others would need."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from capsize.history.health_figures import HealthFigures
from capsize.nemesis.families import TYPICAL_FAULTS, family_of
from capsize.test.runner import Finished


@dataclass(frozen=True, slots=True)
class FamilyRow:
    """One family of faults on one system."""

    system: str
    family: str
    landed: int
    needs: str | None
    """What would test it; None if it landed."""


def count_families(tests: Iterable[Finished]) -> list[FamilyRow]:
    """Return the rows of each system that had a run with default faults; families that landed come first."""
    by_system: dict[str, list[Finished]] = {}
    for test in tests:
        by_system.setdefault(test.config.system, []).append(test)
    return [row for own in by_system.values() if any(run.families for run in own) for row in _count(own)]


def _count(runs: Sequence[Finished]) -> list[FamilyRow]:
    landed = Counter[str | None]()
    for run in runs:
        for name, counts in HealthFigures.of(run.verdict.figures).faults.items():
            landed[family_of(name)] += counts.landed
    rows: list[FamilyRow] = []
    for family, faults in TYPICAL_FAULTS.items():
        reasons = [run.families[family] for run in runs if run.families]
        if landed[family]:
            needs = None
        elif all(reasons):
            needs = reasons[0]
        elif family in landed:
            needs = "it was scheduled, but did not land; the run's report says why"
        else:
            needs = f"not in these runs; use --faults {' or '.join(faults)}"
        rows.append(FamilyRow(runs[0].config.system, family, landed[family], needs))
    return sorted(rows, key=lambda row: not row.landed)
