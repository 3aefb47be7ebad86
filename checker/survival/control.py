"""Why all nodes changed alike at a step. A timer, a late command, or a field about the server may have done it.

capsize sends the commands of a changed object to a new one, its clone, and leaves that alone until it is as old as the
original was. If the clone goes the same way, time did it. Otherwise capsize takes the step again, and sees whether that
changes the clone. Either way it then watches for a periodic task. If the clone never changes, only a new cluster can
prove the change.

A server with one state has no clones: it gets the commands again.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import cache
from itertools import pairwise
from typing import Any

from capsize.checker.survival.agreement import leaders_to_return
from capsize.checker.survival.comparison import LOCAL_FACTOR, Comparison
from capsize.checker.survival.differences import MISSING, parts_of
from capsize.checker.survival.exemptions import has_other_keys
from capsize.checker.survival.observations import Field, Mismatch, Observations
from capsize.checker.survival.rules import Why
from capsize.checker.survival.stages import Refusal, Round, Stage, SurvivalStep
from capsize.history.operation import Value, freeze, thaw

MAX_WATCH_S = 120.0
"""An older object needs the repeated step as well."""
PERIODIC_S = 65.0
"""In this time, a task that runs every minute shows."""
TICK_S = 1.2
"""In this time, a clock that counts seconds shows."""

Pattern = Sequence[str | int | None]
"""A path in which None stands for any key or index."""


class Cause(Enum):
    """The cause of a change, unless that is a `Why`."""

    STEP = auto()
    UNTRIED = auto()
    """The object has no clone."""
    WATCHING = auto()
    """The clone is still too young."""
    NEEDS_REPEAT = auto()
    NEEDS_NEW_CLONE = auto()
    """The repeated step has changed the clone, but a periodic task may have met both steps."""
    NEEDS_SECOND_CONTROL = auto()
    """Neither time nor the repeated step has changed the clone."""
    ONCE = auto()
    """Nothing has changed the clone: a rare task did it, or a bug that needs the history of the original."""
    LATE_COMMAND = auto()
    """A command with an unknown outcome may have taken effect late, and the repeated step changed nothing."""
    UNCLEAR = auto()


@dataclass(frozen=True, slots=True)
class Clone:
    """The object `key` got the commands of another one, and must be watched for `watch_s` during the `control`."""

    control: Stage
    key: Value
    watch_s: float


class Causes:
    """Answers for the rounds so far, like its comparison."""

    def __init__(self, comparison: Comparison, changes: Sequence[Mismatch]) -> None:
        """`changes` are the settled mismatches of all stages in which the nodes agree."""
        self._comparison, self._seen, self._settings = comparison, comparison.seen, comparison.seen.settings
        self._moved_fields = cache(self._find_moved_fields)
        self.of = cache(self._find)
        """Return the cause of a change."""
        self._added = {change.field for change in changes if self._is_added_by_release(change)}
        self._rising = {
            each.field for each in changes if each.stage.step is SurvivalStep.LEADER_CHANGE and _rises_a_little(each)
        }

    def _find(self, change: Mismatch) -> Cause | Why:
        if change.field in self._added and has_other_keys(change.difference) and self._meets_new_release(change):
            return Why.RELEASE
        if self.follows_leader(change):
            return Cause.STEP
        may_be_late = thaw(change.query.key) in self._settings.uncertain and not self._seen.follows_restart(
            change.stage
        )
        if self._settings.rule(change.query).compares(change.difference.right_path):
            if not may_be_late:  # no request outlives all processes
                return Cause.STEP
        elif (cause := self._of_common_field(change)) is not None:
            return cause
        clone = self.clone_of(change)
        if clone is None:
            return Cause.UNTRIED
        cause = self._by_clone(change, clone, needs_repeat=may_be_late)
        if isinstance(cause, Cause) and cause not in (Cause.WATCHING, Cause.UNCLEAR) and self._comparison.guess(change):
            return Cause.UNCLEAR
        return Cause.LATE_COMMAND if may_be_late and cause is Cause.UNCLEAR else cause

    def follows_leader(self, change: Mismatch) -> bool:
        """Return whether the two leaders each gave their own value again."""
        return leaders_to_return(self._seen, change) == [] and self._comparison.guess(change) is None

    def clone_of(self, change: Mismatch) -> Clone | None:
        """Return the changed object's clone in its last control."""
        return next(reversed(self._clones(change)), None)

    def _clones(self, change: Mismatch) -> list[Clone]:
        return [
            Clone(control, freeze(each["key"]), each["watch_s"])
            for control in self._controls(change)
            for each in control.facts.children("twins")
            if freeze(each["of"]) == change.query.key
        ]

    def _controls(self, change: Mismatch) -> list[Stage]:
        later = self._seen.stages[self._seen.stages.index(change.stage) :]
        return [each for each in later if each.step is SurvivalStep.CONTROL]

    # -- fields that belong to no object ------------------------------------------------------------------------------
    def _of_common_field(self, change: Mismatch) -> Cause | Why | None:
        """Return the cause if all objects changed alike, and one that had no state at the step has their value too.

        If commands move that value, it may be state that all objects share. But a number that even a change of leader
        raises, when no node replays anything, counts the entries of the log. It must not go back or double.
        """
        if not self._seen.is_common(change):
            return None
        control = next(iter(self._controls(change)), None)
        if control is None:
            return Cause.UNTRIED
        if control.watched_s < TICK_S:
            return Cause.WATCHING
        old, new = (
            self._seen.values_by_key(change, heard, change.right_nodes[0])
            for heard in (self._seen.before(control), control.last)
        )
        old_values, new_values = ({repr(value) for values in each.values() for value in values} for each in (old, new))
        if len(new_values) > 1 or not (self._settings.unused in new or new.keys() - old.keys()):
            return None
        if change.field in self._comparison.exemptions.ticking:
            return Why.BY_ITSELF
        counts_entries = change.field in self._rising and _rises_a_little(change)
        return Why.SERVER if counts_entries or new_values == old_values else Cause.UNCLEAR

    def _is_added_by_release(self, change: Mismatch) -> bool:
        """Return whether the upgrade added a key that the new release also gives to a new object."""
        clone, difference = self.clone_of(change), change.difference
        if clone is None or clone.key == change.query.key or change.stage.step is not SurvivalStep.UPGRADE:
            return False
        if difference.left is not MISSING or not has_other_keys(difference):
            return False
        return bool(self._seen.values_by_key(change, clone.control.last, change.right_nodes[0]).get(clone.key))

    def _meets_new_release(self, change: Mismatch) -> bool:
        """In a mixed cluster, any step may hand the queries to a leader of the other release."""
        if change.stage.step is SurvivalStep.UPGRADE:
            return change.difference.left is MISSING
        return bool(self._settings.upgraded)

    # -- clones --------------------------------------------------------------------------------------------------------
    def _by_clone(self, change: Mismatch, clone: Clone, *, needs_repeat: bool) -> Cause | Why:
        control = clone.control
        if control.watched_s < self._settings.settle_s:  # its node may still be applying the commands
            return Cause.WATCHING
        watch = self._watch(change, clone)
        if watch.goes_the_same_way():
            return Why.BY_ITSELF
        if watch.age_s() < min(clone.watch_s, MAX_WATCH_S):
            return Cause.WATCHING
        cause = self._by_repeat(change, clone)
        if cause in (Cause.STEP, Cause.NEEDS_NEW_CLONE):
            return cause
        if not watch.had_something_to_lose():
            return Cause.UNCLEAR
        has_timers = watch.has_moved() or change.field in self._moved_fields(control)
        if not (has_timers or needs_repeat or clone.watch_s > MAX_WATCH_S):
            is_second_time = change.name in self._settings.changed_before.get(change.stage.step, ())
            if is_second_time or self._comparison.exemptions.is_declared_state(change):
                return Cause.STEP
            if cause is Cause.UNCLEAR:  # a bug may depend on a snapshot, or on a fault during the load
                return Cause.ONCE if clone.watch_s >= PERIODIC_S else Cause.NEEDS_SECOND_CONTROL
        if watch.has_moved(within_s=control.watched_s / 2):
            cause = Cause.UNCLEAR
        return Why.BY_ITSELF if cause is Cause.UNCLEAR and watch.gets_new_values() else cause

    def _watch(self, change: Mismatch, clone: Clone) -> _Watch:
        """Only its index may tell the place from a clock, as in `[total, ttl]`."""
        ticking = self._comparison.exemptions.ticking
        names = {(f, *(step for step in field if isinstance(step, str))) for f, field in ticking}
        name = (change.query.f, *(step for step in change.difference.field if isinstance(step, str)))
        return _Watch(change, clone, self._seen, by_index=name in names)

    def _by_repeat(self, change: Mismatch, latest: Clone) -> Cause:
        """A task that met both the step and its repetition comes a third time, and then meets a further clone."""
        if change.stage.step is SurvivalStep.UPGRADE:
            return Cause.UNCLEAR
        first = self._clones(change)[0]
        later = self._seen.stages[self._seen.stages.index(first.control) :]
        again = next((each for each in later if each.step is change.stage.step), None)
        if again is None or again.watched_s < repeat_s(self._comparison, change):
            return Cause.NEEDS_REPEAT
        watch = self._watch(change, first)
        old, new = (watch.values(heard) for heard in (self._seen.before(again), again.last))
        is_quiet = watch.had_something_to_lose() and not watch.has_moved(within_s=first.control.watched_s / 2)
        if None in (old, new) or old == new or not is_quiet:
            return Cause.UNCLEAR
        period_s = min(again.since_s(change.left_round), PERIODIC_S)
        return Cause.STEP if latest.control.since_s(again.last) >= period_s else Cause.NEEDS_NEW_CLONE

    def _find_moved_fields(self, control: Stage) -> set[Field]:
        """Return the fields that changed in any object during a control."""
        changes = (each for rounds in pairwise(control.rounds) for each in self._seen.changes(*rounds))
        return {(query.f, difference.field) for query, _, difference in changes}


