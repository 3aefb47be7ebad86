"""Reads the nemesis' lines of a stored history, without parsing its operations."""

import json
from pathlib import Path

from capsize.history import store
from capsize.history.cluster.timeline import Timeline


def read_timeline(history: Path) -> Timeline:
    """Return what the nemesis did in a run. A run that was killed may end in half a line, or have no history."""
    if not history.exists():
        return Timeline()
    with store.store_errors(history, "read the history"), history.open("rb") as lines:
        events = [json.loads(line) for line in lines if b'"nemesis"' in line and line.endswith(b"\n")]
    return Timeline(event for event in events if event.get("process") == "nemesis")
