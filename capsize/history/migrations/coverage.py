"""The situations that hunts counted. Up to release 0.10, only a label had their parts. Do not adapt its wording."""

from collections.abc import Mapping
from typing import Any

_LEADERSHIPS = {"nobody leads": "none", "one leads": "one", "two lead": "two", "a new one leads": "new"}


def migrate_point(stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a coverage point with its parts."""
    return _point_of(str(stored["label"])) if "fault" in stored and "target" not in stored else stored


def migrate_count(line: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a line of learned.jsonl with its `point`."""
    return line if "point" in line else {**line, "point": _point_of(str(line["cell"]))}


def migrate_result(result: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the result of a trial with its `points`. In the oldest files, "cells" is an object with labels as keys."""
    if "points" in result:
        return result
    return {**result, "points": [_point_of(str(label)) for label in result.get("cells", ())]}


def _point_of(label: str) -> dict[str, str]:
    if (error := label.removeprefix("a client was told: ")) != label:
        return {"label": f"client error: {error}"}
    injection, _, state = label.partition(" while ")
    if not state:
        return {"label": label}
    fault, _, target = injection.partition(" of ")
    leadership, _, condition = state.partition(", ")
    point = {"label": label, "fault": fault, "target": target, "leadership": _LEADERSHIPS.get(leadership, leadership)}
    return point | {"condition": condition} if condition else point
