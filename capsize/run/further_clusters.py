"""Decides what a run plays on further clusters.

They play what a failure has left, what needs other options, and each scenario whose failure is in doubt. Each cluster
is a run of its own in the store. One of them gives the verdict, and its run.json lists them all.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from capsize.analysis.ignoring import Ignored
from capsize.analysis.scenario_checklist import MISSED_AGAIN
from capsize.analysis.scenario_results import FIGURE, Outcome, ScenarioResult, Unplayed, combine, results_of
from capsize.config import DEFAULT, RunConfig, is_given
from capsize.history.verdict import Axis, Verdict, validity_name
from capsize.nemesis.faults import find
from capsize.nemesis.scenario import Scenario
from capsize.run.plan.assignment import Assignment
from capsize.run.plan.planner import supports_workload
from capsize.run.plan.settings import vary_snapshots
from capsize.text.formatting import count

MAX_ALIKE = 3
"""A server that fails in the same way on this many clusters, before any fault, would fail on many more."""
MAX_NAMED = 4
MAX_ALONE = 3
"""How many scenarios a run plays alone. `shrink` can do that for the others."""


@dataclass(frozen=True, slots=True)
class NextCluster:
    """A cluster that is yet to be started."""

    config: RunConfig
    assignment: Assignment
    number: int = 1
    purpose: str | None = None
    """What a further cluster is for, in words."""
    is_again: bool = False
    """Whether it only plays scenarios again: alone, or with other options."""


@dataclass(frozen=True, slots=True)
class EndedCluster:
    """A cluster with its verdict. `config` has the options that capsize chose."""

    planned: NextCluster
    config: RunConfig
    folder: Path
    verdict: Verdict
    load_s: float
    has_faults_left: bool
    """Whether it ended before its random faults began."""
    is_coverage_excused: bool = False
    """Whether its coverage does not count: the next cluster has played what it left, or it only missed again."""

    @property
    def left(self) -> list[str]:
        """The scenarios that it did not play, because it ended first."""
        return [each.name for each in results_of(self.verdict) if each.name and each.unplayed == Unplayed.ENDED]

    @property
    def has_only_missed_again(self) -> bool:
        """Whether the one doubt about its coverage is that it reached none of the scenarios that it played again."""
        has_missed_again = self.verdict.figures.get(FIGURE, {}).get(MISSED_AGAIN) is True
        return has_missed_again and len(self.verdict.reasons(Axis.COVERAGE)) == 1


def _may_take_several(config: RunConfig) -> bool:
    """Return whether a run goes on after a failure: a default run does, and one of several scenarios, once each."""
    if config.schedule:
        return False
    if config.has_default_faults or len(config.faults) < 2 or is_given(config, "time_limit_s"):
        return config.faults == (DEFAULT,)
    return all(
        name not in (DEFAULT, "none") and issubclass(find(name, flag="--faults"), Scenario) for name in config.faults
    )


class FurtherClusters:
    """Start `first`. Pass each cluster that has ended to `after`, and start the one that it returns."""

    def __init__(self, config: RunConfig, ignore: Sequence[str] = ()) -> None:
        self._given, self._ignore = config, ignore
        self.may_take_several = _may_take_several(config)
        self.goes_on = self.may_take_several and not config.stop_at_anomaly
        """Whether a new cluster follows one that has ended early."""
        self.ended: list[EndedCluster] = []
        self.unfinished: str | None = None
        """Why no further cluster played what was left."""
        self._varied: set[bool] = set()
        """The values of `more` with which the snapshots have been varied."""
        self._alone: dict[int, str] = {}
        """The scenarios that were played alone, by the number of their cluster."""
        self._passes_failures = False
        """Whether an ignored bug shows on every cluster, so that the next one must go on in spite of it."""

    @property
    def first(self) -> NextCluster:
        """The first cluster."""
        ends_at_failure = self.goes_on and self._ends_at_failure(has_faults=self._given.has_default_faults)
        return NextCluster(self._given, Assignment(ends_at_failure=ends_at_failure))

    def _ends_at_failure(self, *, has_faults: bool) -> bool:
        """With --ignore the run may yet pass, so some cluster must get to its end: the one with the random faults."""
        return not self._given.ignores_anomalies or (has_faults and not self._passes_failures)

    def after(self, cluster: EndedCluster, *, signal: str = "") -> NextCluster | None:
        """Return the next cluster; None if the run is over. `signal` is the one that has interrupted the run."""
        self.ended.append(replace(cluster, is_coverage_excused=cluster.has_only_missed_again))
        has_left = bool(cluster.left) or cluster.has_faults_left
        if not self.may_take_several or (not self.goes_on and (has_left or cluster.verdict.valid is False)):
            return None
        if not signal:
            return self._continuation(cluster) if has_left else self._repetition() or self._trial_alone()
        if has_left or self._repetition() is not None:
            self.give_up(f"the run was interrupted ({signal})")
        return None

    def new_anomaly(self, verdict: Verdict) -> str | None:
        """Return the anomaly that a further cluster's screen should open with; None if that is its first one.

        A bug that shows from the first write on would otherwise head every screen.
        """
        earlier = {result.anomaly for each in self.ended for result in results_of(each.verdict)}
        failures = [result for result in results_of(verdict) if result.anomaly is not None]
        if not any(result.is_before_faults and result.anomaly in earlier for result in failures):
            return None
        return next((result.anomaly for result in failures if not result.is_before_faults), None)

    def give_up(self, reason: str) -> None:
        """Note that a further cluster is needed, but does not run."""
        self.unfinished = reason

    def _continuation(self, cluster: EndedCluster) -> NextCluster | None:
        anomaly, last = self._repeated_failure(), self.ended[-MAX_ALIKE:]
        if anomaly is not None and not self._is_ignored(cluster):
            self.give_up(f"{MAX_ALIKE} new clusters had {anomaly} before any fault")
            return None
        if anomaly is not None and not self._passes_failures:
            self._passes_failures = True
        elif len(last) == MAX_ALIKE and not any(map(_has_advanced, last)):
            self.give_up(f"{MAX_ALIKE} new clusters in a row ended before they had completed a scenario")
            return None
        left, has_faults = cluster.left, cluster.has_faults_left
        spent_s = sum(each.load_s for each in self.ended)
        has_failed = any(self._exit_code(each) == 1 for each in self.ended)
        if has_failed and is_given(self._given, "time_limit_s") and spent_s >= self._given.time_limit_s:
            self.give_up(f"the time limit of {self._given.time_limit_s:g} s was over")
            return None
        self.ended[-1] = replace(cluster, is_coverage_excused=True)
        config = cluster.planned.config
        if not config.has_default_faults:
            config = replace(config, faults=tuple(left))
        assignment = Assignment(frozenset(left), has_faults, self._ends_at_failure(has_faults=has_faults), spent_s)
        parts = [*([_list_names(left)] if left else []), *(["the random faults"] if has_faults else [])]
        return NextCluster(config, assignment, len(self.ended) + 1, ", and then ".join(parts), cluster.planned.is_again)

    def _repeated_failure(self) -> str | None:
        """Return the anomaly that the last cluster had before any fault, if enough others had it, too."""
        early = [_early_failures(cluster) for cluster in self.ended]
        return min((name for name in early[-1] if sum(name in each for each in early) >= MAX_ALIKE), default=None)

    def _repetition(self) -> NextCluster | None:
        """Return a cluster for the scenarios that may reach their state with fewer snapshots, or with more."""
        if not self._given.is_open_ended:
            return None
        first = self.ended[0].config
        results = combine(result for cluster in self.ended for result in results_of(cluster.verdict))
        for more in (False, True):
            names = [each.name for each in results if each.name and _needs_other_snapshots(each, more=more)]
            if more in self._varied or not names:
                continue
            self._varied.add(more)
            if options := vary_snapshots(first, {*self._given.options, *first.then}, supports_workload, more=more):
                config = replace(first, options={**first.options, **options}, then={})
                assignment = Assignment(frozenset(names), False, self._ends_at_failure(has_faults=False))
                values = " ".join(f"{name}={value}" for name, value in options.items())
                purpose = f"{_list_names(names)} again, with {values}"
                return NextCluster(config, assignment, len(self.ended) + 1, purpose, is_again=True)
        return None

    def _trial_alone(self) -> NextCluster | None:
        """Return a cluster for one scenario whose failure may be due to another one, or to a random fault."""
        if is_given(self._given, "time_limit_s") or len(self._alone) >= MAX_ALONE:
            return None
        for cluster in (each for each in self.ended if self._exit_code(each) == 1):
            for result in results_of(cluster.verdict):
                if result.is_in_doubt and result.name is not None and result.name not in self._alone.values():
                    number, config = len(self.ended) + 1, cluster.planned.config
                    self._alone[number] = result.name
                    config = config if config.has_default_faults else replace(config, faults=(result.name,))
                    assignment = Assignment(frozenset([result.name]), False, self._ends_at_failure(has_faults=False))
                    purpose = f"{result.name} alone, to see whether it causes {result.anomaly}"
                    return NextCluster(config, assignment, number, purpose, is_again=True)
        return None

    def _is_ignored(self, cluster: EndedCluster) -> bool:
        ignored = Ignored.of(cluster.verdict, self._ignore)
        return bool(ignored.names) and not ignored.left

    def _exit_code(self, cluster: EndedCluster) -> int:
        """Return what one cluster means for the run. A default run may miss a scenario, and also miss it again."""
        verdict = cluster.verdict
        is_rest_valid = all(finding.valid is True for axis, finding in verdict.axes.items() if axis != Axis.COVERAGE)
        if cluster.has_only_missed_again and is_rest_valid:
            return 0
        return Ignored.of(verdict, self._ignore, is_coverage_excused=cluster.is_coverage_excused).exit_code

    @property
    def deciding(self) -> int:
        """The index of the cluster that gives the verdict: the first that failed, is unknown, or passes by --ignore."""
        severity = {1: 0, 2: 1, 0: 2}
        ranks = [(severity[self._exit_code(each)], each.verdict.valid is not False) for each in self.ended]
        return ranks.index(min(ranks))

    def to_json(self) -> list[dict[str, Any]]:
        """Return `clusters` of run.json."""
        return [
            {
                "number": cluster.planned.number,
                "folder": cluster.folder.name,
                "verdict": validity_name(cluster.verdict.valid),
                "is_ignored": self._is_ignored(cluster),
                "alone": self._alone.get(cluster.planned.number),
                "options": dict(cluster.config.options),
                "reason": _first_doubt(cluster.verdict),
                "results": [result.to_json() for result in results_of(cluster.verdict)],
            }
            for cluster in self.ended
        ]


def _early_failures(cluster: EndedCluster) -> set[str]:
    """Return the anomalies of a cluster if all came before its first fault. One that got further was worth its time."""
    failures = [result for result in results_of(cluster.verdict) if result.anomaly is not None]
    return {str(each.anomaly) for each in failures} if all(each.is_before_faults for each in failures) else set()


def _has_advanced(cluster: EndedCluster) -> bool:
    """Return whether a cluster has completed one of its scenarios, or shown a failure in one."""
    assigned = cluster.planned.assignment.scenarios
    done = [each for each in results_of(cluster.verdict) if each.name and each.unplayed is None]
    done = [each for each in done if assigned is None or each.name in assigned]
    return any(each.outcome != Outcome.UNKNOWN or each.is_reached for each in done)


def _needs_other_snapshots(result: ScenarioResult, *, more: bool) -> bool:
    """Without evidence, it is open whether a scenario had the snapshots that it needs, or was hidden by them."""
    if result.outcome not in (Outcome.MISSED, Outcome.WITHOUT_EVIDENCE):
        return False
    if result.is_hidden or result.wants_snapshots:
        return result.wants_snapshots if more else result.is_hidden
    if result.outcome == Outcome.MISSED or result.name is None:
        return False
    kind = find(result.name)
    return issubclass(kind, Scenario) and kind.snapshots is more


def _first_doubt(verdict: Verdict) -> str | None:
    reasons = (reason for finding in verdict.axes.values() for reason in finding.because)
    return next(reasons, None) if verdict.valid == "unknown" else None


def _list_names(names: Sequence[str]) -> str:
    return ", ".join(names) if len(names) <= MAX_NAMED else count(len(names), "scenario")
