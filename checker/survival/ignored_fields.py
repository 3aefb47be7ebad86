"""Which fields of answers are not replicated state: clocks, countdowns, and what a node says about itself."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import combinations, pairwise
from typing import Any, NamedTuple

from capsize.checker.survival.differences import EACH, MISSING, ORDER, Differ, Difference, Path, is_scalar
from capsize.checker.survival.surveys import Round, Settings, Step, Survey
from capsize.history.operation import Invocation

OF_SERVERS = re.compile(
    r"raft.*|(current)?term|(is)?leader(id|addr|address)?|(commit|applied|last|lastlog)index|lastapplied|pid|uptime.*"
)
"""The usual names for the state of Raft and of a process, in lower case and without separators."""
OF_RELEASES = re.compile(r".*(version|release|build)")
ROLES = ("leader", "follower", "candidate", "learner")
MIN_TIME = 10**9
"""A smaller number is no Unix time of this century."""
RESTLESS = 3
"""A field that changes this often on one idle node changes by itself. Fewer changes may be a node that catches up."""
MIN_NODES = MIN_OBJECTS = 3
"""This many are needed to see that a value depends on the node alone."""


class Why(StrEnum):
    """Why a field is not compared."""

    DECLARED = "declared"
    BY_ITSELF = "changes by itself"
    PER_NODE = "each node has its own"
    SERVER = "describes the server"
    ORDER = "not declared as ordered"
    RELEASE = "differs between the releases"


class Field(NamedTuple):
    """A field in the answers to one kind of query."""

    query: str
    path: Path

    def __str__(self) -> str:
        if self.path[-1:] == (ORDER,):
            return f"the order of {Field(self.query, self.path[:-1])}"
        return ".".join((self.query, *self.path))


class IgnoredFields:
    """Learns from the surveys in which capsize did nothing to the cluster. `reasons` has all that was left out."""

    def __init__(self, settings: Settings, surveys: Sequence[Survey]) -> None:
        self.reasons: dict[Field, Why] = {}
        self._settings = settings
        self._names = frozenset(settings.names)
        self._learned: dict[Field, Why] = {}
        self._addresses = [re.compile(rf"(?<!\w){re.escape(address)}(?!\w)") for address in settings.addresses]
        self._start = next((survey.last for survey in surveys if survey.step is Step.START), Round(0, {}))
        self._learn_first_differences()
        for survey in surveys:
            if survey.step in (Step.LOAD, Step.CONTROL):
                self._learn_changes(survey)
            if survey.step is Step.LOAD:
                self._learn_own_values(survey.last)

    def differences(self, query: Invocation, left: Any, right: Any) -> Iterator[Difference]:
        """Yield all differences between two answers, also those in ignored fields."""
        if left != right:
            volatile = {field.path for field in self._learned if field.query == query.f}
            yield from Differ(self._names, volatile).compare(left, right)

    def excuses(self, query: Invocation, difference: Difference, before: Round, after: Round, step: Step) -> bool:
        """Return whether a difference does not count. For two nodes at one time, `before` is `after`."""
        field = Field(query.f, difference.field)
        why = self._learned.get(field)
        if why is Why.BY_ITSELF and before is after and difference.is_presence:
            why = None  # objects may expire, but then they must do so on every node
        why = why or self._recognise(query, difference, before, after, step)
        if why is not None:
            self.reasons.setdefault(field, why)
        return why is not None

    def _recognise(
        self, query: Invocation, difference: Difference, before: Round, after: Round, step: Step
    ) -> Why | None:
        path, left, right = difference.field, difference.left, difference.right
        if difference.is_order and query.f not in self._settings.ordered:
            return Why.ORDER
        if self._settings.upgraded is not None and self._is_of_release(difference, step):
            return Why.RELEASE
        if self._names_node_or_role(left) and self._names_node_or_role(right):
            return Why.SERVER
        if EACH in path:  # it belongs to one of the application's objects
            return None
        if any(OF_SERVERS.fullmatch(_plain(name)) for name in path):
            return Why.SERVER
        if _follows_status(left, right, before, after) or self._is_envelope(query, difference, before, after):
            return Why.SERVER
        return None

    def _is_envelope(self, query: Invocation, difference: Difference, before: Round, after: Round) -> bool:
        """Return whether the field holds a text or a time that all objects share, even one that was never used.

        If the leader gives every answer, its id or start time shows in no other way.
        """
        if before is after:
            return False
        unused = [_value_at(answer, difference.field) for answer in _answers_to(query.f, self._start)]
        if not unused or not all(map(_is_text_or_time, (*unused, difference.left, difference.right))):
            return False
        for each in (before, after):
            answers = _answers_to(query.f, each)
            values = {repr(_value_at(answer, difference.field)) for answer in answers}
            if len(values) > 1 or len(set(map(repr, answers))) < MIN_OBJECTS:
                return False
        return True

    def _names_node_or_role(self, value: Any) -> bool:
        if not isinstance(value, str):
            return False
        return value.lower() in ROLES or any(address.search(value) for address in self._addresses)

    def _is_of_release(self, difference: Difference, step: Step) -> bool:
        """A new release may add fields. While the cluster is mixed, either side may be the new one."""
        name = difference.field[-1] if difference.field else EACH
        if isinstance(difference.left, str) and OF_RELEASES.fullmatch(_plain(name)):
            return True
        if step is Step.UPGRADE:
            return name != EACH and difference.left is MISSING
        return name != EACH and difference.is_presence and bool(self._settings.upgraded)

    def _learn(self, field: Field, why: Why) -> None:
        self._learned.setdefault(field, why)
        self.reasons.setdefault(field, why)

    def _learn_changes(self, survey: Survey) -> None:
        """Learn the fields that changed on all nodes, or again and again on one."""
        changes: dict[tuple[Invocation, Path], Counter[str]] = defaultdict(Counter)
        series: dict[Invocation, dict[str, list[Any]]] = defaultdict(lambda: defaultdict(list))
        for each in survey.rounds:
            for query, by_node in each.answers.items():
                for node, answer in by_node.items():
                    series[query][node].append(answer)
        for query, of_nodes in series.items():
            for node, answers in of_nodes.items():
                for old, new in pairwise(answers):
                    for path in {difference.field for difference in self.differences(query, old, new)}:
                        changes[query, path][node] += 1
        for (query, path), counts in changes.items():
            if len(counts) == len(series[query]) or max(counts.values()) >= RESTLESS:
                self._learn(Field(query.f, path), Why.BY_ITSELF)

    def _learn_first_differences(self) -> None:
        """Learn the fields in which the nodes differed before the load, when they had no state to differ in."""
        for query, by_node in self._start.answers.items():
            for left, right in combinations(by_node.values(), 2):
                for difference in self.differences(query, left, right):
                    if difference.field and EACH not in difference.field:
                        self._learn(Field(query.f, difference.field), Why.PER_NODE)

    def _learn_own_values(self, settled: Round) -> None:
        """Learn the fields in which each node has a value of its own, whichever object it is asked about."""
        values: dict[Field, set[tuple[str, Any]]] = defaultdict(set)
        objects: dict[Field, set[str]] = defaultdict(set)
        for query, by_node in settled.answers.items():
            for node, other in combinations(by_node, 2):
                for each in self.differences(query, by_node[node], by_node[other]):
                    if is_scalar(each.left) and is_scalar(each.right):
                        values[Field(query.f, each.field)] |= {(node, each.left), (other, each.right)}
                        objects[Field(query.f, each.field)].add(repr(by_node[min(by_node)]))
        for field, pairs in values.items():
            nodes, distinct = {node for node, _ in pairs}, {value for _, value in pairs}
            if len(pairs) == len(nodes) == len(distinct) >= MIN_NODES and len(objects[field]) >= MIN_OBJECTS:
                self._learn(field, Why.PER_NODE)


def _answers_to(f: str, heard: Round) -> list[Any]:
    """Return one answer to each query of a kind."""
    return [by_node[min(by_node)] for query, by_node in heard.answers.items() if query.f == f]


def _value_at(answer: Any, path: Path) -> Any:
    for name in path:
        answer = answer.get(name) if isinstance(answer, dict) else None
    return answer


def _is_text_or_time(value: Any) -> bool:
    return value >= MIN_TIME if isinstance(value, int | float) else isinstance(value, str) and bool(value)


def _plain(name: str) -> str:
    return re.sub(r"[-_ ]", "", name).lower()


def _follows_status(left: Any, right: Any, before: Round, after: Round) -> bool:
    """Return whether both values are the term, or both the same index, of a status at their time."""
    names_before, names_after = (
        {name for status in each.statuses.values() for name, number in status.items() if str(number) == str(value)}
        for each, value in ((before, left), (after, right))
    )
    return bool(names_before & names_after)
