"""On which nodes a query has shown the same state.

Most servers answer from the leader's state, whichever node is asked. So an answer shows a node's own state only if the
query is local, or the node led when it answered.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from capsize.checker.survival.stages import WITH_COMMANDS, Settings, Stage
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
