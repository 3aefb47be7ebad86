"""The figures of a run with `--then`: what changed, and how far the upgrade came."""

from collections.abc import Mapping, Sequence
from typing import Any

from capsize.history.cluster.timeline import Timeline
from capsize.history.cluster.upgrades import list_changes, stage_names
from capsize.history.json_object import JsonObject
from capsize.history.verdict import Verdict


def describe_upgrade(run: Mapping[str, Any], timeline: Timeline, nodes: Sequence[str]) -> list[Verdict]:
    """Return a verdict with figures only; none for a run without `--then`."""
    if not JsonObject.of(run).child("config").child("then"):
        return []
    before, after = stage_names(run, timeline)
    changes = [
        {
            "at_s": round(change.time_ns / 1e9, 3),
            "node": change.node,
            "upgraded": change.upgraded,
            "landed": change.landed,
        }
        for change in list_changes(timeline)
    ]
    figures = {"before": before, "after": after, "nodes": list(nodes), "changes": changes}
    return [Verdict("upgrade", {}, figures=figures)]
