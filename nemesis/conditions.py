"""The hard conditions under which any scenario can be played. Scenarios do not know them; the session applies them.

A test's name is its scenario and its conditions, joined by `+`, such as `restart+large+stopped`.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Literal, get_args

from capsize.errors import UsageError, no_such
from capsize.nemesis.rules import Area
from capsize.nemesis.scenario import Scenario

Kind = Literal["size", "text", "past", "who", "down", "return", "disks"]
JOIN = "+"
EVERY_AREA: tuple[Area, ...] = get_args(Area)


@dataclass(frozen=True, slots=True)
class Condition:
    """One hard value. A test has at most one condition of each kind."""

    name: str
    kind: Kind
    says: str
    """Completes "played …" and "only …"."""
    areas: tuple[Area, ...]
    """The groups of rules that the condition can affect."""
    faults: tuple[str, ...] = ()
    """The faults that the condition needs."""


_WITH_RESTARTS: tuple[Area, ...] = ("elections", "replication", "persistence", "members", "snapshots")

CONDITIONS: Mapping[str, Condition] = {
    each.name: each
    for each in (
        Condition("large", "size", "with large values", ("replication", "persistence", "members", "snapshots")),
        Condition("text", "text", "with unusual text", ("replication", "persistence", "snapshots")),
        Condition("past", "past", "on a cluster with a past", _WITH_RESTARTS),
        Condition("first", "who", "with the first node in the main role", EVERY_AREA),
        Condition("last", "who", "with the last node in the main role", EVERY_AREA),
        Condition("stopped", "down", "with clean stops", _WITH_RESTARTS, ("stop",)),
        Condition("unpowered", "down", "with power losses", _WITH_RESTARTS, ("power-loss",)),
        Condition("hung", "down", "with nodes that hang", _WITH_RESTARTS, ("pause-process",)),
        Condition(  # not replication: its tests restart nodes that are cut off
            "at-once",
            "return",
            "with nodes that return at once, to waiting messages",
            ("elections", "persistence", "members", "snapshots"),
            ("partition",),
        ),
        Condition("late", "return", "with nodes that return late", _WITH_RESTARTS),
        Condition("slow-disks", "disks", "on slow disks", EVERY_AREA, ("slow-disk:fsync",)),
    )
}


def conditions_of(names: Iterable[str], *, flag: str = "--conditions") -> tuple[Condition, ...]:
    """Return the conditions in the order of the table. Raises UsageError for an unknown one, or two of one kind.

    >>> [each.name for each in conditions_of(["stopped", "large"])]
    ['large', 'stopped']
    """
    by_kind: dict[Kind, Condition] = {}
    for name in names:
        if (condition := CONDITIONS.get(name.casefold())) is None:
            raise no_such("condition", name, CONDITIONS, flag=flag)
        if (other := by_kind.setdefault(condition.kind, condition)) is not condition:
            raise UsageError(f"{flag}: {other.name} and {condition.name} exclude each other; give one of them")
    return tuple(each for each in CONDITIONS.values() if each in by_kind.values())


def name_with(scenario: str, conditions: Iterable[str]) -> str:
    """Return the name of the test that plays a scenario under these conditions.

    >>> name_with("restart", ["stopped", "large"]), name_with("restart", [])
    ('restart+large+stopped', 'restart')
    """
    return JOIN.join([scenario, *(each.name for each in conditions_of(conditions))])


def split_name(name: str) -> tuple[str, list[str]]:
    """Return the scenario and the conditions of a test's name.

    >>> split_name("restart+large+stopped")
    ('restart', ['large', 'stopped'])
    """
    scenario, *conditions = name.split(JOIN)
    return scenario, conditions


def can_affect(condition: Condition, scenario: type[Scenario]) -> bool:
    """Return whether a scenario is played differently under a condition. A user's scenario may be."""
    if scenario.function is not None:
        return True
    if condition.kind == "who":
        return scenario.about in ("follower", "leader")
    if condition.kind == "down":
        if scenario.word == "restart:vote":  # it cuts the power itself
            return False
        return _kills(scenario) or (condition.name == "hung" and _removes_voter(scenario))
    if condition.kind == "return":
        is_about_all = scenario.about == "all" and condition.name == "at-once"  # no node is left that could send
        is_down = _kills(scenario) or "crash-point" in scenario.faults or scenario.faults == ("power-loss",)
        return is_down and not is_about_all
    return True


def _kills(scenario: type[Scenario]) -> bool:
    """Return whether a scenario kills a node by itself, rather than at a crash point or after a failed operation."""
    if (parts := scenario.parts) is not None:
        return parts.away == "killed" or parts.meanwhile == "election" or parts.then == "votes"
    return "kill" in scenario.faults and {"crash-point", "fail-operation", "full-disk"}.isdisjoint(scenario.faults)


def _removes_voter(scenario: type[Scenario]) -> bool:
    """Return whether a scenario removes a voter, and waits for that, while no other fault is active."""
    if (parts := scenario.parts) is not None:
        return parts.who == "joined" or parts.away == "removed"
    return scenario.word == "members:leader-leaves"  # the others of this kind kill a node, too