def _rises_a_little(change: Mismatch) -> bool:
    """Return whether a whole number has grown by less than half. JSON often has 64-bit numbers as texts."""
    old, new = str(change.difference.left), str(change.difference.right)
    return old.isdecimal() and new.isdecimal() and 0 < 2 * (int(new) - int(old)) < int(old)


def _is_later(value: Any, earlier: Sequence[Any]) -> bool:
    """Return whether a value can be an id or a time that was made after all these: a higher number, or a new text."""
    if isinstance(value, str):
        return value not in earlier and any(map(str.isdigit, value))
    numbers = [each for each in earlier if type(each) in (int, float)]
    return type(value) in (int, float) and value > max([0, *numbers])


def repeat_s(comparison: Comparison, change: Mismatch) -> float:
    """Return how long the answers get to settle after the repeated step."""
    settings = comparison.seen.settings
    return settings.settle_s * (LOCAL_FACTOR if settings.rule(change.query).local else 1)


class _Watch:
    """The place of one change in the clone, round by round.

    The clone has other ids, so places are counted. The `progress` of an answer is the number of places with the new
    value, or the number of elements, which is negative if the step lost one. The step has raised it to the `goal`.
    """

    def __init__(self, change: Mismatch, clone: Clone, seen: Observations, *, by_index: bool) -> None:
        self._change, self._clone, self._seen = change, clone, seen
        self.values = cache(self._find_values)
        self._is_own_clone = clone.key == change.query.key
        self._most_results = max(len(seen.queries_about(clone.key, heard)) for heard in clone.control.rounds)
        documents = {heard: self._of_clone(heard) for heard in clone.control.rounds}
        self._documents = {heard: document for heard, document in documents.items() if document is not None}
        old, new = (self._document(change.query.key, heard) for heard, _, _ in change.sides)
        path = (repr(change.query.value), *change.difference.right_path)
        self._pattern = _pattern(path, [old, new], list(self._documents.values()), by_index=by_index)
        self._start, self._goal = (self._progress(each) for each in (old, new))
        self._originals = old, new
        self._series = {heard: self._progress(document) for heard, document in self._documents.items()}
        self._furthest = min(self._series, key=self._series.__getitem__, default=clone.control.last)
        """The first round in which the clone was as far from the goal as it ever was."""

    def _find_values(self, heard: Round) -> list[str] | None:
        """Return the clone's values at the place; None if some of its queries had no result in this round."""
        document = self._of_clone(heard)
        return None if document is None else self._values_in(document)

    def _values_in(self, document: dict[str, Any]) -> list[str]:
        found = _find([document], self._pattern)
        return [""] * len(found) if self._is_about_presence else sorted(map(repr, found))

    def age_s(self) -> float:
        """Return how long the clone has been left alone."""
        return self._clone.control.since_s(self._furthest)

    def goes_the_same_way(self) -> bool:
        """Return whether the clone has got at least as far by itself as the original did."""
        least, latest = self._series.get(self._furthest, 0), self._series.get(self._clone.control.last, 0)
        return self._start < self._goal and least < self._goal <= latest

    def gets_new_values(self) -> bool:
        """Return whether the clone got new ids or times by itself, in as many places as the original at the step.

        A timer that sets such values never gives both objects the same one.
        """
        old, new = (_find([document], self._pattern) for document in self._originals)
        if not self._documents or not _is_later(self._change.difference.right, old):
            return False
        documents = list(self._documents.values())
        first, last = (_find([document], self._pattern) for document in (documents[0], documents[-1]))
        in_clone = sum(_is_later(value, [*new, *first]) for value in last)
        return in_clone >= sum(_is_later(value, old) for value in new)

    def had_something_to_lose(self) -> bool:
        """Return whether the commands gave the clone a state in which the change could have shown."""
        values = [self.values(heard) for heard in self._documents]
        if self._is_own_clone:
            old = self._values_in(self._document(self._clone.key, self._seen.before(self._clone.control)))
            is_moved_by_commands = any(each != old for each in values)
            if not is_moved_by_commands or self._is_addition:
                return is_moved_by_commands
        is_short_of_goal = self._goal <= self._start or self._series.get(self._furthest, self._goal) < self._goal
        return is_short_of_goal and (self._is_addition or any(values))

    def has_moved(self, within_s: float = float("inf")) -> bool:
        """Return whether the place has changed while the clone was left alone."""
        since_s = min(within_s, self.age_s())
        rounds = [heard for heard in self._documents if self._clone.control.since_s(heard) <= since_s]
        return any(self.values(earlier) != self.values(later) for earlier, later in pairwise(rounds))

    @property
    def _is_addition(self) -> bool:
        return _is_absent(self._change.difference.left)

    @property
    def _is_about_presence(self) -> bool:
        return self._is_addition or _is_absent(self._change.difference.right)

    def _progress(self, document: Any) -> int:
        found = _find([document], self._pattern)
        if self._is_about_presence:
            return len(found) if self._is_addition else -len(found)
        return found.count(self._change.difference.right)

    def _of_clone(self, heard: Round) -> dict[str, Any] | None:
        """Return the clone's document; None unless the round has as many results about it as the control's best one."""
        is_whole = len(self._seen.queries_about(self._clone.key, heard)) >= self._most_results
        return self._document(self._clone.key, heard) if is_whole else None

    def _document(self, key: Value, heard: Round) -> dict[str, Any]:
        """Return the answers to the changed kind of query about one object, by their arguments."""
        queries = (query for query in self._seen.queries_about(key, heard) if query.f == self._change.query.f)
        answers = {repr(query.value): heard.answer(query, self._change.right_nodes[0]) for query in queries}
        return {arguments: answer for arguments, answer in answers.items() if not isinstance(answer, Refusal)}


def _is_absent(value: Any) -> bool:
    return value is MISSING or isinstance(value, Refusal)


def _pattern(path: Sequence[str | int], originals: Sequence[Any], clones: Sequence[Any], *, by_index: bool) -> Pattern:
    """Return the path for both objects. A key stands for any key if the clone has other ones instead: they are ids."""
    pattern: list[str | int | None] = []
    for step in path:
        own, other = (
            {key for each in _find(side, pattern) if isinstance(each, dict) for key in each}
            for side in (originals, clones)
        )
        is_kept = by_index if isinstance(step, int) else step in other or other <= own
        pattern.append(step if is_kept else None)
    return pattern


def _find(values: Sequence[Any], pattern: Pattern) -> list[Any]:
    found = list(values)
    for step in pattern:
        found = [item for value in found for key, item in parts_of(value) if step in (None, key)]
    return found
