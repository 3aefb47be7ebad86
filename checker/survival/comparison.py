"""What one stage shows. The run asks this to choose its next step, and the checker for its verdict.

The model judges what the class describes. The rest is compared: between the nodes, and with the answers before the
step. Either way an answer counts only if it lasts, because a node may be catching up.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import cached_property
from typing import Any

from capsize.checker.spec.answers import without_ignored
from capsize.checker.survival.by_model import ModelOfRun, Role
from capsize.checker.survival.differences import BLANKS, MISSING, Difference, differences, is_scalar
from capsize.checker.survival.exemptions import Exemptions
from capsize.checker.survival.observations import Mismatch, Observations
from capsize.checker.survival.rules import Why
from capsize.checker.survival.stages import Refusal, Round, Stage, SurvivalStep
from capsize.history.columns import History
from capsize.history.operation import Invocation, Value, thaw

LOCAL_FACTOR = 2
"""A local answer may come from a cache or another Raft group than the status, so it gets more time to settle."""


class Result(Enum):
    """What one stage shows so far."""

    SAME = auto()
    UNANSWERED = auto()
    """No node answers a query that had an answer before."""
    UNSETTLED = auto()
    """Answers differ or are unexplained, but have not been so for long enough."""
    BEHIND = auto()
    """That has lasted, but the node may not have applied all entries."""
    UNEXPLAINED = auto()
    """The model explains no answer like these, and they have settled."""
    DIVERGED = auto()
    DIFFERENT = auto()
    """Settled answers differ, but that alone proves no bug: see `control.py` and `Comparison.guess`."""


class Guess(Enum):
    """What one would have to guess to take a difference for a bug."""

    ORDER = "the order may not matter"
    BLANK = "null, an empty value and a missing one may mean the same"
    REFUSAL = "the refusal may be no answer about the object"
    COMMON = "all objects differ alike, so the field may describe the server"
    UNDECIDED = "the model could not tell whether the class allows that"


@dataclass(frozen=True, slots=True)
class Assessment:
    """The result of a stage, with the mismatches or the queries behind it."""

    result: Result
    mismatches: Sequence[Mismatch] = ()
    queries: Sequence[Invocation] = ()

    @property
    def changes(self) -> list[Mismatch]:
        """The settled differences to the answers before the step."""
        return [each for each in self.mismatches if self.result is Result.DIFFERENT and not each.is_between_nodes]


class _Lasting(Enum):
    NOT_YET = auto()
    MAY_LAG = auto()
    SETTLED = auto()


class Comparison:
    """Answers for the rounds so far: make a new comparison after each round.

    Without a `model`, queries with a body are left out. `has_trouble` says whether the machine may have held a node up.
    """

    def __init__(self, seen: Observations, model: ModelOfRun | None = None, *, has_trouble: bool = False) -> None:
        self.seen, self.exemptions = seen, Exemptions(seen)
        self.ignored: dict[str, Why] = {}
        """The differences that were exempt so far, by their names."""
        self._settings, self._model, self._has_trouble = seen.settings, model, has_trouble

    def assess(self, stage: Stage) -> Assessment:
        """Return what a stage shows."""
        unexplained = {query: self.settles(stage, query) for query in stage.last.unexplained}
        if wrong := [query for query, has_settled in unexplained.items() if has_settled]:
            return Assessment(Result.UNEXPLAINED, queries=wrong)
        mismatches = {each: self._lasting(each) for each in self.mismatches(stage, self._is_open)}
        settled = [each for each, lasting in mismatches.items() if lasting is _Lasting.SETTLED]
        if diverged := [each for each in settled if each.is_between_nodes and self.guess(each) is None]:
            return Assessment(Result.DIVERGED, diverged)
        waiting = [each for each in mismatches if each not in settled]
        if None in unexplained.values() or _Lasting.MAY_LAG in mismatches.values():
            return Assessment(Result.BEHIND, waiting, list(unexplained))
        may_diverge = any(each.is_between_nodes for each in waiting)
        is_early = stage.watched_s < (LOCAL_FACTOR + 1) * self._settings.settle_s
        if unexplained or (may_diverge and is_early):  # that would need no control
            return Assessment(Result.UNSETTLED, waiting, list(unexplained))
        missing = [query for query in self.seen.before(stage).answers if query not in stage.last.answers]
        if missing or not stage.last.answers:
            return Assessment(Result.UNANSWERED, queries=missing)
        if waiting and all(map(self._needs_no_time, settled)):
            return Assessment(Result.UNSETTLED, waiting)
        if settled:  # timers may fire all the time, so the later changes cannot be waited for
            return Assessment(Result.DIFFERENT, [*settled, *(each for each in waiting if not each.is_between_nodes)])
        return Assessment(Result.SAME)

    def guess(self, mismatch: Mismatch) -> Guess | None:
        """Return the guess that stands between a settled mismatch and a bug; None if there is none."""
        difference = mismatch.difference
        if self.exemptions.is_declared_state(mismatch):
            return None
        if self.role(mismatch) is Role.UNKNOWN:
            return Guess.UNDECIDED
        if difference.is_order:
            return Guess.ORDER
        if mismatch.refusals:
            return Guess.REFUSAL if self._has_unusual_refusal(mismatch) else None
        if difference.left in BLANKS and difference.right in BLANKS:
            return Guess.BLANK
        if mismatch.is_between_nodes and self.seen.is_common(mismatch):
            empty = self.seen.without_state(mismatch.query, mismatch.stage.last, mismatch.left_nodes[0])
            if empty is MISSING or isinstance(empty, Refusal) or self.seen.is_in_unused(mismatch):
                return Guess.COMMON
        return None

    # -- which differences count --------------------------------------------------------------------------------------
    def mismatches(self, stage: Stage, counts: Callable[[Mismatch], bool]) -> Iterator[Mismatch]:
        """Yield the differences between the nodes, and those to the answers before the step, that count."""
        before, now = self.seen.before(stage), stage.last

        def compared(query: Invocation, old: Round, left: Sequence[str], right: Sequence[str]) -> list[Mismatch]:
            if query not in old.answers:
                return []
            found = self.seen.differences(old.answer(query, left[0]), now.answer(query, right[0]))
            mismatches = (Mismatch(stage, query, each, tuple(left), tuple(right), old) for each in found)
            return list(filter(counts, mismatches))

        for query, by_node in now.answers.items():
            groups: list[list[str]] = []
            for node in sorted(by_node):
                same = next((group for group in groups if not compared(query, now, group, [node])), None)
                if same is None:
                    groups.append([node])
                else:
                    same.append(node)
            changes = {group[0]: compared(query, before, group, group) for group in groups}
            wrong = now.unexplained.get(query, ())
            trusted, *others = sorted(groups, key=lambda each: (each[0] in wrong, bool(changes[each[0]]), -len(each)))
            for group in others:
                yield from compared(query, now, trusted, group)
            yield from changes[trusted[0]]

    def role(self, mismatch: Mismatch) -> Role:
        """Return what the class says about the place of a mismatch. The model never sees a refusal."""
        if mismatch.refusals or not self._settings.rule(mismatch.query).has_body:
            return Role.FURTHER
        if self._model is None:
            return Role.FREE
        return self._model.role(mismatch.query, mismatch.difference.right_path, mismatch.stage.time_ns)

    def is_recorded(self, stage: Stage, query: Invocation, history: History) -> bool:
        """Return whether an unexplained answer is also an operation, apart from what the model leaves open."""
        recorded = [
            without_ignored(thaw(op.result), self._settings.rule(query).ignore)
            for op in history.only(query.key)
            if op.call_ns >= stage.time_ns and op.outcome == "ok" and Invocation(op.f, op.key, op.value) == query
        ]
        return any(
            all(
                self.role(Mismatch(stage, query, each, (node,), (node,), stage.last)) in (Role.FREE, Role.FURTHER)
                for each in differences(stage.last.answer(query, node), answer)
            )
            for node in stage.last.unexplained[query]
            for answer in recorded
        )

    def _is_open(self, mismatch: Mismatch) -> bool:
        """Return whether a mismatch is left to the comparison, and has no exemption."""
        role = self.role(mismatch)
        is_undecided = role is not Role.FREE and mismatch.query.key in mismatch.stage.last.undecided
        if role is not Role.FURTHER and not is_undecided:
            return False
        why = self.exemptions.why(mismatch)
        if why is not None:
            self.ignored.setdefault(mismatch.name, why)
        return why is None

    @cached_property
    def _usual_refusals(self) -> set[str]:
        """The errors with which all nodes refused a query before any step, while they answered other queries."""
        first = self.seen.stages[0].last
        answers = [list(by_node.values()) for by_node in first.answers.values()]
        refused = [each for each in answers if all(isinstance(answer, Refusal) for answer in each)]
        return set() if len(refused) == len(answers) else {answer.error for each in refused for answer in each}

    def _has_unusual_refusal(self, mismatch: Mismatch) -> bool:
        return any(refusal.error not in self._usual_refusals for refusal in mismatch.refusals)

    # -- how long they must last --------------------------------------------------------------------------------------
    def settles(self, stage: Stage, query: Invocation) -> bool | None:
        """Return whether the unexplained answers to a query have settled; None if their nodes may be behind."""
        nodes = stage.last.unexplained[query]
        if not self._settings.rule(query).local:
            return True
        lasting = self._lasts(stage, query, nodes, lambda heard: set(nodes) <= set(heard.unexplained.get(query, ())))
        return None if lasting is _Lasting.MAY_LAG else lasting is _Lasting.SETTLED

    def _needs_no_time(self, mismatch: Mismatch) -> bool:
        """Return whether the unused object has changed in the same way. It cannot be catching up."""
        if mismatch.is_between_nodes or mismatch.field in self.exemptions.ticking:
            return False
        is_refused = isinstance(mismatch.difference.right, Refusal)
        return not is_refused and self.seen.is_common(mismatch) and self.seen.is_in_unused(mismatch)

    def _lasting(self, mismatch: Mismatch) -> _Lasting:
        if self._needs_no_time(mismatch):
            return _Lasting.SETTLED
        query, left, right = mismatch.query, mismatch.left_nodes[0], mismatch.right_nodes[0]
        identity = _identity(mismatch.difference)

        def shows_in(heard: Round) -> bool:
            old = heard if mismatch.is_between_nodes else mismatch.left_round
            return identity in map(
                _identity, self.seen.differences(old.answer(query, left), heard.answer(query, right))
            )

        nodes = (right, left) if mismatch.is_between_nodes else (right,)
        least_s = self._settings.catch_up_s if self._has_unusual_refusal(mismatch) else 0.0
        return self._lasts(mismatch.stage, query, nodes, shows_in, least_s)

    def _lasts(
        self,
        stage: Stage,
        query: Invocation,
        nodes: Collection[str],
        shows_in: Callable[[Round], bool],
        least_s: float = 0.0,
    ) -> _Lasting:
        """Return whether every round in which these nodes answered has shown something, for long enough."""
        is_local = self._settings.rule(query).local
        can_lag = is_local or len(nodes) > 1
        settle_s = max(least_s, self._settings.settle_s * (LOCAL_FACTOR if is_local else 1))
        for heard in reversed(stage.rounds):
            if not set(nodes) <= heard.answers.get(query, {}).keys():
                continue
            if stage.watched_s < settle_s or not shows_in(heard):
                break
            if stage.since_s(heard) < settle_s:
                continue
            if not can_lag or self._has_caught_up(stage, heard, nodes):
                return _Lasting.SETTLED
            if stage.since_s(heard) >= self._settings.catch_up_s:  # only the time tells it from a lag
                may_lag = self._has_trouble or (is_local and self._may_lag(stage, nodes))
                return _Lasting.MAY_LAG if may_lag else _Lasting.SETTLED
        return _Lasting.NOT_YET

    def _has_caught_up(self, stage: Stage, now: Round, nodes: Collection[str]) -> bool | None:
        """Return whether the nodes had applied what any node had when the stage began; None if that is unknown."""
        began = (self.seen.before(stage), stage.rounds[0])
        farthest = max((each.applied(node) or 0 for each in began for node in each.statuses), default=0)
        applied = [now.applied(node) for node in nodes]
        if any(index is not None and index < farthest for index in applied):
            return False
        return None if None in applied else True

    def _may_lag(self, stage: Stage, nodes: Collection[str]) -> bool:
        has_caught_up = self._has_caught_up(stage, stage.last, nodes)
        if has_caught_up is not None:
            return not has_caught_up
        # Some libraries replay their log only when the next entry commits. A linearizable answer rules that out.
        return stage.step is SurvivalStep.RESTART and all(
            self._settings.rule(query).local for query in stage.last.answers
        )

    # -- what the stage is worth -------------------------------------------------------------------------------------
    def queries_with_state(self, heard: Round) -> list[Invocation]:
        """Return the queries whose answers differ from those about an object without commands."""
        return [
            query for query, by_node in heard.answers.items() if self.exemptions.shows_state(query, heard, min(by_node))
        ]

    def passing_changes(self, stage: Stage) -> list[Mismatch]:
        """Return how the first answers after a step differed from those before it, if the last ones no longer do.

        Local answers may lag, and the model judges queries with a body, so both are left out.
        """
        before, changes = self.seen.before(stage), list[Mismatch]()
        for query, by_node in before.answers.items():
            rule = self._settings.rule(query)
            for node, old in by_node.items() if not (rule.local or rule.has_body) else ():
                given = (heard.answers[query][node] for heard in stage.rounds if node in heard.answers.get(query, {}))
                answers = [answer for answer in given if not isinstance(answer, Refusal)] or [old]
                lasting = {each.shape for each in self.seen.differences(old, answers[-1])}
                passing = (each for each in self.seen.differences(old, answers[0]) if each.shape not in lasting)
                changes += [Mismatch(stage, query, each, (node,), (node,), before) for each in passing]
        answered = (each for each in changes if each.right_nodes[0] in stage.last.answers.get(each.query, {}))
        return [each for each in answered if self.exemptions.why(each) is None]

    def refused_with_state(self, heard: Round) -> list[Invocation]:
        """Return a query about each object that all nodes refuse, although the model says that it has state to show.

        The model judges no refusal. Kinds of queries that no node ever answers are left out.
        """
        refused = [
            query
            for query, by_node in heard.answers.items()
            if all(isinstance(answer, Refusal) for answer in by_node.values())
        ]
        answered = {query.f for query in heard.answers if query not in refused}
        by_key: dict[Value, list[Invocation]] = {}
        for query in refused:
            if query.f in answered and self._settings.rule(query).has_body:
                by_key.setdefault(query.key, []).append(query)
        model = self._model
        return [each[0] for key, each in by_key.items() if model is not None and model.has_state_in(key, each)]

    def is_applying(self, stage: Stage, after_s: float) -> bool:
        """Return whether a node with local answers still lacks an entry that the statuses showed `after_s` ago.

        In some systems, `applied_index` never reaches `commit_index`. The latter counts only if it did before the step.
        """
        now, stages = stage.last, self.seen.stages
        nodes = {node for query, by_node in now.answers.items() if self._settings.rule(query).local for node in by_node}
        earlier = next((heard for heard in reversed(stage.rounds) if stage.since_s(heard) >= after_s), now)
        before = [self.seen.start, *(each.last for each in stages)][stages.index(stage)]
        goal = max((each.applied(node) or 0 for each in (before, earlier) for node in nodes), default=0)
        if all(before.applied(node) == before.committed(node) for node in nodes):
            goal = max([goal, *(earlier.committed(node) or 0 for node in nodes)])
        return any(index is not None and index < goal for index in map(now.applied, nodes))

    def is_quiet(self, stage: Stage, for_s: float) -> bool:
        """Return whether the latest commands have stopped changing the answers. Clocks may go on."""
        earlier = next((heard for heard in reversed(stage.rounds) if stage.since_s(heard) >= for_s), None)
        return earlier is not None and all(
            difference.is_order or (query.f, difference.field) in self.exemptions.ticking
            for query, _, difference in self.seen.changes(earlier, stage.last)
        )


def _identity(difference: Difference) -> tuple[Any, ...]:
    """Return what is equal for as long as a difference lasts. An element that only one side has may hold a clock."""
    return difference.shape, *(side if is_scalar(side) else None for side in (difference.left, difference.right))
