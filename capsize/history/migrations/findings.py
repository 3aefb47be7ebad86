"""Translate findings, and the parts of stored runs from which findings are made.

| version of the file | release | |
|---|---|---|
| 1 | 0.6 | another kind of fingerprint. Up to 0.5, only hunts had findings, and their file has no mark |
| 2 | 0.7; simulated ones up to 0.11 | the fingerprint of 0.7 may cover other files |
| 3 | 0.8; simulated ones up to 0.11 | the fingerprint may be followed by "/" and that of 0.7 |
| 4, 5 | 0.9, 0.10 | scripts ran beside the random faults, unless `aim` was "none" or scenarios were played |
| 6 | 0.11, 0.12 | in 0.11, `aim` played the scenarios of some scripts before the schedule |
| 7 | from 0.13 | may have `conditions`, which a reader of 0.12 would ignore |
"""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any

from capsize.history.json_object import JsonObject
from capsize.history.migrations.scenario_names import current_name, migrate_config

SCENARIO_OF_EVENT = {
    "leader-change": "second-term",
    "snapshot-restart": "restart:snapshot",
    "installed-snapshot": "installed-snapshot",
    "deposed-leader": "old-leader:paused",
    "lagging-follower": "lagging-follower",
}
"""For the events of `aim`. Those of the others were impossible on some systems, so `no-fault` stands in for them."""
ROUNDS = 3


def migrate_finding(stored: JsonObject) -> JsonObject:
    """Return a finding as today's release writes it. Keys of the wrong type are left for the loader to refuse."""
    finding, version, is_simulated = dict(stored), stored.whole("version") or 1, "trial" in stored
    is_comparable = version > (1 if is_simulated else 2)
    finding["fingerprint"] = stored.text("fingerprint").partition("/")[0] if is_comparable else None
    if not is_simulated:
        finding |= _with_current_names(stored)
        if _had_scripts(stored, version):
            finding |= _without_scripts(stored)
    elif "unshrunk" not in stored:  # its tries were those of the exact trial, which is no rate
        finding |= {"came_back": 0, "tries": 0}
        if (first := first_trial_of_hunt(stored)) is not None:
            finding["unshrunk"] = first
    return JsonObject(finding)


def _with_current_names(stored: JsonObject) -> dict[str, Any]:
    """Return the keys that name scenarios. The steps are renamed when the schedule is parsed."""
    faults = (entry.rpartition(" in ") for entry in stored.texts("scenario_faults"))
    return {
        "scenario": current_name(stored.text("scenario")),
        "scenario_faults": [f"{fault}{between}{current_name(name)}" for fault, between, name in faults],
        "skip_faults": migrate_config({"skip_faults": stored.text("skip_faults")})["skip_faults"],
        **{key: {current_name(name): of for name, of in stored.child(key).items()} for key in ("landed", "without")},
    }


def _had_scripts(stored: JsonObject, version: int) -> bool:
    """Return whether the bug may have needed scripts that no run plays any more."""
    if aim := stored.text("aim"):
        return aim != "none"
    needs_none = stored.text("scenario") or (stored.text("workload") == "register" and stored.texts("operations"))
    return 1 < version < 6 and (bool(stored.text("script")) or not needs_none)


def _without_scripts(stored: JsonObject) -> dict[str, Any]:
    """Return the keys that change without the scripts. A finding that had only scripts gets their scenario."""
    changes: dict[str, Any] = {"rate_is_outdated": True, "script": None, "after_answers": 0}
    if stored.get("faults") == [] and (aim := stored.text("aim") or stored.text("script")):
        event = aim.partition(":")[0] if "," not in aim else ""
        changes["faults"] = [{"fault": {"fault": SCENARIO_OF_EVENT.get(event, "no-fault")}}] * ROUNDS
    return changes


def is_of_early_hunt(stored: JsonObject) -> bool:
    """Return whether a file without the mark is a finding of a hunt up to 0.5. Only its run has the settings."""
    return "first" in stored and "name" in stored


def first_trial_of_hunt(stored: JsonObject) -> Mapping[str, Any] | None:
    """Return the trial that first showed the finding of a hunt. Up to 0.6, the file has it only here."""
    return stored.child("first").child("trial") or None


def fingerprint_of_driver(found_with: JsonObject) -> str | None:
    """Return the fingerprint in `found_with` of a stored trial; None for that of 0.6, which is of another kind."""
    if "legacy_driver" in found_with:
        return found_with.text("driver").partition("/")[0]
    return found_with.text("program") or None


def tested_by_command(argv: Sequence[str]) -> dict[str, Any]:
    """Return `tested` for a simulated run up to 0.6, which names its driver only in its command line.

    >>> tested_by_command(["capsize", "simulate", "--system", "etcd", "--opt", "version=3.5.0"])
    {'system': 'etcd', 'options': {'version': '3.5.0'}}
    """
    flags = dict(pairwise(argv))
    if "--system" not in flags:
        return {"core": flags["--core"]} if "--core" in flags else {}
    pairs = (value.partition("=") for flag, value in pairwise(argv) if flag == "--opt")
    return {"system": flags["--system"], "options": {name: value for name, _, value in pairs}}
