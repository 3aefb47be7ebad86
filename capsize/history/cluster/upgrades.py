"""Which node ran which release when, read from the faults `upgrade` and `downgrade` and from run.json."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capsize.history.cluster.fault_table import faults_where
from capsize.history.cluster.timeline import Timeline
from capsize.history.json_object import JsonObject

UPGRADES = faults_where(lambda facts: facts.layer == "release")


@dataclass(frozen=True, slots=True)
class Change:
    """From `time_ns` on, `node` started with the options of `--then` (`upgraded`), or with the first ones again."""

    time_ns: int
    node: str
    upgraded: bool
    release: str
    """What the node reported then; "" if nothing."""
    landed: bool
    stopped_ns: int
    """When capsize began to stop the node."""


@dataclass(frozen=True, slots=True)
class Stage:
    """What nodes run before or after the upgrade."""

    release: str
    """Empty if it is unknown."""
    options: Mapping[str, str]
    """The options that the user gave, or capsize generated."""


def list_changes(timeline: Timeline) -> list[Change]:
    """Return the changes in order. One counts even if its node never came back."""
    changes: list[Change] = []
    for fault in timeline.faults.values():
        word, time_ns = fault.plan.get("fault"), fault.time_ns("inject")
        if word in UPGRADES and time_ns is not None:
            for node in fault.targets:
                release = JsonObject.of(fault.detail("probe").get(node)).text("release")
                changes.append(Change(time_ns, node, word == "upgrade", release, bool(fault.landed), fault.start_ns))
    for line in timeline.lines("state-step"):
        if line.value.get("step") == "upgrade":  # of the idle cluster, after the load
            nodes = JsonObject.of(line.value).texts("nodes")
            changes += [Change(line.time_ns, node, True, "", True, line.time_ns) for node in nodes]
    return sorted(changes, key=lambda change: change.time_ns)


def stages(run: Mapping[str, Any], timeline: Timeline) -> tuple[Stage, Stage]:
    """Return the stages before and after the upgrade. A release that no server reported is that asked for."""
    facts = JsonObject.of(run)
    options, then = ({k: str(v) for k, v in facts.child("config").child(key).items()} for key in ("options", "then"))
    reported = next((change.release for change in list_changes(timeline) if change.upgraded and change.release), "")
    return (
        Stage(facts.text("release") or _version(facts), options),
        Stage(reported or _version(facts.child("upgraded")), options | then),
    )


def _version(facts: JsonObject) -> str:
    """Return "3.7.5" of "etcd 3.7.5"; "" if only a name was recorded."""
    name, _, version = facts.text("tested").rpartition(" ")
    return version if name else ""


def stage_names(run: Mapping[str, Any], timeline: Timeline) -> tuple[str, str]:
    """Return a short name for each stage: its release, and the options that differ.

    >>> then = {"version": "3.7.5", "fsync": "off"}
    >>> stage_names({"release": "3.6.17", "upgraded": {"tested": "etcd 3.7.5"}, "config": {"then": then}}, Timeline())
    ('3.6.17 default fsync', '3.7.5 fsync=off')
    """
    before, after = stages(run, timeline)
    defaults = JsonObject.of(run).child("upgraded").child("replaces")
    changed = [name for name, value in after.options.items() if before.options.get(name) != value]
    if before.release and after.release and before.release != after.release:
        changed = [name for name in changed if name != "version"]

    def name_of(stage: Stage) -> str:
        values = {name: stage.options.get(name, defaults.get(name)) for name in changed}
        words = [f"default {name}" if value is None else f"{name}={value}" for name, value in values.items()]
        return " ".join(filter(None, [stage.release, *words]))

    return name_of(before), name_of(after)
