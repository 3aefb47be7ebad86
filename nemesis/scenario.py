"""Scenarios as steps of a schedule: their names, and what they need. `capsize/test/scenarios/` has their functions.

A run plays the scenarios of its schedule one after the other, before all other steps. A scenario harms nothing itself:
the faults that it injects are recorded like any others, with its number as `within`.
"""

import random
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any, ClassVar, cast

from capsize.class_loader import load_object
from capsize.history.cluster.roster import MIN_VOTERS
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Fault, Momentary, Plan, Probe
from capsize.nemesis.parts import Combination, is_generated_name
from capsize.nemesis.target import Target

QUEUE = "scenarios"
MAX_PLAY_S = 120.0
"""The `duration_s` of a generated step: a scenario that has not ended after this time is given up."""


@dataclass(frozen=True)
class Scenario(Momentary):
    """Base of scenarios. `target` is the node that one is about; "recovered" means that of the scenario before."""

    impairs = False
    listed = False
    does = frozenset()
    hits: ClassVar[tuple[Target, ...]] = ("one",)
    nodes: ClassVar[int] = 1
    """The size of the smallest cluster in which it can be played."""
    snapshots: ClassVar[bool | None] = None
    """True if it needs snapshots, False if they can hide what it looks for, and None if they do not matter."""
    is_varied: ClassVar[bool] = False
    """Whether its objects get long, varied sequences, which pay where a node rebuilds its state. Else it is brief."""
    request_ids: ClassVar[bool] = False
    """Whether it needs a server that recognises request ids."""
    faults: ClassVar[tuple[str, ...]] = ()
    """The faults that it cannot do without. It may inject another one only if `Session.can` allows that."""
    promises: ClassVar[tuple[str, ...]] = ()
    """Attributes of the adapter, of which one must be true: they say that the server survives the scenario."""
    takes_quorum: ClassVar[bool] = False
    shares: ClassVar[int] = 1
    """The number of tests among which its crash points are split; see `Session.share`."""
    plays: ClassVar[int] = 1
    """How often a run plays it, each time with another seed: more than once if it depends on a race."""
    waits_s: ClassVar[float] = 0.0
    """How long it only waits, on any server. A run starts such a test early."""
    workload: ClassVar[str | None] = None
    """The workload in which it shows most, such as "large". A run chooses that one if the server has it."""
    about: ClassVar[str] = "follower"
    """The target that describes its nodes. A step can name the node that becomes this follower or leader."""
    parts: ClassVar[Combination | None] = None
    """For a generated scenario, what it consists of."""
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


def _kind(name: str, description: str, **attributes: Any) -> type[Scenario]:
    kind = cast(
        "type[Scenario]", type(name, (Scenario,), {"__module__": __name__, "__doc__": description, **attributes})
    )
    kind.word = name
    return kind


NEEDS: Mapping[str, tuple[str, ...]] = {
    "kill": ("processes",),
    "kill-all": ("processes",),
    "crash-point": ("processes", "fuse"),
    "pause-process": ("processes",),
    "pause-process:isolated": ("processes", "network"),
    "power-loss": ("power",),
    "partition": ("network",),
    "one-way": ("network",),
    "lose-replies": ("network",),
    "shape": ("shape",),
    "pause-disk": ("disks",),
    "full-disk": ("disks",),
    "slow-disk:fsync": ("fuse",),
    "fail-operation": ("processes", "fuse"),
    "remove-member": ("processes",),
    "wipe-rejoin": ("processes",),
}
"""What the faults of scenarios need of a backend. Their classes say the same, but they are imported after this file."""
MEMBER_HOOKS = ("members", "add_member", "remove_member")
JOINING = ("kill", "wipe-rejoin", "remove-member", "partition")


def _scenario(
    name: str,
    description: str,
    *faults: str,
    hooks: Collection[str] = ("status",),
    nodes: int = MIN_VOTERS,
    **more: Any,
) -> tuple[str, type[Scenario]]:
    """Return a row of `SCENARIOS`. `faults` are those that it cannot do without; `more` are further attributes."""
    needs = frozenset(need for fault in faults for need in NEEDS[fault])
    all_hooks = frozenset(hooks).union(MEMBER_HOOKS if "remove-member" in faults else ())
    return name, _kind(name, description, faults=faults, needs=needs, hooks=all_hooks, nodes=nodes, **more)


def _generated(
    parts: str, name: str | None = None, description: str | None = None, **more: Any
) -> tuple[str, type[Scenario]]:
    """Return the row of the generated scenario `parts`, perhaps under a name of its own."""
    combination = Combination.parse(parts)
    values = combination.values
    return _scenario(
        name or parts,
        description or combination.says(),
        *dict.fromkeys(fault for value in values for fault in value.faults),
        nodes=combination.nodes,
        snapshots=combination.snapshots,
        is_varied=combination.is_varied,
        takes_quorum=any(value.takes_quorum for value in values),
        about={"leader": "leader", "founder": "first"}.get(combination.who, "follower"),
        parts=combination,
        **more,
    )


