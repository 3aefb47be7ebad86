"""What the idle cluster has shown about a field, and what the class declares. Nothing else exempts a difference.

Each exemption is an experiment on the field itself: capsize varied the time, the node or the leader, but not the state,
and the field changed. `control.py` has the experiments that need further commands.
"""

from collections.abc import Iterator
from functools import cached_property
from itertools import combinations, pairwise

from capsize.checker.survival.differences import MISSING, Difference, Path, field_of, is_scalar
from capsize.checker.survival.observations import Field, Mismatch, Observations
from capsize.checker.survival.rules import Why
from capsize.checker.survival.stages import WITH_COMMANDS, Refusal, Round, Stage, SurvivalStep
from capsize.history.operation import Invocation

MIN_NODES = MIN_PLACES = 3
"""This many are needed to see that a value depends on the node alone."""
TELLING_LENGTH = 5
"""From this length on, two nodes are unlikely to give a list in the same order by chance."""


class Exemptions:
    """Answers for the rounds so far: make a new object after each round."""

    def __init__(self, seen: Observations) -> None:
        self._seen, self._settings = seen, seen.settings

    def why(self, mismatch: Mismatch) -> Why | None:
        """Return why a mismatch does not count; None if it does."""
        if self.is_declared_state(mismatch):
            return None
        if mismatch.difference.is_order:
            if self._settings.rule(mismatch.query).ordered is False:
                return Why.DECLARED
            return Why.ORDER if mismatch.field in self._shuffled else None
        if self._keeps_changing(mismatch) or (mismatch.query.f, mismatch.difference.right_path) in self._noisy_places:
            return Why.BY_ITSELF
        if (mismatch.query.f, mismatch.difference.right_path) in self._own_from_start or self._is_own(mismatch):
            return Why.PER_NODE
        if self._follows_status(mismatch):
            return Why.SERVER
        return Why.RELEASE if self._is_between_releases(mismatch) else None

    def is_declared_state(self, mismatch: Mismatch) -> bool:
        """Return whether the class says that the difference counts."""
        rule, difference = self._settings.rule(mismatch.query), mismatch.difference
        if difference.is_order and rule.ordered is not None:
            return rule.ordered
        return rule.compares(difference.right_path)

    # -- time ---------------------------------------------------------------------------------------------------------
    @cached_property
    def ticking(self) -> set[Field]:
        """The fields that have ticked in some place."""
        return {(f, field_of(path)) for f, path in self._ticking_places}

    @cached_property
    def _ticking_places(self) -> set[tuple[str, Path]]:
        """The places that changed when no command could be the cause.

        The unused object has no commands to catch up on. If a node may still be behind, the other nodes must tick, too.
        """
        ticking: set[tuple[str, Path]] = set()
        for stage in self._seen.stages:
            ticks = list(self._idle_changes(stage))
            ticked = {(query, node, difference.field) for _, query, node, difference in ticks}
            for earlier, query, node, difference in ticks:
                is_on_all = all((query, each, difference.field) in ticked for each in earlier.answers[query])
                if is_on_all or not self._may_be_behind(stage, earlier, query, node):
                    ticking.add((query.f, difference.right_path))
        return ticking

    def _idle_changes(self, stage: Stage) -> Iterator[tuple[Round, Invocation, str, Difference]]:
        """Yield the changes of the unused object, and late ones without a new entry; each with the round before it."""
        for earlier, later, following in zip(stage.rounds, stage.rounds[1:], [*stage.rounds[2:], None], strict=False):
            is_late = stage.step in WITH_COMMANDS and self._is_late(stage, earlier)
            for query, node, difference in self._seen.changes(earlier, later):
                # A round reads the status first, so a local answer may have an entry that only the next status shows.
                end = following if self._settings.rule(query).local else later
                is_idle = is_late and end is not None and earlier.applied(node) == end.applied(node)
                if _is_value(difference) and (is_idle or query.key == self._settings.unused):
                    yield earlier, query, node, difference

    def _is_late(self, stage: Stage, heard: Round) -> bool:
        """Return whether a round is in the second half of a stage that has had time to settle."""
        return stage.watched_s >= self._settings.settle_s and stage.since_s(heard) <= stage.watched_s / 2

    def _may_be_behind(self, stage: Stage, heard: Round, query: Invocation, node: str) -> bool:
        """Return whether a node's answer may still lack commands that the answer of another node has."""
        if not self._settings.rule(query).local or query.key == self._settings.unused:
            return False
        if (index := heard.applied(node)) is None:
            return stage.watched_s - stage.since_s(heard) < self._settings.catch_up_s
        return any(index < (heard.applied(other) or 0) for other in heard.answers[query])

    def _keeps_changing(self, mismatch: Mismatch) -> bool:
        """Return whether the field is known to tick, and this very place has done so since the step.

        A list may have another order on each node, so only a place outside lists may tick on another node. A place
        that only shares its name with a clock must go on changing: a node that replays its log changes it, too.
        """
        if mismatch.field not in self.ticking:
            return False
        stage, difference = mismatch.stage, mismatch.difference
        by_node = stage.last.answers[mismatch.query]
        paths = {mismatch.right_nodes[0]: difference.right_path}
        if all(isinstance(step, str) for step in difference.right_path):
            paths = dict.fromkeys(by_node, difference.right_path)
        earlier_values = (
            (earlier, node, change.left)
            for node, path in paths.items()
            for earlier in reversed(stage.rounds)
            for change in self._seen.differences(
                earlier.answers.get(mismatch.query, {}).get(node, MISSING), by_node[node]
            )
            if _is_value(change) and change.right_path == path
        )
        if mismatch.is_between_nodes or (mismatch.query.f, difference.right_path) in self._ticking_places:
            return any(earlier_values)
        late_values = {
            value
            for earlier, node, value in earlier_values
            if self._is_late(stage, earlier) and earlier.applied(node) == stage.last.applied(node)
        }
        return len(late_values) > 1

    @cached_property
    def _noisy_places(self) -> set[tuple[str, Path]]:
        """The places that depend on the request, like a duration that is mostly 0.

        In single answers they left the value of an object without commands, and came back to it. That proves it for the
        unused object. For another one, it must happen on two nodes, each time while no other node shows a change.
        """
        noisy: set[tuple[str, Path]] = set()
        nodes: dict[tuple[str, Path], set[str]] = {}
        for stage in self._seen.stages:
            for rounds in zip(stage.rounds, stage.rounds[1:], stage.rounds[2:], strict=False):
                for query, node, difference, is_alone in self._outliers(*rounds):
                    place = query.f, difference.right_path
                    empty = self._seen.without_state(query, rounds[0], node)
                    is_from_empty = difference.left in self._seen.values_in(empty, difference.field)
                    if query.key == self._settings.unused:
                        noisy.add(place)
                    elif is_alone and is_from_empty and not self._may_be_behind(stage, rounds[1], query, node):
                        nodes.setdefault(place, set()).add(node)
        return noisy | {place for place, its_nodes in nodes.items() if len(its_nodes) > 1}

    def _outliers(self, first: Round, middle: Round, last: Round) -> Iterator[tuple[Invocation, str, Difference, bool]]:
        """Yield the values that only the middle round has, each with whether the other nodes' answers kept theirs."""
        there, back = (
            {(query, node, each.right_path): each for query, node, each in self._seen.changes(*pair) if _is_value(each)}
            for pair in ((first, middle), (middle, last))
        )
        for (query, node, path), difference in there.items():
            if (query, node, path) in back and back[query, node, path].right == difference.left:
                others = [(query, other, path) for other in middle.answers[query] if other != node]
                yield (
                    query,
                    node,
                    difference,
                    bool(others) and not any(each in there or each in back for each in others),
                )

    # -- the node -----------------------------------------------------------------------------------------------------
    @cached_property
    def _own_from_start(self) -> set[tuple[str, Path]]:
        """The places in which the nodes differed before the first command, when they had no state to differ in."""
        return {
            (query.f, difference.right_path)
            for query, _, difference in self._between_nodes(self._seen.start)
            if difference.right_path and not difference.is_order
        }

    def _is_own(self, mismatch: Mismatch) -> bool:
        """Return whether each node gives a value of its own, whichever object has the field.

        This is for fields that only used objects have, so that the start could not show them.
        """
        first, node = self._seen.stages[0].last, mismatch.right_nodes[0]
        empty = self._seen.without_state(mismatch.query, first, node)
        if not _is_value(mismatch.difference) or self._seen.values_in(empty, mismatch.difference.field):
            return False
        nodes = {node for query, by_node in first.answers.items() if query.f == mismatch.query.f for node in by_node}
        values = [
            [repr(value) for values in self._seen.values_by_key(mismatch, first, node).values() for value in values]
            for node in nodes
        ]
        has_one_each = all(len(own) >= MIN_PLACES and len(set(own)) == 1 for own in values)
        return has_one_each and len({own[0] for own in values}) == len(nodes) >= MIN_NODES

    def _is_between_releases(self, mismatch: Mismatch) -> bool:
        """Return whether old and new nodes differ as releases may. They are compared again after the upgrade."""
        stages = self._seen.stages
        if any(each.step is SurvivalStep.UPGRADE for each in stages[: stages.index(mismatch.stage) + 1]):
            return False
        left, right = (node in (self._settings.upgraded or ()) for _, node, _ in mismatch.sides)
        if left == right:
            return False
        return has_other_keys(mismatch.difference) or self._seen.is_common(mismatch)

    # -- the leader and the log ---------------------------------------------------------------------------------------
    def _follows_status(self, mismatch: Mismatch) -> bool:
        """Return whether the field equals one entry of the status on both sides, and did so before the first command.

        A number that went back is not exempt: the server may have lost its log.
        """
        (_, node, left), (_, _, right) = mismatch.sides
        start = self._seen.start
        empty = self._seen.without_state(mismatch.query, start, node)
        at_start = self._seen.values_in(empty, mismatch.difference.field)
        if not at_start or (isinstance(left, int) and isinstance(right, int) and right < left):
            return False
        entries = [
            heard.status_entries_with(value) for heard, _, value in (*mismatch.sides, (start, node, at_start[0]))
        ]
        return bool(set.intersection(*entries))

    # -- order --------------------------------------------------------------------------------------------------------
    @cached_property
    def _shuffled(self) -> set[Field]:
        """The lists whose order depends on the request or on the process. A restart proves nothing: it may lose one."""
        fields: set[Field] = set()
        rounds = [self._seen.start]
        for stage in self._seen.stages:
            if not self._seen.follows_restart(stage):
                rounds.append(stage.last)
                fields |= {(query.f, each.field) for query, each in self._reordered(stage)}
        longest: dict[Field, tuple[int, bool]] = {}
        for heard in rounds:
            pairs: dict[tuple[Invocation, Field, int], set[tuple[str, str]]] = {}
            for query, nodes, each in self._between_nodes(heard):
                if each.is_order:
                    pairs.setdefault((query, (query.f, each.field), len(each.left)), set()).add(nodes)
            for (query, field, length), differing in pairs.items():
                all_differ = differing == set(combinations(sorted(heard.answers[query]), 2))
                longest[field] = max(longest.get(field, (0, False)), (min(length, TELLING_LENGTH), all_differ))
        return fields | {field for field, evidence in longest.items() if evidence != (TELLING_LENGTH, False)}

    def _reordered(self, stage: Stage) -> Iterator[tuple[Invocation, Difference]]:
        """Yield the orders that changed from one request to the next, or when another leader gave the answer."""
        before = self._seen.before(stage)
        for earlier, later in pairwise([before, *stage.rounds]):
            for query, _, difference in self._seen.changes(earlier, later):
                if difference.is_order and (earlier is not before or not self._settings.rule(query).local):
                    yield query, difference

    def _between_nodes(self, heard: Round) -> Iterator[tuple[Invocation, tuple[str, str], Difference]]:
        for query, by_node in heard.answers.items():
            for nodes in combinations(sorted(by_node), 2):
                for difference in self._seen.differences(by_node[nodes[0]], by_node[nodes[1]]):
                    yield query, nodes, difference

    # -- empty objects ------------------------------------------------------------------------------------------------
    def shows_state(self, query: Invocation, heard: Round, node: str) -> bool:
        """Return whether an answer differs from that about an unused object in more than clocks, nodes and its key."""
        answer, empty = heard.answer(query, node), self._seen.without_state(query, heard, node)
        if isinstance(answer, Refusal):
            return False
        no_state = self._ticking_places | self._noisy_places | self._own_from_start | self._of_key
        differences = self._seen.differences(empty, answer)
        return any(not each.is_order and (query.f, each.right_path) not in no_state for each in differences)

    @cached_property
    def _of_key(self) -> set[tuple[str, Path]]:
        """The places in which two unused objects differ, as when an answer repeats the key."""
        start = self._seen.start
        return {
            (query.f, difference.right_path)
            for query, by_node in start.answers.items()
            for node, answer in by_node.items()
            for difference in self._seen.differences(self._seen.without_state(query, start, node), answer)
        }


def has_other_keys(difference: Difference) -> bool:
    """Return whether one of two JSON objects has a key that the other lacks."""
    return difference.is_presence and isinstance(difference.right_path[-1], str)


def _is_value(difference: Difference) -> bool:
    """Return whether both sides have a single value."""
    sides = difference.left, difference.right
    return all(is_scalar(side) and side is not MISSING and not isinstance(side, Refusal) for side in sides)
