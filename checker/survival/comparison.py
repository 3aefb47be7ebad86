"""What the surveys of a run prove. The run asks this to choose its next step, and the checker for its verdict.

A difference counts only if it lasts. One between nodes is then a bug. If all nodes changed alike, a timer or a late
command may have done that, so two more experiments must rule these out (docs/explanation/state-survival.md).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any

from capsize.checker.survival.differences import Difference, is_scalar
from capsize.checker.survival.ignored_fields import Field, IgnoredFields
from capsize.checker.survival.surveys import RESTARTS, Round, Settings, Step, Survey
from capsize.history.operation import Invocation, thaw

LOCAL_FACTOR = 2
"""A local answer may come from a cache or another Raft group than the status, so it gets more time to settle."""


class Result(Enum):
    """What one survey shows so far."""

    SAME = auto()
    UNANSWERED = auto()
    """No node answers a query that had an answer before."""
    UNSETTLED = auto()
    """Answers differ, but have not done so for long enough."""
    BEHIND = auto()
    """Local answers differ, but their node may not have applied all entries."""
    DIVERGED = auto()
    NEEDS_CONTROL = auto()
    """All nodes changed alike, and no control has shown yet that the field stays as it is without the step."""
    NEEDS_REPEAT = auto()
    """All nodes changed alike, but only once, and a command with an unknown outcome may have taken effect late."""
    CHANGED = auto()


@dataclass(frozen=True, slots=True)
class Mismatch:
    """A difference between the answers of `left_nodes` and of `right_nodes`. The right side is the suspect one."""

    query: Invocation
    difference: Difference
    left_nodes: tuple[str, ...]
    right_nodes: tuple[str, ...]
    is_between_nodes: bool
    """If not, the left side is the answer before the step."""

    @property
    def field(self) -> Field:
        """The field, whichever object has it."""
        return Field(self.query.f, self.difference.field)

    @property
    def identity(self) -> tuple[Any, ...]:
        """Equal for as long as the mismatch lasts. An object that only one side has may hold a clock."""
        sides = (side if is_scalar(side) else None for side in (self.difference.left, self.difference.right))
        return self.query, self.difference.path, self.is_between_nodes, *sides


@dataclass(frozen=True, slots=True)
class Assessment:
    """The result of a survey, with the mismatches or the unanswered queries behind it."""

    result: Result
    mismatches: Sequence[Mismatch] = ()
    unanswered: Sequence[Invocation] = ()


class Comparison:
    """Answers for the surveys as they are now: make a new comparison after each round."""

    def __init__(self, settings: Settings, surveys: Sequence[Survey]) -> None:
        self.settings = settings
        self.ignored = IgnoredFields(settings, surveys)
        self.surveys = [survey for survey in surveys if survey.rounds and survey.step is not Step.START]

    def before(self, survey: Survey) -> Round:
        """Return the answers that the step must not change; none if it sent commands."""
        if survey.step in (Step.LOAD, Step.CONTROL):
            return Round(survey.time_ns, {})
        return self.surveys[self.surveys.index(survey) - 1].last

    def assess(self, survey: Survey) -> Assessment:
        """Return what a survey with at least one round shows."""
        mismatches = list(self._mismatches(survey, survey.last))
        lasting = self._lasting(survey, mismatches)
        certain = [each for each in lasting if not self._may_lag(survey, each)]
        unanswered = [query for query in self.before(survey).answers if query not in survey.last.answers]
        if diverged := [each for each in certain if each.is_between_nodes]:
            return Assessment(Result.DIVERGED, diverged)
        may_diverge = any(each.is_between_nodes for each in mismatches)
        if may_diverge and survey.watched_s < (LOCAL_FACTOR + 1) * self.settings.settle_s:
            return Assessment(Result.UNSETTLED, mismatches)  # that would name the node, and need no control
        if certain:
            return self._assess_change(survey, certain)
        if lasting:
            return Assessment(Result.BEHIND, lasting)
        if unanswered or not survey.last.answers:
            return Assessment(Result.UNANSWERED, unanswered=unanswered)
        return Assessment(Result.UNSETTLED if mismatches else Result.SAME, mismatches)

    def _assess_change(self, survey: Survey, changes: Sequence[Mismatch]) -> Assessment:
        index = self.surveys.index(survey)
        earlier, later = self.surveys[:index], self.surveys[index + 1 :]
        if not later or later[0].step is not Step.CONTROL or later[0].watched_s < later[0].facts["watch_s"]:
            return Assessment(Result.NEEDS_CONTROL, changes)
        if any(each.step in RESTARTS for each in (*earlier, survey)):  # no request outlives all processes
            return Assessment(Result.CHANGED, changes)
        repeated = {
            mismatch.field
            for again in later
            if again.step is survey.step
            for mismatch in self._lasting(again, list(self._mismatches(again, again.last)))
        }
        uncertain = self.settings.uncertain
        proved = [each for each in changes if each.field in repeated or thaw(each.query.key) not in uncertain]
        return Assessment(Result.CHANGED, proved) if proved else Assessment(Result.NEEDS_REPEAT, changes)

    def _mismatches(self, survey: Survey, now: Round) -> Iterator[Mismatch]:
        """Yield the differences between the nodes; for a query on which they agree, those to the answer before."""
        before = self.before(survey)
        for query, by_node in now.answers.items():
            old = before.answers.get(query, {})
            changes: dict[tuple[str, ...], list[Difference]] = {}
            for nodes in self._agreeing(query, now, survey.step):
                witness = nodes[0] if nodes[0] in old else min(old, default=None)
                changes[nodes] = []
                if witness is not None:
                    changes[nodes] = self._differences(query, old[witness], by_node[nodes[0]], before, now, survey.step)
            trusted, *others = sorted(changes, key=lambda nodes: (bool(changes[nodes]), -len(nodes)))
            for nodes in others:
                for each in self._differences(query, by_node[trusted[0]], by_node[nodes[0]], now, now, survey.step):
                    yield Mismatch(query, each, trusted, nodes, is_between_nodes=True)
            if not others:
                for each in changes[trusted]:
                    yield Mismatch(query, each, tuple(sorted(old)), trusted, is_between_nodes=False)

    def _agreeing(self, query: Invocation, now: Round, step: Step) -> list[tuple[str, ...]]:
        """Return the nodes that answered a query, grouped by their answer."""
        by_node = now.answers[query]
        groups: dict[str, list[str]] = {}
        for node in sorted(by_node):
            same = (
                first for first in groups if not self._differences(query, by_node[first], by_node[node], now, now, step)
            )
            groups.setdefault(next(same, node), []).append(node)
        return [tuple(nodes) for nodes in groups.values()]

    def _differences(
        self, query: Invocation, left: Any, right: Any, before: Round, after: Round, step: Step
    ) -> list[Difference]:
        differences = self.ignored.differences(query, left, right)
        return [each for each in differences if not self.ignored.excuses(query, each, before, after, step)]

    def _lasting(self, survey: Survey, mismatches: Sequence[Mismatch]) -> list[Mismatch]:
        """Return the mismatches that every round had, for as long as an answer may need to settle."""
        lasting: list[Mismatch] = []
        candidates = [each for each in mismatches if survey.watched_s >= self._settle_s(survey, survey.last, each)]
        for earlier in reversed(survey.rounds[:-1]):
            if not candidates:
                break
            seen = {each.identity for each in self._mismatches(survey, earlier)}
            age_s = (survey.last.time_ns - earlier.time_ns) / 1e9
            pending: list[Mismatch] = []
            for each in candidates:
                if each.identity in seen and age_s >= self._settle_s(survey, earlier, each):
                    lasting.append(each)
                elif each.identity in seen or not _compared_nodes(each) <= earlier.answers.get(each.query, {}).keys():
                    pending.append(each)
            candidates = pending
        return lasting

    def _settle_s(self, survey: Survey, since: Round, mismatch: Mismatch) -> float:
        """Return how long a mismatch must last from the round `since` on."""
        settle_s = self.settings.settle_s * (LOCAL_FACTOR if mismatch.query.f in self.settings.local else 1)
        return max(settle_s, self.settings.catch_up_s) if self.rests_on_time(survey, since, mismatch) else settle_s

    def rests_on_time(self, survey: Survey, now: Round, mismatch: Mismatch) -> bool:
        """Return whether only its duration tells the mismatch from a node that is still catching up."""
        can_lag = mismatch.is_between_nodes or mismatch.query.f in self.settings.local
        return can_lag and not self._has_caught_up(survey, now, mismatch)

    def _has_caught_up(self, survey: Survey, now: Round, mismatch: Mismatch) -> bool | None:
        """Return whether the nodes had applied what any node had when the survey began; None if that is unknown."""
        began = (self.before(survey), survey.rounds[0])
        farthest = max((each.applied(node) or 0 for each in began for node in each.statuses), default=0)
        applied = [now.applied(node) for node in _compared_nodes(mismatch)]
        if any(index is not None and index < farthest for index in applied):
            return False
        return None if None in applied else True

    def _may_lag(self, survey: Survey, mismatch: Mismatch) -> bool:
        if mismatch.query.f not in self.settings.local:
            return False
        has_caught_up = self._has_caught_up(survey, survey.last, mismatch)
        if has_caught_up is not None:
            return not has_caught_up
        # Some libraries replay their log only when the next entry commits. A linearizable answer rules that out.
        all_local = all(query.f in self.settings.local for query in survey.last.answers)
        return survey.step is Step.RESTART and all_local


def _compared_nodes(mismatch: Mismatch) -> set[str]:
    """Return the nodes whose current answers make the mismatch."""
    return {*mismatch.right_nodes, *(mismatch.left_nodes if mismatch.is_between_nodes else ())}
