"""What a run did not test although its system and backend allow it: the last note under a valid verdict.

At its start, a run lists in run.json what it could test (`test/plan/possible_faults.py`). This module leaves out what
did happen, and adds the states that the run did not reach (`test/plan/rare_states.py`).
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, NamedTuple

from capsize.config import RunConfig, SchedulePattern
from capsize.history.verdict import Verdict
from capsize.nemesis.faults import FAULTS
from capsize.text.joining import joined

if TYPE_CHECKING:
    from capsize.history.cluster.active_faults import ActiveFault
    from capsize.history.cluster.timeline import RecordedFault

NAME = "untested"
MAX_OVERLAPPING = 2
"""How many kinds of faults may overlap. With more, some would hardly find a leader to hit."""
MAX_NAMED = 3
"""How many things a note names, whatever else was not tested."""
TURN_S = 6.0
LIBRARY = "its Raft library alone"


class FaultCategory(NamedTuple):
    """Faults that test the same thing: all those with `trait` among their `traits_of`."""

    trait: str
    label: str


FAULT_CATEGORIES: Mapping[str, FaultCategory] = {
    "kill": FaultCategory("restarts", "killed nodes"),
    "partition": FaultCategory("network", "cut links"),
    "isolate-leader": FaultCategory("replaced", "reads from a leader that was replaced"),
    "power-loss": FaultCategory("power", "power loss of most nodes"),
    "pause-disk": FaultCategory("disks", "stalled disks"),
    "remove-member": FaultCategory("remove_member", "membership changes"),
    "clock-jump": FaultCategory("clock", "clock jumps"),
    "loss": FaultCategory("shape", "lost messages"),
    "pause-process": FaultCategory("pause-process", "paused processes"),
}
"""The categories, each by the fault that a note suggests for it."""


@dataclass(frozen=True, slots=True)
class Note:
    """What was not tested, and the commands that test it."""

    missing: tuple[str, ...]
    run_command: str | None = None
    library_command: str | None = None

    def __str__(self) -> str:
        """Return the note in one line."""
        parts: list[str] = []
        if self.missing:
            text = "; ".join(self.missing)
            parts.append(f"{text} · {self.run_command}" if self.run_command else text)
        if self.library_command:
            parts.append(f"{LIBRARY} · {self.library_command}")
        return f"not tested: {'; '.join(parts)}"

    def to_json(self) -> dict[str, Any]:
        """Return the note in one line, and also as a summary with separate commands."""
        missing = list(self.missing)
        commands: list[dict[str, str]] = []
        if self.run_command:
            commands.append({"label": "", "command": self.run_command})
        if self.library_command:
            missing.append(LIBRARY)
            commands.append({"label": LIBRARY, "command": self.library_command})
        return {
            "note": str(self),
            "summary": f"not tested: {'; '.join(missing)}",
            "missing": missing,
            "commands": commands,
        }


def find_untested(
    run: Mapping[str, Any],
    landed: Iterable[str],
    *,
    replaced: bool = True,
    majority_lost_power: bool = True,
    unverified: bool = False,
) -> Verdict:
    """Return a verdict with figures only: the `possible` faults of run.json whose category has no `landed` fault.

    `replaced`: whether clients read from a leader that was cut off, after others had changed what they read.
    `majority_lost_power`: at once; otherwise the other nodes still have what was not synced.
    `unverified`: whether snapshots were requested, but no status showed where a log begins.
    """
    traits = frozenset[str]().union(*(traits_of(name) for name in landed))
    if not majority_lost_power:
        traits -= {"power"}
    if replaced or "network" not in traits:  # without any cut link, that is what to test first
        traits |= {"replaced"}
    possible = [name for name in map(str, run.get("possible") or ()) if name in FAULT_CATEGORIES]
    faults = [name for name in possible if FAULT_CATEGORIES[name].trait not in traits]
    states: Mapping[str, Any] = run.get("unreached") or {}
    library = str(run.get("library") or "")
    hooks: Sequence[Mapping[str, Any]] = run.get("missing_hooks") or ()
    unverified = unverified and "missing_hooks" in run  # only a user can add the field
    if not (faults or states or library or hooks or unverified):
        return Verdict(NAME, {})
    config = RunConfig.from_json(run.get("config", {}))
    figures: dict[str, Any] = {
        "faults": faults,
        "states": dict(states),
        "library": library,
        "missing_hooks": list(hooks),
        "unverified_snapshots": unverified,
        **build_note(faults, config, states, library, _describe_adapter_gaps(hooks, unverified)).to_json(),
    }
    if len(hooks) > 1:  # the terminal has one line for it
        gap = f"{sum(len(group['faults']) for group in hooks)} faults that need more hooks"
        gaps = [gap, *_describe_adapter_gaps((), unverified)]
        figures["brief"] = build_note(faults, config, states, library, gaps).to_json()["summary"]
    return Verdict(NAME, {}, figures=figures)


def _describe_adapter_gaps(hooks: Sequence[Mapping[str, Any]], unverified: bool) -> list[str]:
    """Return what no command can test until the adapter says more."""
    gaps = ["whether a snapshot was taken (add base_index to the status)"] if unverified else []
    for group in hooks:
        number = len(group["faults"])
        faults = group["faults"][0] if number == 1 else f"{number} faults"
        hook = "hook" if len(group["hooks"]) == 1 else "hooks"
        gaps.append(f"{faults} (the adapter lacks the {hook} {joined(group['hooks'])})")
    return gaps


def has_unverified_snapshots(faults: Iterable[RecordedFault]) -> bool:
    """Return whether snapshots count as landed only because a node accepted the request."""
    bases = [fault.detail("probe").get("base_after") for fault in faults if fault.landed]
    probed = [by_node for by_node in bases if isinstance(by_node, Mapping)]
    return bool(probed) and all(base is None for by_node in probed for base in by_node.values())


def power_loss_hit_majority(faults: Iterable[ActiveFault], nodes: int) -> bool:
    """Return whether one power loss hit a majority of the nodes."""
    return any(fault.facts.loses_unsynced and 2 * len(fault.targets) > nodes for fault in faults)


def find_common_gaps(verdicts: Sequence[Verdict], config: RunConfig) -> Note | None:
    """Return what none of several runs tested; None if there is nothing, or if one of them is not valid.

    `config` is that of one of the runs.
    """
    if not verdicts or any(verdict.valid is not True for verdict in verdicts):
        return None
    left = [verdict.figures.get(NAME, {}) for verdict in verdicts]
    faults = [name for name in FAULT_CATEGORIES if all(name in each.get("faults", ()) for each in left)]
    states = {
        name: how
        for name, how in left[0].get("states", {}).items()
        if all(name in each.get("states", ()) for each in left)
    }
    library = "" if any(not each.get("library") for each in left) else left[0]["library"]
    groups = [each.get("missing_hooks", ()) for each in left]
    hooks = [group for group in groups[0] if all(group in each for each in groups)]
    gaps = _describe_adapter_gaps(hooks, any(each.get("unverified_snapshots") for each in left))
    return build_note(faults, config, states, library, gaps) if faults or states or library or gaps else None


def build_note(
    faults: Sequence[str],
    config: RunConfig,
    states: Mapping[str, Any] | None = None,
    library: str = "",
    gaps: Sequence[str] = (),
) -> Note:
    """Return what was not tested, at most `MAX_NAMED` things, and the command that tests them.

    `states` are those that were not reached. They come first, but leave room for a fault.
    With many faults, the command injects one at a time. `library` is the command that simulates the system's library.
    `gaps` are what the adapter does not allow yet; they stand last, and do not count.

    >>> str(build_note(["clock-jump", "loss"], RunConfig(seed=7)))
    'not tested: clock jumps, lost messages · capsize run --system raft --faults clock-jump,loss'
    >>> reached_by = {"options": {"snapshot_every": "20"}, "faults": ["kill"], "workload": ""}
    >>> str(build_note([], RunConfig(seed=7), {"no follower installed a snapshot": reached_by}))
    'not tested: no follower installed a snapshot · capsize run --system raft --faults kill \
--opt snapshot_every=20'
    """
    if not faults and not states:
        return Note(tuple(gaps), library_command=library or None)
    room = MAX_NAMED - 1 if library else MAX_NAMED
    room_for_states = room - 1 if faults else room
    missing: list[str] = []
    to_inject: list[str] = []
    for state, how in (states or {}).items():
        options, workload = {**config.options, **how["options"]}, how["workload"] or config.workload
        if len(missing) == room_for_states or (missing and workload != config.workload):
            continue  # another command reaches it
        config = replace(config, options=options, workload=workload)
        to_inject += how["faults"]
        missing.append(state)
    chosen = faults[: room - len(missing)]
    if chosen:
        missing.append(", ".join(FAULT_CATEGORIES[name].label for name in chosen))
    command = _build_command(config, tuple(dict.fromkeys([*to_inject, *chosen])) or config.faults)
    return Note((*missing, *gaps), command, library or None)


def _build_command(config: RunConfig, faults: tuple[str, ...]) -> str:
    """Return the command of a run like `config` with these faults, without a seed."""
    config = replace(config, faults=(*faults, "upgrade") if config.then else faults, schedule="", name="")
    if len(faults) > MAX_OVERLAPPING and config.pattern.mix == SchedulePattern().mix:
        pattern = replace(config.pattern, mix="turns")
        config = replace(config, pattern=pattern, time_limit_s=max(config.time_limit_s, TURN_S * len(faults)))
    return config.command(with_seed=False)


def traits_of(name: str) -> Collection[str]:
    """Return the name of a fault, that of the fault which it varies, and what it needs and does."""
    fault = FAULTS.get(name)
    if fault is None:
        return {name}
    return {name, name.partition(":")[0], *fault.needs, *fault.hooks, *(fault.does or ())}
