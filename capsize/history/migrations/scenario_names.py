"""The names that scenarios had up to release 0.11."""

from collections.abc import Mapping
from typing import Any

RENAMED = {
    "lost-replies": "forwarding-follower",
    "crash-points": "snapshot-crash",
    "crash-points:received": "snapshot-crash:received",
}


def current_name(name: str) -> str:
    """Return today's name of a scenario or fault.

    >>> current_name("crash-points"), current_name("crash-point")
    ('snapshot-crash', 'crash-point')
    """
    return RENAMED.get(name, name)


def migrate_step(step: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a step of a schedule with today's name of its scenario."""
    fault = step.get("fault")
    name = fault.get("fault") if isinstance(fault, Mapping) else fault
    if not isinstance(name, str) or name not in RENAMED:
        return step
    renamed = {**step, "fault": {**fault, "fault": RENAMED[name]} if isinstance(fault, Mapping) else RENAMED[name]}
    return renamed | {"kind": RENAMED[name]} if step.get("kind") == name else renamed


def migrate_config(config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the config of a run with today's names in `faults` and `skip_faults`."""
    skipped = str(config.get("skip_faults", "")).replace(",", " ").split()
    faults = [current_name(name) for name in config.get("faults", ())]
    return {**config, "faults": faults, "skip_faults": ",".join(map(current_name, skipped))}
