"""What a run did not test although its system and place allow it: the last note under a valid verdict.

At the start, `possible` lists the faults that could happen there. The judge leaves out what did happen, and adds the
states that the run did not reach (`rare_states`).
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from capsize.cluster.system import library_words
from capsize.config import RunConfig, SchedulePattern
from capsize.history.verdict import Verdict
from capsize.nemesis.faults import FAULTS

if TYPE_CHECKING:
    from capsize.cluster.backends.backend import Backend
    from capsize.history.active_faults import ActiveFault
    from capsize.history.timeline import RecordedFault
    from capsize.run.plan.planner import RunPlan

NAME = "untested"
FEW = 2
"""So many kinds of faults may overlap. Of more, some would hardly find a leader to hit."""
MOST = 3
"""So many things are named, whatever else was not tested."""
TURN_S = 6.0
TROUBLE: Mapping[str, tuple[str, str]] = {
    "kill": ("restarts", "killed nodes"),
    "partition": ("network", "cut links"),
    "isolate-leader": ("replaced", "reads from a leader that was replaced"),
    "power-loss": ("power", "power loss of most nodes"),
    "pause-disk": ("disks", "stalled disks"),
    "remove-member": ("remove_member", "membership changes"),
    "clock-jump": ("clock", "clock jumps"),
    "loss": ("shape", "lost messages"),
    "pause-process": ("pause-process", "paused processes"),
}
"""Fault -> what each fault that tests the same needs, uses or does; and how people call it."""


def possible(plan: RunPlan, backend: Backend) -> tuple[str, ...]:
    """Return those faults of `TROUBLE` that may strike this system here without being named."""
    from capsize.run.plan.planner import why_left_out  # here: `capsize check` needs nothing else of it

    in_memory = "restarts" in plan.system.unfair  # then disks hold nothing that counts
    words = [word for word in TROUBLE if not (in_memory and word == "pause-disk")]
    return tuple(word for word in words if not why_left_out(word, plan, backend))


def simulation(plan: RunPlan) -> str:
    """Return the command that simulates the Raft library of the system alone; "" if its adapter has none."""
    if "library" not in plan.system.capabilities():
        return ""
    return shlex.join(["capsize", "simulate", *library_words(plan.config.system, plan.system), "--runs", "200"])


def untested(
    run: Mapping[str, Any],
    landed: Iterable[str],
    *,
    replaced: bool = True,
    powerless: bool = True,
    simulated: bool = False,
    unverified: bool = False,
) -> Verdict:
    """Return no verdict, but figures: those `possible` faults in run.json that nothing that `landed` replaces.

    `replaced`: whether clients read from a leader that was cut off, after others had changed what they read.
    `powerless`: whether a majority lost its power at once; otherwise the others still have what was not synced.
    `simulated`: whether the system's Raft library was simulated beside the run.
    `unverified`: whether snapshots were requested, but no status showed where a log begins.
    """
    traits = frozenset[str]().union(*(traits_of(word) for word in landed))
    if not powerless:
        traits -= {"power"}
    if replaced or "network" not in traits:  # without any cut link, that is what to test first
        traits |= {"replaced"}
    left = [word for word in map(str, run.get("possible") or ()) if word in TROUBLE and TROUBLE[word][0] not in traits]
    states: Mapping[str, Any] = run.get("unreached") or {}
    library = "" if simulated else str(run.get("library") or "")
    hooks: Sequence[Mapping[str, Any]] = run.get("missing_hooks") or ()
    unverified = unverified and "missing_hooks" in run  # only a user can add the field
    if not (left or states or library or hooks or unverified):
        return Verdict(NAME, {})
    figures: dict[str, Any] = {"faults": left, "states": dict(states), "library": library}
    figures |= {"missing_hooks": list(hooks), "unverified_snapshots": unverified}
    figures["note"] = note(left, RunConfig.from_json(run.get("config", {})), states, library, _gaps(hooks, unverified))
    return Verdict(NAME, {}, figures=figures)


def _gaps(hooks: Sequence[Mapping[str, Any]], unverified: bool) -> list[str]:
    """Return what no command can test until the adapter says more."""
    gaps = ["whether a snapshot was taken (add base_index to the status)"] if unverified else []
    for group in hooks:
        number = len(group["faults"])
        faults = group["faults"][0] if number == 1 else f"{number} faults"
        gaps.append(f"{faults} (add {', '.join(group['hooks'])})")
    return gaps


def unverified_snapshots(faults: Iterable[RecordedFault]) -> bool:
    """Return whether snapshots count as landed only because a node accepted the request."""
    bases = [fault.detail("probe").get("base_after") for fault in faults if fault.landed]
    probed = [by_node for by_node in bases if isinstance(by_node, Mapping)]
    return bool(probed) and all(base is None for by_node in probed for base in by_node.values())


def most_lost_power(faults: Iterable[ActiveFault], nodes: int) -> bool:
    """Return whether one power loss hit a majority of the nodes."""
    return any("power" in traits_of(fault.name) and 2 * len(fault.targets) > nodes for fault in faults)


def untested_by_all(verdicts: Sequence[Verdict], config: RunConfig) -> str:
    """Return the note on several runs: what none of them tested; "" if one of them is not valid.

    `config` is that of one of the runs.
    """
    if not verdicts or any(verdict.valid is not True for verdict in verdicts):
        return ""
    left = [verdict.figures.get(NAME, {}) for verdict in verdicts]
    faults = [word for word in TROUBLE if all(word in each.get("faults", ()) for each in left)]
    states = {
        name: how
        for name, how in left[0].get("states", {}).items()
        if all(name in each.get("states", ()) for each in left)
    }
    library = "" if any(not each.get("library") for each in left) else left[0]["library"]
    groups = [each.get("missing_hooks", ()) for each in left]
    hooks = [group for group in groups[0] if all(group in each for each in groups)]
    gaps = _gaps(hooks, any(each.get("unverified_snapshots") for each in left))
    return note(faults, config, states, library, gaps) if faults or states or library or gaps else ""


def note(
    faults: Sequence[str],
    config: RunConfig,
    states: Mapping[str, Any] | None = None,
    library: str = "",
    gaps: Sequence[str] = (),
) -> str:
    """Return what was not tested, at most `MOST` things, and the command that tests them.

    `states` are those that were not reached (`rare_states.unreached`). They come first, but leave room for a fault.
    With many faults, the command injects one at a time. `library` is the command that simulates the system's library.
    `gaps` are what the adapter does not allow yet; they stand last, and do not count.

    >>> note(["clock-jump", "loss"], RunConfig(seed=7))
    'not tested: clock jumps, lost messages · capsize run --system raft --workload register --faults clock-jump,loss'
    >>> reached_by = {"options": {"snapshot_every": "20"}, "faults": ["kill"], "workload": ""}
    >>> note([], RunConfig(seed=7), {"no follower installed a snapshot": reached_by})
    'not tested: no follower installed a snapshot · capsize run --system raft --workload register --faults kill \
--opt snapshot_every=20'
    """
    alone = f"its Raft library alone · {library}" if library else ""
    if not faults and not states:
        return f"not tested: {'; '.join(filter(None, [*gaps, alone]))}"
    most, named = MOST - bool(library), list[str]()
    words: list[str] = []
    for name, how in (states or {}).items():
        options, workload = {**config.options, **how["options"]}, how["workload"] or config.workload
        if len(named) == most - bool(faults) or (named and workload != config.workload):
            continue  # another command reaches it
        config = replace(config, options=options, workload=workload)
        words += how["faults"]
        named.append(name)
    chosen = faults[: most - len(named)]
    words = list(dict.fromkeys([*words, *chosen])) or list(config.faults)
    config = replace(config, faults=tuple(words), schedule="", name="")
    if len(words) > FEW and config.pattern.mix == SchedulePattern().mix:
        pattern = replace(config.pattern, mix="turns")
        config = replace(config, pattern=pattern, time_limit_s=max(config.time_limit_s, TURN_S * len(words)))
    command = config.command().rpartition(" --seed ")[0]
    missing = "; ".join([*named, *([", ".join(TROUBLE[word][1] for word in chosen)] if chosen else []), *gaps])
    return f"not tested: {missing} · {command}{alone and f'; {alone}'}"


def traits_of(word: str) -> Collection[str]:
    """Return the name of a fault, that of the fault which it varies, and what it needs and does."""
    fault = FAULTS.get(word)
    if fault is None:
        return {word}
    return {word, word.partition(":")[0], *fault.needs, *fault.hooks, *(fault.does or ())}
