"""What the tests of a hunt have tried, and which faults and workloads do not work with their system."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from capsize.analysis import scenario_results
from capsize.history import store
from capsize.history.cluster.crash_points import KnownPoints
from capsize.history.cluster.scenarios import EVERY_NODE
from capsize.history.cluster.stored_timeline import read_timeline
from capsize.history.cluster.timeline import SCENARIO
from capsize.history.health_figures import HealthFigures
from capsize.history.json_object import JsonObject
from capsize.history.records import Record
from capsize.nemesis.families import family_of
from capsize.nemesis.parts import is_generated_name
from capsize.nemesis.scenario import SCENARIOS, built_in_scenario
from capsize.run.generator.generated_plays import GeneratedPlays
from capsize.run.workload_check import WORKLOAD_REMEDY
from capsize.text.formatting import count

MAX_MISSES = 5
"""A fault that never landed in this many tries is left out."""
MAX_UNHEALED_RUNS = 2
"""So is a fault that was never healed, and has spoiled this many tests."""
MAX_FUTILE_RUNS = 2
"""So is a workload, if each of its first tests had a kind of operation that failed `MIN_FAILURES` times, and always."""
MIN_FAILURES = 20
FAULT_REMEDY = "`capsize doctor` checks the adapter's hooks; default_faults.without skips a fault"


@dataclass(slots=True)
class Tried(Record):
    """Counts over all tests on real nodes."""

    landed: Counter[str] = field(default_factory=Counter[str])
    missed: Counter[str] = field(default_factory=Counter[str])
    """Faults by name."""
    runs: Counter[str] = field(default_factory=Counter[str])
    futile_runs: Counter[str] = field(default_factory=Counter[str])
    """Tests by workload."""
    unknown_runs: int = 0
    operations: int = 0
    left_out_faults: dict[str, str] = field(default_factory=dict[str, str])
    left_out_workloads: dict[str, str] = field(default_factory=dict[str, str])
    """Each with its reason and remedy."""
    healed: set[str] = field(default_factory=set[str])
    """The faults whose heal has worked at least once."""
    unhealed_runs: Counter[str] = field(default_factory=Counter[str])
    """By fault, the tests in which its heal failed."""
    crash_points: KnownPoints = field(default_factory=KnownPoints, kw_only=True)
    generated: GeneratedPlays = field(default_factory=GeneratedPlays, kw_only=True)

    def add(self, run: Path, workload: str) -> list[str]:
        """Count a stored test; return a sentence for each thing that is left out from now on. Raises StoreError."""
        verdict = JsonObject.of(store.read_json(run / store.VERDICT))
        health = HealthFigures.of(verdict.child("figures"))
        self.operations += health.operations or 0
        checklist = verdict.child("figures").child(scenario_results.FIGURE).children("results")
        self.generated.add_test(map(scenario_results.ScenarioResult.from_json, checklist))
        return [*self._add_workload(workload, health.outcomes), *self.add_faults(run)]

    def _add_workload(self, workload: str, outcomes: Mapping[str, Any]) -> list[str]:
        self.runs[workload] += 1
        failing = [f for f, by in outcomes.items() if not by.get("ok") and sum(by.values()) >= MIN_FAILURES]
        if not failing:
            self.left_out_workloads.pop(workload, None)
            return []
        self.futile_runs[workload] += 1
        if (
            workload in self.left_out_workloads
            or not MAX_FUTILE_RUNS <= self.futile_runs[workload] == self.runs[workload]
        ):
            return []
        self.left_out_workloads[workload] = f"no {failing[0]} operation succeeded; {WORKLOAD_REMEDY}"
        return [f"{workload}: {self.left_out_workloads[workload]}"]

    def add_faults(self, run: Path) -> list[str]:
        """Count only the faults of a stored test; return a sentence for each that turns out not to work."""
        reasons: dict[str, str] = {}
        timeline = read_timeline(run / store.HISTORY)
        faults = [fault for fault in timeline.faults.values() if fault.step is None and fault.within is None]
        scenarios = [fault for fault in timeline.faults.values() if fault.step == SCENARIO and fault.name != EVERY_NODE]
        if self.generated.possible:  # there are thousands, and `generated` counts them
            scenarios = [each for each in scenarios if each.name in SCENARIOS or not is_generated_name(each.name)]
        played = [scenario for scenario in scenarios if "intend" in scenario.last]
        faults += played
        self.crash_points += KnownPoints.of(timeline)
        self.healed.update(fault.name for fault in faults if fault.landed and fault.healed)
        self.unhealed_runs.update({fault.name for fault in faults if fault.healed is False})
        never_healed = {
            name: f"its heal failed every time, in {runs} tests; {FAULT_REMEDY}"
            for name, runs in self.unhealed_runs.items()
            if runs >= MAX_UNHEALED_RUNS and name not in self.healed
        }
        for fault in faults:
            if fault.landed:
                self.landed[fault.name] += 1
                if fault.name not in never_healed:
                    self.left_out_faults.pop(fault.name, None)
            elif "intend" in fault.last or fault.name not in reasons:  # steps without a target or a turn count once
                self.missed[fault.name] += 1
                error = next((line.detail.get("error") for line in fault.errors), "its probe saw no effect")
                reasons.setdefault(fault.name, fault.skipped or str(error))
        new = {
            name: f"it never landed in {self.missed[name]} tries ({reason}); {FAULT_REMEDY}"
            for name, reason in reasons.items()
            if self.missed[name] >= MAX_MISSES and not self.landed[name] and name not in self.left_out_faults
        }
        new |= {name: reason for name, reason in never_healed.items() if name not in self.left_out_faults}
        self.left_out_faults |= new
        return [f"{name}: {reason}" for name, reason in new.items()]

    def summary(self) -> list[tuple[str, str]]:
        """Return labels and texts that say what was tried, and how often."""
        if not self.runs:
            return []
        families = Counter[str]()
        for name, landed in self.landed.items():
            families["scenarios" if built_in_scenario(name) else family_of(name) or name] += landed
        rows = [("load", f"{count(self.operations, 'operation')}; tests: {_list_counts(self.runs)}")]
        if families:
            kinds = count(len(self.landed), "kind")
            rows.append(("faults", f"{families.total():,} landed, of {kinds}: {_list_counts(families)}"))
        if covered := self.generated.summary():
            rows.append(("covered", covered))
        if self.crash_points.seen:
            rows.append(("points", str(self.crash_points)))
        if left_out := [*self.left_out_workloads, *self.left_out_faults]:
            rows.append(("note", f"did not work with this system: {', '.join(left_out)}; hunt.json has the reasons"))
        return rows


def _list_counts(counts: Counter[str]) -> str:
    return ", ".join(f"{name} {number:,}" for name, number in counts.most_common())