SCENARIOS: Mapping[str, type[Scenario]] = dict(
    [
        _scenario(
            "no-fault",
            "Send long, varied sequences, and requests that collide",
            hooks=(),
            nodes=1,
            about="all",
            is_varied=True,
        ),
        _scenario(
            "restart", "Let a node replay its log, and then lead", "kill", nodes=1, snapshots=False, is_varied=True
        ),
        _scenario(
            "restart:power",
            "Cut the power of all nodes during writes, several times",
            "power-loss",
            hooks=(),
            about="all",
            nodes=1,
            is_varied=True,
            takes_quorum=True,
        ),
        _scenario("new-leader", "Ask a new leader about entries whose commit it does not know", "partition"),
        _scenario(
            "old-leader:deaf",
            "Let a leader's last entries commit without it while its clients wait",
            "partition",
            "one-way",
            about="leader",
        ),
        _scenario(
            "old-leader:paused",
            "Pause a leader, replace it, and ask it when it wakes up",
            "pause-process",
            "pause-process:isolated",
            "partition",
            about="leader",
        ),
        _generated(
            "follower/cut/snapshot/few/plain/leads", "installed-snapshot", "Let a snapshot replace a node's older state"
        ),
        _scenario(
            "restart:snapshot",
            "Restart a node from a snapshot that it took while objects changed",
            "kill",
            nodes=1,
            snapshots=True,
            is_varied=True,
        ),
        _scenario(
            "resent-commands",
            "Send commands again with their ids: to a new leader, and after a snapshot and a restart",
            "partition",
            "one-way",
            "kill",
            snapshots=True,
            request_ids=True,
        ),
        _scenario(
            "second-term",
            "Let a former leader follow while objects change, and lead again",
            snapshots=False,
            is_varied=True,
            about="leader",
        ),
        _generated(
            "follower/cut/commands/few/plain/answers",
            "lagging-follower",
            "Ask a follower about changes that it has missed",
        ),
        _generated(
            "leader/cut/commands/few/plain/leads",
            "old-leader:cut-off",
            "Cut a leader off; its last entries never commit",
        ),
        _scenario(
            "lost-tail",
            "Overwrite a node's uncommitted entries by fewer, and let it restart and vote",
            "partition",
            "kill",
            snapshots=False,
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "forwarding-follower",
            "Lose the leader's replies to the requests that a follower forwards",
            "lose-replies",
            "partition",
            "one-way",
        ),
        _scenario(
            "snapshot-crash",
            "Crash a node between the file operations of its own snapshots",
            "kill",
            "crash-point",
            nodes=1,
            snapshots=True,
            shares=2,
        ),
        _generated(
            "follower/cut/snapshot/few/crash/leads",
            "snapshot-crash:received",
            "Crash a node between the file operations of a snapshot that it receives",
            shares=2,
        ),
        _scenario(
            "snapshot-race",
            "Send a node a snapshot while it still saves an older one of its own, and restart it",
            "partition",
            "kill",
            "slow-disk:fsync",
            snapshots=True,
        ),
        _scenario(
            "broken-transfer", "Break off and delay a snapshot while the leader stays", "partition", snapshots=True
        ),
        _scenario(
            "lost-tail:figure-8",
            "Play Figure 8 of the Raft paper",
            "partition",
            "shape",
            snapshots=False,
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "lost-tail:snapshot",
            "Let a snapshot end among a node's uncommitted entries",
            "partition",
            hooks=("status", "snapshot"),
            snapshots=False,
            about="leader",
        ),
        _scenario(
            "join",
            "Let an empty node start for the first time while there is no leader, and join by a snapshot",
            *JOINING,
            snapshots=True,
            is_varied=True,
            takes_quorum=True,
        ),
        _scenario(
            "join:replay",
            "Replace a dead member by an empty node, which replays the log",
            *JOINING,
            snapshots=False,
            is_varied=True,
            takes_quorum=True,
        ),
        _scenario(
            "join:learner",
            "Restart a learner, and cut it off with the leader",
            *JOINING,
            hooks=("status", "learners"),
            nodes=MIN_VOTERS + 1,
        ),
        _scenario(
            "members:overwritten",
            "Ask a leader that is cut off for several changes of members, and overwrite them",
            "partition",
            "remove-member",
            snapshots=False,
            about="leader",
        ),
        _scenario(
            "members:snapshot",
            "Take a snapshot during a change of members that is then overwritten, and restart",
            "partition",
            "remove-member",
            "kill",
            hooks=("status", "snapshot"),
            snapshots=False,
            about="leader",
        ),
        _scenario(
            "members:installed",
            "Let a node learn of a removal from a snapshot, take one of its own, and restart",
            "partition",
            "remove-member",
            "kill",
            nodes=MIN_VOTERS + 1,
            snapshots=True,
        ),
        _scenario(
            "members:new-leader",
            "Ask a leader of four voters for a change before it has committed an entry",
            "partition",
            "shape",
            "remove-member",
            "kill",
            nodes=MIN_VOTERS + 1,
            snapshots=False,
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "members:leader-leaves",
            "Let the leader of two voters remove itself, and hear no reply",
            "partition",
            "one-way",
            "remove-member",
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "members:leader-restarts",
            "Restart the leader of two voters when only it has the entry of its removal",
            "partition",
            "one-way",
            "remove-member",
            "kill",
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "failing-disk",
            "Let the writes of a majority fail, and restart it",
            "kill",
            "full-disk",
            nodes=1,
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "restart:slow-disk",
            "Restart all nodes on slow disks while queries wait",
            "kill",
            "kill-all",
            "slow-disk:fsync",
            nodes=1,
            about="all",
            takes_quorum=True,
        ),
        _scenario(
            "restart:vote", "Restart a node whose vote has decided an election", "partition", "kill", takes_quorum=True
        ),
        _scenario(
            "election:longer-log",
            "Let a long log of an old term stand against a short one of a later term",
            "partition",
            "kill",
            plays=2,
            snapshots=False,
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "election:higher-term",
            "Let the only node that can win depend on a voter in a later term",
            "partition",
            "shape",
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "election:lower-term", "Depend on a voter that has missed terms", "kill", "partition", takes_quorum=True
        ),
        _scenario(
            "election:split",
            "Let timeouts coincide while messages are slow, so that the vote is split",
            "kill",
            "partition",
            "shape",
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "election:rivals",
            "Let two candidates of one term ask the same voter",
            "partition",
            "kill",
            "pause-process",
            "shape",
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "old-leader:useless",
            "Let a leader send heartbeats while it reaches no majority, or cannot write",
            "partition",
            promises=("survives_partial_partitions", "survives_stalled_disks"),
            nodes=4,
            about="leader",
        ),
        _scenario(
            "old-leader:transfer",
            "Ask a leader that has handed over, and has not heard of its heir's victory",
            "partition",
            "one-way",
            hooks=("status", "transfer_leadership"),
            about="leader",
        ),
        _scenario(
            "old-leader:half",
            "Cut a leader off with half of the voters",
            "partition",
            nodes=4,
            takes_quorum=True,
            about="leader",
        ),
        _scenario(
            "second-term:acknowledged",
            "Let a node lead again after the entries that a follower had acknowledged were overwritten",
            "partition",
            nodes=5,
            snapshots=False,
            about="leader",
        ),
        _scenario(
            "new-leader:lower-commit",
            "Let a node follow a new leader that knows of fewer commits",
            "partition",
            "shape",
            takes_quorum=True,
            workload="append",
        ),
        _scenario(
            "failing-disk:write",
            "Let one write of a node fail, and ask it without a restart",
            "kill",
            "fail-operation",
            snapshots=False,
        ),
        _scenario(
            "failing-disk:sync",
            "Let one fsync fail and lose its pages, and then depend on that node",
            "partition",
            "kill",
            "power-loss",
            "fail-operation",
            snapshots=False,
            takes_quorum=True,
        ),
        _generated("follower/cut/snapshot/few/failed-rename/leads"),
        _scenario(
            "large-snapshot", "Let a follower need a snapshot of 5 MB", "partition", snapshots=True, workload="large"
        ),
        _scenario(
            "restart:alone",
            "Start a node that finds no leader for a while",
            "partition",
            "kill",
            snapshots=False,
            waits_s=35.0,
            workload="append",
        ),
        _generated("leader/stuck-disk/commands/few/plain/votes"),
        _generated("follower/paused/snapshot/few/plain/votes"),
        _generated("follower/paused/snapshot/one/plain/votes"),
        _generated("leader/mute/commands/few/plain/answers"),
        _generated("leader/paused/commands/few/plain/leads"),
        _generated("leader/late/commands/few/plain/answers", plays=2),
        _generated("leader/cut/commands/hundreds/plain/leads"),
        _generated("follower/slow-sync/commands/few/plain/answers"),
        _generated("leader/slow-apply/commands/few/plain/answers"),
        _generated("follower/removed/election/few/plain/leads"),
    ]
)
"""Those of a default run, in its order: the ones that find the worst bugs come first."""


@cache
def built_in_scenario(name: str) -> type[Scenario] | None:
    """Return capsize's scenario of this name, or None.

    Raises UsageError for a name that has the form of a generated scenario, but is none.
    """
    kind = SCENARIOS.get(name)
    if kind is None and is_generated_name(name):
        return _generated(name)[1]
    return kind


@cache
def users_scenario(name: str, function: Callable[..., object]) -> type[Scenario]:
    """Return the `Scenario` class for a user's function. `name` has the form module:function."""
    return _kind(name, function.__doc__ or "", function=staticmethod(function), is_varied=True)


def _by_name(name: str, target: Target) -> Scenario:
    kind = built_in_scenario(name) or users_scenario(name, load_object(name, flag="--faults", what="scenario"))
    return kind(target)
