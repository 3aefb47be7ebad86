"""Trials of the simulator that release 0.1 had for the reference Raft alone.

Sizes, settings, load and faults are taken over. Later trials need no translation: the simulator ignores the switches
that they have up to release 0.11, such as `exact_faults` and `revision`.
"""

from collections.abc import Mapping
from typing import Any

LENGTH_S = 18.0
"""How long their load lasted."""
NO_LONGER_SIMULATED = "wipe-rejoin"


def migrate_trial(trial: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a trial with today's options."""
    if not {"settings", "operations"} <= trial["options"].keys():
        return trial
    steps = [step for step in trial["schedule"]["steps"] if step["fault"]["fault"] != NO_LONGER_SIMULATED]
    return {**trial, "options": _options(trial["options"]), "schedule": {**trial["schedule"], "steps": steps}}


def _options(old: Mapping[str, Any]) -> dict[str, Any]:
    habits = old.get("habits", {})
    load = {
        "clients": old["clients"],
        "rate": round(old["operations"] / LENGTH_S, 3),
        "patience_ms": habits.get("timeout_ms", 700.0),
    }
    load |= {name: habits[name] for name in ("tries", "lost", "wander") if name in habits}
    kept = {name: old[name] for name in ("nodes", "voters", "network_ms", "disk_ms", "echoes") if name in old}
    return {
        **kept,
        "time_limit_s": LENGTH_S,
        "options": dict(old["settings"]),
        "spare": old.get("spares", 0) > 0,
        "load": load,
    }
