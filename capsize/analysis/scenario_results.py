"""The result of each scenario of a run, as the figure `scenarios` of its verdict has them."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from capsize.history.cluster.scenarios import FULL_FAULT
from capsize.history.json_object import JsonObject
from capsize.history.records import SparseRecord
from capsize.history.verdict import Verdict

FIGURE = "scenarios"


class Outcome(StrEnum):
    """If a scenario was played several times, the outcome that comes first here counts."""

    FAILED = "failed"
    UNKNOWN = "unknown"
    PASSED = "passed"
    WITHOUT_EVIDENCE = "without-evidence"
    MISSED = "missed"


class Unplayed(StrEnum):
    """Why a missed scenario was not played."""

    NO_TIME = "no-time"
    ENDED = "ended"
    """Its test ended first."""
    IMPOSSIBLE = "impossible"


@dataclass(frozen=True, slots=True)
class ScenarioResult(SparseRecord):
    """One line of the checklist. `name` is None for the failure of a test that is no single scenario."""

    name: str | None
    outcome: Outcome
    reason: str | None = None
    """Why it failed, is unknown, or was missed."""
    seconds: float = 0.0
    is_reached: bool = False
    unplayed: Unplayed | None = None
    lacks: tuple[str, ...] = ()
    """The fields of `status`, or "disk", that would have shown its state."""
    crashed_at: tuple[str, ...] = ()
    crash_points: tuple[str, ...] = ()
    is_hidden: bool = False
    """Whether snapshots have hidden its state."""
    wants_snapshots: bool = False
    anomaly: str | None = None
    """The name of its failure, as `--ignore` takes it. Failures with the same name are grouped."""
    known_bug: str | None = None

    @classmethod
    def from_json(cls, stored: JsonObject) -> ScenarioResult:
        """Return what `to_json` wrote. An outcome of a later release counts as unknown."""
        outcome = next((each for each in Outcome if each == stored.text("outcome")), Outcome.UNKNOWN)
        unplayed = next((each for each in Unplayed if each == stored.text("unplayed")), None)
        return stored.read(cls, outcome=outcome, unplayed=unplayed)


def combine(results: Iterable[ScenarioResult]) -> list[ScenarioResult]:
    """Return one result for each scenario, in the order of their first results, and then the further failures.

    Of equal outcomes the later one counts, unless the scenario was not played that time. But no failure is replaced.
    The further ones are those without a scenario, and those of a scenario that has first failed in another way.
    """
    best: dict[str, ScenarioResult] = {}
    further: list[ScenarioResult] = []
    for result in results:
        if result.name is None:
            further.append(result)
        elif (first := best.get(result.name)) is not None and first.outcome == Outcome.FAILED:
            known = {each.anomaly for each in (first, *further) if each.name == result.name}
            if result.outcome == Outcome.FAILED and result.anomaly not in known:
                further.append(result)
        elif first is None or _rank(result) <= _rank(first):
            best[result.name] = result
    return [*best.values(), *further]


def _rank(result: ScenarioResult) -> tuple[int, bool]:
    return list(Outcome).index(result.outcome), result.unplayed is not None


def figure_of(results: Sequence[ScenarioResult]) -> dict[str, Any]:
    """Return the keys of the figure that list scenarios."""
    reached = list(dict.fromkeys(each.name for each in results if each.is_reached))
    unreached = [each for each in results if each.name is not None and each.name not in reached]
    tried = [each for each in unreached if each.unplayed in (None, Unplayed.ENDED)]
    return {
        "reached": reached,
        "not_reached": {each.name: each.reason or _describe_end(each) for each in tried},
        "left": [each.name for each in unreached if each.unplayed == Unplayed.NO_TIME],
        "impossible": {each.name: each.reason for each in unreached if each.unplayed == Unplayed.IMPOSSIBLE},
        "results": [each.to_json() for each in results],
    }


def _describe_end(result: ScenarioResult) -> str:
    return describe_lack(result.lacks) if result.lacks else "it did not come to its end"


def describe_lack(lacks: Sequence[str]) -> str:
    """Return what would give a scenario its evidence.

    >>> describe_lack(["last_index", "base_index", "disk"])
    'without evidence: that needs last_index and base_index in the status, and --disk fuse'
    """
    if FULL_FAULT in lacks:
        return "it reached its state only in a second try, with a weaker fault"
    in_status = " and ".join(name for name in lacks if name != "disk")
    needs = [f"{in_status} in the status"] if in_status else []
    needs += ["--disk fuse"] if "disk" in lacks else []
    return f"without evidence: that needs {', and '.join(needs)}"


def results_of(verdict: Verdict) -> list[ScenarioResult]:
    """Return the checklist of a verdict."""
    return list(map(ScenarioResult.from_json, JsonObject.of(verdict.figures.get(FIGURE)).children("results")))
