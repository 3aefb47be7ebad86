"""Reads trials of the simulator that capsize had for the reference Raft alone.

They cannot be repeated event for event: sizes, settings, load and most faults are taken over.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from capsize.campaign.trial import LegacyTrial, Trial
from capsize.nemesis.schedule import Schedule
from capsize.simulator.drivers.reference import OWN_FAILPOINTS
from capsize.simulator.nemesis import why_not

LENGTH_S = 18.0
"""How long their load lasted."""


def translate_legacy(trial: LegacyTrial) -> tuple[Trial, tuple[str, ...]]:
    """Return the trial with today's options, and the faults that had to be left out, each once."""
    left_out = dict.fromkeys(step.fault.word for step in trial.schedule.steps if why_not(step, OWN_FAILPOINTS))
    steps = tuple(step for step in trial.schedule.steps if not why_not(step, OWN_FAILPOINTS))
    schedule = Schedule(steps, trial.schedule.seed)
    return Trial(trial.seed, _options(trial.options), schedule), tuple(left_out)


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
