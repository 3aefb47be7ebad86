"""The stages of a run as the comparison sees them: without the ignored fields, and with each difference found once."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from capsize.checker.spec.answers import without_ignored
from capsize.checker.survival.differences import MISSING, ORDER, Difference, Path, differences, field_of, places
from capsize.checker.survival.stages import RESTARTS, WITH_COMMANDS, Refusal, Round, Settings, Stage, SurvivalStep
from capsize.history.operation import Invocation, Value

Field = tuple[str, Path]
"""The name of a query, and a `Difference.field` of its answers."""


@dataclass(frozen=True, slots=True, eq=False)
class Mismatch:
    """A difference between the answers of `left_nodes` and of `right_nodes`. The right side is the suspect one."""

    stage: Stage
    query: Invocation
    difference: Difference
    left_nodes: tuple[str, ...]
    right_nodes: tuple[str, ...]
    left_round: Round
    """The stage's last round, or the last one before its step."""

    @property
    def is_between_nodes(self) -> bool:
        """Whether both answers are from the same round."""
        return self.left_round is self.stage.last

    @property
    def sides(self) -> tuple[tuple[Round, str, Any], tuple[Round, str, Any]]:
        """The round, a node and the value, for the left and for the right side."""
        left = self.left_round, self.left_nodes[0], self.difference.left
        return left, (self.stage.last, self.right_nodes[0], self.difference.right)

    @property
    def refusals(self) -> list[Refusal]:
        """The sides that are no answer."""
        return [side for side in (self.difference.left, self.difference.right) if isinstance(side, Refusal)]

    @property
    def field(self) -> Field:
        """The field, whichever object has it."""
        return self.query.f, self.difference.field

    @property
    def name(self) -> str:
        """The field for the user, such as `list.jobs.*.owner`."""
        shape = self.difference.shape
        name = ".".join((self.query.f, *(step for step in shape if step != ORDER)))
        return f"the order of {name}" if self.difference.is_order else name


