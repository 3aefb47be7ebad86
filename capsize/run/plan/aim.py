"""--aim is another name for scenarios: each of its events stands for those that bring the event about."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field

from capsize.checker.cases.aim import NO_AIM, REGISTER_METHODS, Aim
from capsize.checker.cases.script import Event
from capsize.config import RunConfig
from capsize.errors import UsageError, no_such
from capsize.nemesis.scenario import SCENARIOS
from capsize.workloads import Workload
from capsize.workloads.framework.spec_workload import SpecWorkload
from capsize.workloads.register import Registers

ACROSS_UPGRADE, RESTART_ALL = "restart:upgrade", "restart:all"
"""Only --aim plays these two. The first takes a node away from the rolling upgrade of a run."""
RACES = "no-fault"
SCENARIOS_OF: Mapping[Event, tuple[str, ...]] = {
    Event.LEADER_CHANGE: ("second-term", "new-leader"),
    Event.RESTART: ("restart", "restart:power"),
    Event.SNAPSHOT_RESTART: ("restart:snapshot",),
    Event.INSTALLED_SNAPSHOT: ("installed-snapshot",),
    Event.UPGRADE: (ACROSS_UPGRADE,),
    Event.DEPOSED_LEADER: ("old-leader:paused", "old-leader:cut-off"),
    Event.LAGGING_FOLLOWER: ("lagging-follower",),
    Event.COLLISION: (RACES,),
    Event.DEADLINE: (RACES,),
    Event.LOST_ANSWER: ("old-leader:deaf", "forwarding-follower", "restart:power"),
}
"""A run plays the first one, and the others if its own faults are of their kind: it may not survive further ones."""
FALLBACKS = {Event.RESTART: RESTART_ALL, Event.LOST_ANSWER: RESTART_ALL}
"""What stands in for a first scenario that is impossible, such as without `status`."""


@dataclass(frozen=True, slots=True)
class AimedScenarios:
    """What a run makes of --aim. These scenarios come before its schedule, and are no steps of it."""

    events: Mapping[str, tuple[Event, ...]] = field(default_factory=dict[str, tuple[Event, ...]])
    """By scenario, the events that it is played for."""
    unplayable: Mapping[Event, str] = field(default_factory=dict[Event, str])
    """The events without a scenario, each with the reason."""

    @property
    def needs(self) -> frozenset[str]:
        """The capabilities that these scenarios need of the backend."""
        return frozenset[str]().union(*map(_needs_of, self.events))


def check_aim(config: RunConfig, workload: Workload) -> None:
    """Raise UsageError if --aim names an unknown event or method, or the workload has no scripts."""
    if isinstance(workload, SpecWorkload):
        workload.check_aim(config.aim)
    elif type(workload) is Registers:
        if unknown := sorted(Aim.parse(config.aim).methods - set(REGISTER_METHODS)):
            raise no_such("method", unknown[0], REGISTER_METHODS, flag="--aim")
    elif config.aim not in ("", NO_AIM):
        raise UsageError(f"--aim: needs a Spec class or the workload register, but the workload is {config.workload}")


def choose_scenarios(aim: str, in_use: Collection[str], explain: Callable[[str], str]) -> AimedScenarios:
    """Return the scenarios for a value of --aim.

    `in_use` has the capabilities that the run's own faults need. `explain` returns why a scenario cannot be played.
    """
    events: dict[str, tuple[Event, ...]] = {}
    unplayable: dict[Event, str] = {}
    for event in Aim.parse(aim).events:
        first, *others = SCENARIOS_OF[event]
        names = [FALLBACKS.get(event, first) if explain(first) else first]
        names += [name for name in others if _needs_of(name).issubset(in_use)]
        possible = [name for name in names if not explain(name)]
        if not possible:
            unplayable[event] = explain(first)
        for name in possible:
            events[name] = (*events.get(name, ()), event)
    return AimedScenarios(events, unplayable)


def _needs_of(name: str) -> frozenset[str]:
    return SCENARIOS["restart" if name in (ACROSS_UPGRADE, RESTART_ALL) else name].needs
