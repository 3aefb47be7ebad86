"""Which faults and scenarios the user and the adapter allow only by name."""

from collections.abc import Collection

from capsize.cluster.system import System
from capsize.config import FaultProfile, RunConfig, SchedulePattern
from capsize.history.cluster.fault_table import fault_facts
from capsize.history.cluster.upgrades import UPGRADES
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import FAULTS, fault_names, find
from capsize.nemesis.scenario import Scenario
from capsize.test.plan.defaults import profile_of

TARGETS_WITHOUT_QUORUM = ("all", "majority", "lose-quorum")
"""Targets that leave no quorum."""
OTHER_NAMES = {"shape": ("delay",)}
"""Scenarios shape links only to delay messages, so skipping either fault stops that."""
AMOUNTS_TO = {"restart:power": ("power-loss:all",)}
"""A scenario can do without these faults, but then does much the same in another way. So skipping them skips it."""


def explain_unwanted(kind: type[Fault], config: RunConfig, system: System) -> str:
    """Return why capsize must not choose a fault or a scenario by itself; "" if it may."""
    rests_on = kind.faults if issubclass(kind, Scenario) else ()
    snapshots = ("snapshot",) if issubclass(kind, Scenario) and kind.snapshots else ()
    for name in (kind.word, *rests_on, *snapshots, *AMOUNTS_TO.get(kind.word, ())):
        named = "it" if name == kind.word else name
        if name_in(name, profile_of(system).without):
            return f"default_faults.without names {named}"
        if name_in(name, config.skipped_faults):
            return f"--skip-faults names {named}"
    if contradicts_quorum(config.pattern, kind):
        return "it always takes the quorum, and --quorum is keep"
    for each in (*map(FAULTS.__getitem__, rests_on), kind) if system.unfair else ():
        reasons = [explain_unfair(fault, system) for fault in each.examples()]
        if all(reasons) and each.word not in UPGRADES:  # the user asked for these with --then
            return reasons[0]
    return ""


def contradicts_quorum(pattern: SchedulePattern, kind: type[Fault]) -> bool:
    """Return whether `pattern` keeps the quorum, but each variant of the fault takes it."""
    if pattern.quorum != "keep":
        return False
    return kind.takes_quorum if issubclass(kind, Scenario) else all(map(_takes_quorum, kind.examples()))


def _takes_quorum(fault: Fault) -> bool:
    """Return whether the fault always leaves no quorum. Cutting links of all nodes mostly leaves one."""
    return fault.impairs and fault.target in TARGETS_WITHOUT_QUORUM and "network" not in fault.needs


def explain_unfair(fault: Fault, system: System) -> str:
    """Return why this fault is injected only if the user names it; "" if it is fair to the system."""
    for what, why in system.unfair.items():
        if what in fault.needs | fault.hooks or what in (fault.does or ()) or getattr(fault, what, None):
            return why
    return ""


def name_in(name: str, given: Collection[str]) -> bool:
    """Return whether a scenario or one of its faults is among the names that a user has given."""
    names = set(fault_names(given)) if given else set[str]()
    return not names.isdisjoint((name, *OTHER_NAMES.get(name, ())))


def explain_unlisted(name: str, system: System) -> str:
    """Return why an adapter's plain list of default faults rules out a fault in scenarios; "" if it does not.

    Such a list replaces all default faults. It allows any fault with the same harm: kill-leader allows kill.
    """
    groups = system.default_faults
    if isinstance(groups, FaultProfile):
        return ""
    listed = {_harm_of(find(each).word.partition("@")[0]) for group in groups for each in group}
    return "" if _harm_of(name) in listed else f"default_faults has no fault like {name}"


def _harm_of(name: str) -> tuple[object, ...]:
    facts = fault_facts(name)
    transfers, wipes = facts.layer == "request" and facts.transfers, facts.fewer_members and facts.kills
    return facts.layer, facts.state == "paused", facts.fails_writes, transfers, wipes