class Observations:
    """`add` takes the stages in their order, and `add_round` a further round of the latest one."""

    def __init__(self, settings: Settings, stages: Sequence[Stage] = ()) -> None:
        self.settings = settings
        self.stages: list[Stage] = []
        self.start = Round(0, {})
        """The answers before the first command."""
        self._answers: dict[tuple[str, str], Any] = {}
        self._differences: dict[tuple[int, int], list[Difference]] = {}
        self.changes = cache(self._find_changes)
        self._fields: dict[int, dict[Path, list[Any]]] = {}
        self._values: dict[tuple[Round, str, str, Path], dict[Value, list[Any]]] = {}
        self._queries: dict[Round, dict[Value, list[Invocation]]] = {}
        for stage in stages:
            self.add(stage)

    def add(self, stage: Stage) -> Stage:
        """Return the stage as it is compared. A skipped step is left out."""
        own = replace(stage, rounds=[])
        if stage.step is SurvivalStep.START:
            self.start = self._as_compared(stage.last)
        elif "skipped" not in stage.facts:
            self.stages.append(own)
            for heard in stage.rounds:
                self.add_round(heard)
        return own

    def add_round(self, heard: Round) -> None:
        """Add a round to the latest stage."""
        self.stages[-1].rounds.append(self._as_compared(heard))

    def _as_compared(self, heard: Round) -> Round:
        """Equal answers become one object.

        A node that refuses whatever a leader answers is taken for a follower, unless it has served beside another node.
        """
        serving = self._serving(heard)
        earlier = map(self._serving, [self.start, *(stage.last for stage in self.stages[:-1])])
        expected = serving.union(*(nodes for nodes in earlier if len(nodes) > 1))
        answers: dict[Invocation, dict[str, Any]] = {}
        for query, by_node in heard.answers.items():
            rule = self.settings.rule(query)
            for node, answer in by_node.items():
                if rule.local or node in expected or not serving:
                    name = query.f, repr(answer)
                    if name not in self._answers:
                        self._answers[name] = without_ignored(answer, rule.ignore)
                    answers.setdefault(query, {})[node] = self._answers[name]
        return replace(heard, answers=answers)

    def _serving(self, heard: Round) -> set[str]:
        return {
            node
            for query, by_node in heard.answers.items()
            for node, answer in by_node.items()
            if not self.settings.rule(query).local and not isinstance(answer, Refusal)
        }

    def differences(self, left: Any, right: Any) -> list[Difference]:
        """Return the differences between two answers of the rounds."""
        pair = id(left), id(right)
        if pair not in self._differences:
            self._differences[pair] = differences(left, right)
        return self._differences[pair]

    def _find_changes(self, earlier: Round, later: Round) -> list[tuple[Invocation, str, Difference]]:
        """Return what has changed in the answer of each node that answered in both rounds."""
        return [
            (query, node, difference)
            for query, by_node in later.answers.items()
            for node, answer in by_node.items()
            for difference in self.differences(earlier.answers.get(query, {}).get(node, answer), answer)
        ]

    def before(self, stage: Stage) -> Round:
        """Return the answers that the step must not change; none if it sent commands."""
        if stage.step in WITH_COMMANDS:
            return Round(stage.time_ns, {})
        return self.stages[self.stages.index(stage) - 1].last

    def follows_restart(self, stage: Stage) -> bool:
        """Return whether this step or an earlier one has restarted the nodes."""
        return any(each.step in RESTARTS for each in self.stages[: self.stages.index(stage) + 1])

    def without_state(self, query: Invocation, heard: Round, node: str) -> Any:
        """Return the answer to the same query about an object without commands; MISSING if there is none."""
        unused = replace(query, key=self.settings.unused)
        if unused in heard.answers:
            return heard.answer(unused, node)
        at_start = (each for each in self.start.answers if (each.f, each.value) == (query.f, query.value))
        return next((self.start.answer(each, node) for each in at_start), MISSING)

    def values_in(self, answer: Any, field: Path) -> list[Any]:
        """Return the values of a field anywhere in an answer of the rounds."""
        if id(answer) not in self._fields:
            by_field = self._fields[id(answer)] = {}
            for path, value in places(answer):
                by_field.setdefault(field_of(path), []).append(value)
        return self._fields[id(answer)].get(field, [])

    def values_by_key(self, mismatch: Mismatch, heard: Round, node: str) -> dict[Value, list[Any]]:
        """Return the values of a mismatch's field in all objects that have it, as one node shows them."""
        f, field = mismatch.query.f, field_of(mismatch.difference.right_path)
        if (heard, node, f, field) not in self._values:
            by_key = self._values[heard, node, f, field] = {}
            for query in heard.answers:
                if query.f == f and (values := self.values_in(heard.answer(query, node), field)):
                    by_key.setdefault(query.key, []).extend(values)
        return self._values[heard, node, f, field]

    def queries_about(self, key: Value, heard: Round) -> list[Invocation]:
        """Return the queries about one object that had a result in a round."""
        if heard not in self._queries:
            by_key = self._queries[heard] = {}
            for query in heard.answers:
                by_key.setdefault(query.key, []).append(query)
        return self._queries[heard].get(key, [])

    def is_common(self, mismatch: Mismatch) -> bool:
        """Return whether, on each side, several objects have the field, and all of them have the same value."""
        for heard, node, value in mismatch.sides:
            by_key = self.values_by_key(mismatch, heard, node)
            if len(by_key) < 2 or any(each != value for values in by_key.values() for each in values):
                return False
        return True

    def is_in_unused(self, mismatch: Mismatch) -> bool:
        """Return whether the unused object has the field of a mismatch."""
        return self.settings.unused in self.values_by_key(mismatch, mismatch.stage.last, mismatch.right_nodes[0])
