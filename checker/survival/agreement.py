"""On which nodes a query has shown the same state, and whether a difference belongs to a node.

Most servers answer from the leader's state, whichever node is asked. So an answer shows a node's own state only if the
query is local, or the node led when it answered.
"""

from collections.abc import Collection, Iterable, Sequence
from itertools import takewhile

from capsize.checker.survival.observations import Mismatch, Observations
from capsize.checker.survival.stages import WITH_COMMANDS, Settings, Stage, SurvivalStep
from capsize.history.operation import Invocation


def agreeing_nodes(
    stages: Iterable[Stage], survived: Collection[Stage], settings: Settings
) -> dict[Invocation, set[str]]:
    """Return for each query the most nodes that gave the same answer from their own state.

    Answers of different stages count together only if no command and no doubtful stage came in between.
    """
    most: dict[Invocation, set[str]] = {}
    current: dict[Invocation, set[str]] = {}
    for stage in stages:
        if stage.step in WITH_COMMANDS or stage not in survived:
            current = {}
        for query, by_node in stage.last.answers.items() if stage in survived else ():
            own = {node for node in by_node if settings.rule(query).local or node == stage.last.leader}
            current[query] = current.get(query, set()) | own
            most[query] = max(most.get(query, set()), current[query], key=len)
    return most


def leaders_to_return(seen: Observations, change: Mismatch) -> list[str] | None:
    """Return the nodes that must still lead again, in order, to prove that a change is a difference between two nodes.

    If each of the two leaders gives its earlier answer again, no timer caused the change. Returns None if leading again
    cannot prove this.
    """
    stage, settings = change.stage, seen.settings
    old, new = change.left_round.leader, stage.last.leader
    if stage.step is not SurvivalStep.LEADER_CHANGE or old is None or new is None or old == new:
        return None
    # A field of all objects, or of the only one, may name the leader. Two releases may answer differently.
    if settings.unused is None or seen.is_common(change) or len({old, new} & {*(settings.upgraded or ())}) == 1:
        return None
    own = {
        leader: heard.answer(change.query, node)
        for leader, (heard, node, _) in zip((old, new), change.sides, strict=True)
    }
    missing = [old, new]
    for later in takewhile(
        lambda each: each.step is SurvivalStep.LEADER_CHANGE, seen.stages[seen.stages.index(stage) + 1 :]
    ):
        leader = later.last.leader
        if leader is None or leader not in own or change.query not in later.last.answers:
            continue
        differences = seen.differences(own[leader], later.last.answer(change.query, leader))
        if any(_overlap(each.shape, change.difference.shape) for each in differences):
            return None
        if missing[:1] == [leader]:
            missing.pop(0)
    return missing


def _overlap(one: Sequence[str], other: Sequence[str]) -> bool:
    """Return whether one place is the other, or contains it."""
    return all(step == others for step, others in zip(one, other, strict=False))
