"""Scenarios as steps of a schedule: their names, and what they need. `capsize/run/scenarios/` has their functions.

A run plays the scenarios of its schedule one after the other, before all other steps. A scenario harms nothing itself:
the faults that it injects are recorded like any others, with its number as `within`.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any, ClassVar, cast

from capsize.class_loader import load_object
from capsize.history.cluster.roster import MIN_VOTERS
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Plan, Probe
from capsize.nemesis.old_names import current_name
from capsize.nemesis.target import Target

QUEUE = "scenarios"
MAX_PLAY_S = 120.0
"""The `duration_s` of a generated step: a scenario that has not ended after this time is given up."""


@dataclass(frozen=True)
class Scenario(Fault):
    """Base of scenarios. `target` is the node that one is about; "recovered" means that of the scenario before."""

    impairs = False
    listed = False
    does = frozenset()
    hits: ClassVar[tuple[Target, ...]] = ("one",)
    nodes: ClassVar[int] = 1
    """The size of the smallest cluster in which it can be played."""
    snapshots: ClassVar[bool | None] = None
    """True if it needs snapshots, False if they can hide what it looks for, and None if they do not matter."""
    request_ids: ClassVar[bool] = False
    """Whether it needs a server that recognises request ids."""
    function: ClassVar[Callable[..., object] | None] = None
    """For a user's own scenario, the function of the session."""

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls()

    @property
    def least_nodes(self) -> int:
        return self.nodes

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the scenario by name, so that another process looks it up and imports a user's function itself."""
        return _by_name, (self.word, self.target)

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        raise NotImplementedError("a session plays a scenario")

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        raise NotImplementedError("a session plays a scenario")

    def heal(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return {}

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return Probe(True, {})


def _kind(name: str, description: str, **attributes: Any) -> type[Scenario]:
    kind = cast(
        "type[Scenario]", type(name, (Scenario,), {"__module__": __name__, "__doc__": description, **attributes})
    )
    kind.word = name
    return kind


def _scenario(
    name: str,
    description: str,
    *needs: str,
    hooks: Collection[str] = ("status",),
    nodes: int = MIN_VOTERS,
    snapshots: bool | None = None,
    request_ids: bool = False,
) -> tuple[str, type[Scenario]]:
    facts = {"needs": frozenset(needs), "hooks": frozenset(hooks), "nodes": nodes, "snapshots": snapshots}
    return name, _kind(name, description, request_ids=request_ids, **facts)


SCENARIOS: Mapping[str, type[Scenario]] = dict(
    [
        _scenario("no-fault", "Send long, varied sequences, and requests that collide", hooks=(), nodes=1),
        _scenario("restart", "Let a node replay its log, and then lead", "processes", nodes=1, snapshots=False),
        _scenario("restart:power", "Cut the power of all nodes during writes, three times", "power", hooks=(), nodes=1),
        _scenario("new-leader", "Ask a new leader about entries whose commit it does not know", "network"),
        _scenario("old-leader:deaf", "Let a leader's last entries commit without it while its clients wait", "network"),
        _scenario(
            "old-leader:paused", "Pause a leader, replace it, and ask it when it wakes up", "network", "processes"
        ),
        _scenario("installed-snapshot", "Let a snapshot replace a node's older state", "network", snapshots=True),
        _scenario(
            "restart:snapshot",
            "Restart a node from a snapshot that it took while objects changed",
            "processes",
            nodes=1,
            snapshots=True,
        ),
        _scenario(
            "resent-commands",
            "Send commands again with their ids: to a new leader, and after a snapshot and a restart",
            "network",
            "processes",
            snapshots=True,
            request_ids=True,
        ),
        _scenario("second-term", "Let a former leader follow while objects change, and lead again", snapshots=False),
        _scenario("lagging-follower", "Ask a follower about changes that it has missed", "network"),
        _scenario("old-leader:cut-off", "Cut a leader off; its last entries never commit", "network", snapshots=False),
        _scenario(
            "lost-tail",
            "Overwrite a node's uncommitted entries, and then restart it",
            "network",
            "processes",
            snapshots=False,
        ),
        _scenario(
            "forwarding-follower", "Lose the leader's replies to the requests that a follower forwards", "network"
        ),
        _scenario(
            "snapshot-crash",
            "Crash a node between the file operations of its own snapshots",
            "processes",
            "fuse",
            nodes=1,
            snapshots=True,
        ),
        _scenario(
            "snapshot-crash:received",
            "Crash a node between the file operations of a snapshot that it receives",
            "network",
            "processes",
            "fuse",
            snapshots=True,
        ),
        _scenario(
            "broken-transfer", "Break off and delay a snapshot while the leader stays", "network", snapshots=True
        ),
        _scenario("lost-tail:figure-8", "Play Figure 8 of the Raft paper", "network", "shape", snapshots=False),
        _scenario(
            "join",
            "Let an empty node join, and start for the first time while there is no leader",
            "network",
            "processes",
            hooks=("status", "members", "add_member", "remove_member"),
        ),
        _scenario("failing-disk", "Let the writes of a majority fail, and restart it", "disks", "processes", nodes=1),
    ]
)
"""In the order of a default run: those that find the worst bugs come first."""


@cache
def built_in_scenario(name: str) -> type[Scenario] | None:
    """Return capsize's scenario of this name, or None. Under an old name, it keeps that name as its `word`."""
    kind = SCENARIOS.get(current_name(name))
    if kind is None or kind.word == name:
        return kind
    alias = cast("type[Scenario]", type(name, (kind,), {"__module__": __name__, "__doc__": kind.__doc__}))
    alias.word = name
    return alias


@cache
def users_scenario(name: str, function: Callable[..., object]) -> type[Scenario]:
    """Return the `Scenario` class for a user's function. `name` has the form module:function."""
    return _kind(name, function.__doc__ or "", function=staticmethod(function))


def _by_name(name: str, target: Target) -> Scenario:
    kind = built_in_scenario(name) or users_scenario(name, load_object(name, flag="--faults", what="scenario"))
    return kind(target)
