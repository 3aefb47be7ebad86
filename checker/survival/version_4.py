"""The fields that release 0.7 left out, for the histories that it recorded (version 4).

That release also went by names and values. It did not wait for such a field or experiment with it, so its histories
lack the evidence that `exemptions.py` needs. No later history is judged by these rules.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from itertools import combinations, pairwise
from typing import Any

from capsize.checker.survival.differences import BLANKS, EACH, MISSING, Difference, is_scalar
from capsize.checker.survival.observations import Mismatch, Observations
from capsize.checker.survival.rules import Why
from capsize.checker.survival.stages import Round, Stage, SurvivalStep
from capsize.history.json_object import JsonObject
from capsize.history.operation import Invocation

OF_SERVERS = re.compile(
    r"raft.*|(current)?term|(is)?leader(id|addr|address)?|(commit|applied|last|lastlog)index|lastapplied|pid|uptime.*"
)
OF_RELEASES = re.compile(r".*(version|release|build)")
ROLES = ("leader", "follower", "candidate", "learner")
MIN_UNIX_TIME = 10**9
MIN_CHANGES = MIN_NODES = MIN_OBJECTS = 3

Shape = tuple[str, ...]


class Version4Rules:
    """`settings` is the recorded line, with the `names` in commands and the `addresses` of the nodes."""

    def __init__(self, seen: Observations, settings: JsonObject) -> None:
        self._seen, self._names, self._addresses = seen, set(settings.texts("names")), settings.texts("addresses")
        self._learned: dict[tuple[str, Shape], Why] = {}
        for stage in seen.stages:
            if stage.step in (SurvivalStep.LOAD, SurvivalStep.CONTROL):
                self._learn_changes(stage)
            if stage.step is SurvivalStep.LOAD:
                self._learn_own_values(stage.last)

    def why(self, mismatch: Mismatch) -> Why | None:
        """Return why that release left a mismatch out; None if it did not."""
        difference = mismatch.difference
        shape, sides = self._shape(difference), (difference.left, difference.right)
        learned = self._learned.get((mismatch.query.f, shape))
        if learned and not (learned is Why.BY_ITSELF and mismatch.is_between_nodes and difference.is_presence):
            return learned
        if difference.is_order:
            return Why.ORDER
        if all(side in BLANKS for side in sides) and not (difference.is_presence and shape[-1] == EACH):
            return Why.BLANK
        if self._is_of_release(mismatch, shape[-1] if shape else EACH):
            return Why.RELEASE
        if all(map(self._names_node_or_role, sides)):
            return Why.SERVER
        if EACH in shape:  # it belongs to one of the application's objects
            return None
        has_usual_name = any(OF_SERVERS.fullmatch(_plain(name)) for name in shape)
        left, right = (heard.status_entries_with(value) for heard, _, value in mismatch.sides)
        return Why.SERVER if has_usual_name or left & right or self._is_shared_text_or_time(mismatch) else None

    def _shape(self, difference: Difference) -> Shape:
        """A key with a digit, or from a command, counted as an id; and null beside a list as an empty list."""
        shape = tuple(EACH if name in self._names or re.search(r"\d", name) else name for name in difference.shape)
        return (*shape, EACH) if {type(difference.left), type(difference.right)} == {list, type(None)} else shape

    def _names_node_or_role(self, value: Any) -> bool:
        if not isinstance(value, str):
            return False
        patterns = (rf"(?<!\w){re.escape(address)}(?!\w)" for address in self._addresses)
        return value.lower() in ROLES or any(re.search(pattern, value) for pattern in patterns)

    def _is_of_release(self, mismatch: Mismatch, name: str) -> bool:
        difference, upgraded = mismatch.difference, self._seen.settings.upgraded
        if upgraded is None or name == EACH:
            return False
        if isinstance(difference.left, str) and OF_RELEASES.fullmatch(_plain(name)):
            return True
        if mismatch.stage.step is SurvivalStep.UPGRADE:
            return difference.left is MISSING
        return difference.is_presence and bool(upgraded)

    def _is_shared_text_or_time(self, mismatch: Mismatch) -> bool:
        seen, difference = self._seen, mismatch.difference
        at_start = seen.values_by_key(mismatch, seen.start, mismatch.right_nodes[0])
        values = [difference.left, difference.right, *(value for each in at_start.values() for value in each)]
        if mismatch.is_between_nodes or not at_start or not all(map(_is_text_or_time, values)):
            return False
        for heard, node, value in mismatch.sides:
            answers = [heard.answer(query, node) for query in heard.answers if query.f == mismatch.query.f]
            is_shared = all(value in seen.values_in(answer, difference.field) for answer in answers)
            if not is_shared or len(set(map(repr, answers))) < MIN_OBJECTS:
                return False
        return True

    def _learn_changes(self, stage: Stage) -> None:
        """Learn the fields that changed on all nodes, or again and again on one."""
        series: dict[Invocation, dict[str, list[Any]]] = defaultdict(lambda: defaultdict(list))
        for heard in stage.rounds:
            for query, by_node in heard.answers.items():
                for node, answer in by_node.items():
                    series[query][node].append(answer)
        for query, of_nodes in series.items():
            changes: dict[Shape, Counter[str]] = defaultdict(Counter)
            for node, answers in of_nodes.items():
                for old, new in pairwise(answers):
                    for shape in set(map(self._shape, self._seen.differences(old, new))):
                        changes[shape][node] += 1
            for shape, counts in changes.items():
                if len(counts) == len(of_nodes) or max(counts.values()) >= MIN_CHANGES:
                    self._learned.setdefault((query.f, shape), Why.BY_ITSELF)

    def _learn_own_values(self, heard: Round) -> None:
        """Learn the fields in which each node has a value of its own, whichever object it is asked about."""
        values: dict[tuple[str, Shape], set[tuple[str, Any]]] = defaultdict(set)
        objects: dict[tuple[str, Shape], set[str]] = defaultdict(set)
        for query, by_node in heard.answers.items():
            for node, other in combinations(by_node, 2):
                for each in self._seen.differences(by_node[node], by_node[other]):
                    if is_scalar(each.left) and is_scalar(each.right):
                        values[query.f, self._shape(each)] |= {(node, each.left), (other, each.right)}
                        objects[query.f, self._shape(each)].add(repr(by_node[min(by_node)]))
        for field, pairs in values.items():
            nodes, distinct = {node for node, _ in pairs}, {value for _, value in pairs}
            if len(pairs) == len(nodes) == len(distinct) >= MIN_NODES and len(objects[field]) >= MIN_OBJECTS:
                self._learned.setdefault(field, Why.PER_NODE)


def _is_text_or_time(value: Any) -> bool:
    return value >= MIN_UNIX_TIME if isinstance(value, int | float) else isinstance(value, str) and bool(value)


def _plain(name: str) -> str:
    return re.sub(r"[-_ ]", "", name).lower()
