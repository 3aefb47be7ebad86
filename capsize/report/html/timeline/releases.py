"""What each node runs over time, in a run with `--then`."""

from collections.abc import Mapping
from itertools import pairwise
from typing import Any

from capsize.history.cluster.timeline import Timeline
from capsize.history.cluster.upgrades import list_changes, stage_names
from capsize.history.columns import History
from capsize.history.json_object import JsonObject
from capsize.text.formatting import visible


def release_spans(run: Mapping[str, Any], history: History) -> dict[str, list[tuple[int, int, str, bool]]]:
    """Return node -> (from, to, name, upgraded), in microseconds; nothing for a run without `--then`."""
    facts = JsonObject.of(run)
    if not facts.child("config").child("then"):
        return {}
    timeline = Timeline.of(history)
    names, changes = stage_names(run, timeline), list_changes(timeline)
    spans: dict[str, list[tuple[int, int, str, bool]]] = {}
    for node in map(str, facts.array("nodes")):
        own = [(change.time_ns // 1000, change.upgraded) for change in changes if change.node == node]
        edges = pairwise([(0, False), *own, (history.last_ns // 1000, False)])
        spans[visible(node)] = [(start, end, visible(names[up], 120), up) for (start, up), (end, _) in edges]
    return spans
