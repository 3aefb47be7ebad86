"""The table of faults: what each one does to its targets.

Checkers, diagnosis and reports ask `RecordedFault.facts`, and never compare names of faults. How a fault is injected is
in `nemesis/faults/` and `simulator/nemesis/`.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Literal

Harm = Literal["restarts", "ends", "forgets", "damages"]
"""The lasting harm that a fault may do to a node. It is recorded in the history.

restarts  the process is restarted, and loses what was only in memory
ends      the process may exit by itself, perhaps later, e.g. because of a full disk or its removal
forgets   the node may return without its data, as a new member
damages   synced data is destroyed, so the node may vote twice
"""
Layer = Literal[
    "process", "goroutine", "release", "links", "packets", "messages", "clients", "disk", "power", "files", "clock",
    "time", "resources", "members", "request",
]  # fmt: skip


@dataclass(frozen=True, slots=True)
class FaultFacts:
    """One row of the table."""

    layer: Layer | None = None
    """What the fault mainly acts on; None if that is unknown."""
    does: frozenset[str] | None = None
    """Its lasting `Harm`; None if that is unknown."""
    state: Literal["down", "paused", "cut", "stalled"] | None = None
    """The one state of its targets, their links or their disks from the probe to the heal; None if there is none."""
    kills: bool = False
    """It ends the process at once."""
    cuts_vary: bool = False
    """It opens and closes links while it lasts, at times that are not recorded."""
    loses_unsynced: bool = False
    """Data that was not synced is lost."""
    fails_writes: bool = False
    """Writes or syncs return errors."""
    damage: str | None = None
    """How it changes the files with which the node goes on, in words."""
    drifts: bool = False
    """Even a monotonic clock may run too fast meanwhile."""
    fewer_members: bool = False
    """Another number of nodes may be a majority meanwhile."""
    rolls_back_to: Literal["backup", "survivor"] | None = None
    """A new cluster goes on from this earlier state. The survivor is the first target."""
    transfers: bool = False
    """It asks the leader to hand over."""
    caveat: str | None = None
    """Why a correct server may fail after it: it goes beyond what Linux, a disk or TCP do, or what Raft assumes.

    It continues a sentence that begins with the fault's name. Real runs have such a fault only if the user names it.
    """

    def may(self, harm: Harm) -> bool:
        """Return whether the fault may do this to its targets; yes if that is unknown."""
        return self.does is None or harm in self.does

    @property
    def skips_time(self) -> bool:
        """Whether it moves all clocks of all nodes forward together."""
        return self.layer == "time"

    @property
    def is_harmless(self) -> bool:
        """Whether it only asks for normal work, which ends no leadership."""
        return self.layer == "request" and not self.transfers


_NO_HARM = frozenset[str]()
_RESTARTS = frozenset({"restarts"})
_ENDS = frozenset({"restarts", "ends"})

_KILL = FaultFacts("process", _RESTARTS, state="down", kills=True)
_KILL_IN_STEPS = replace(_KILL, state=None)
_CUT = FaultFacts("links", _NO_HARM, state="cut")
_SLOW_DISK = FaultFacts("disk", _NO_HARM)
_POWER_LOSS = FaultFacts("power", _RESTARTS, state="down", kills=True, loses_unsynced=True)
_DAMAGE = FaultFacts(
    "files", _ENDS | {"damages"}, kills=True, caveat="destroys synced data, which Raft assumes to be safe"
)
_CLOCK = FaultFacts("clock", _NO_HARM)
_REMOVAL = FaultFacts("members", _ENDS | {"forgets"}, fewer_members=True)
_RECOVERY = FaultFacts("members", _RESTARTS | {"forgets"}, fewer_members=True)

STEP = FaultFacts("request", _NO_HARM)
"""The row of a scenario, and of a step such as `lead`: the faults that they inject have lines of their own."""
STEP_TABLE: Mapping[str, FaultFacts] = {"hold": _SLOW_DISK}
"""The steps that impair a node themselves."""
HOOK_STEPS = {
    "add_member": "addition request",
    "remove_member": "removal request",
    "transfer_leadership": "transfer request",
    "force_alone": "forced recovery",
}
"""What reports call the steps that have the name of a hook. The fault `remove-member` lasts beyond its request."""

_ROWS = {
    "kill kill-leader kill-all kill:long lose-quorum stop hand-over": _KILL,
    "crash-after-append crash-before-reply crash-in-write crash-point": _KILL,
    "kill-after-snapshot": _KILL,
    "crash-loop kill-again kill-in-order kill-catching-up rolling-restart": _KILL_IN_STEPS,
    "hand-over:late hand-over:lost": _KILL_IN_STEPS,
    "lead-after-restart": replace(_KILL_IN_STEPS, transfers=True),
    "pause-process pause-process:isolated": FaultFacts("process", _NO_HARM, state="paused"),
    "preempt": FaultFacts("goroutine", _NO_HARM),
    "upgrade downgrade": FaultFacts("release", _RESTARTS, kills=True),
    "partition partition:long isolate-leader halves one-way ring bridge minority random-cuts late-return": _CUT,
    "transfer-leader:failing": replace(_CUT, transfers=True),
    "lose-replies": FaultFacts("links", _NO_HARM),
    "flapping swizzle": FaultFacts("links", _NO_HARM, cuts_vary=True),
    "cut-clients": FaultFacts("clients", _NO_HARM),
    "shape delay jitter loss reorder duplicate corrupt rate": FaultFacts("packets", _NO_HARM),
    "transfer-leader:late": FaultFacts("packets", _NO_HARM, transfers=True),
    "messages": FaultFacts("messages", _NO_HARM),
    "pause-disk": FaultFacts("disk", _NO_HARM, state="stalled"),
    "slow-disk slow-disk:fsync slow-disk:followers slow-disk:write": _SLOW_DISK,
    "fail-fsync fail-operation full-disk dead-disk": FaultFacts("disk", _ENDS, fails_writes=True),
    "power-loss power-loss:reordered power-loss:all power-loss:renames": _POWER_LOSS,
    "power-loss-after-append crash-point:power": _POWER_LOSS,
    "power-loss:directories": replace(
        _POWER_LOSS, caveat="can lose the name of a synced file, which common file systems keep"
    ),
    "torn-tail": FaultFacts(
        "files",
        _RESTARTS,
        kills=True,
        damage="it leaves half a write at the end of a file",
        caveat="appends bytes that the server never wrote",
    ),
    "bit-flip": replace(_DAMAGE, damage="it changes a bit in a file"),
    "truncate": _DAMAGE,  # the files are restored at the heal
    "clock-skew clock-jump clock-strobe clock-rate": _CLOCK,
    "time-rate": replace(
        _CLOCK, drifts=True, caveat="lets timers drift more than leases allow, and can make timed waits hang"
    ),
    "skip-time": FaultFacts("time", _NO_HARM),
    "rare cpu-limit": FaultFacts("resources", _NO_HARM),
    "memory-limit": FaultFacts("resources", _ENDS),
    "remove-member shrink": _REMOVAL,
    "wipe-rejoin": replace(_REMOVAL, kills=True),
    "add-member": FaultFacts("members", _NO_HARM),  # the simulator records a node that joins
    "recover-quorum": replace(_RECOVERY, rolls_back_to="survivor"),
    "restore": replace(_RECOVERY, rolls_back_to="backup"),
    "transfer-leader": FaultFacts("request", _NO_HARM, transfers=True),
    "snapshot": FaultFacts("request", _NO_HARM),
}
"""Each row with the names of all faults that have it."""
FAULT_TABLE: Mapping[str, FaultFacts] = {name: facts for names, facts in _ROWS.items() for name in names.split()}


def fault_facts(name: str, does: frozenset[str] | None = None) -> FaultFacts:
    """Return the row of a fault. `does` is what its class declares or its history says: all of a user's own row.

    >>> fault_facts("power-loss").loses_unsynced, fault_facts("my_faults:Wipe", frozenset({"forgets"})).may("ends")
    (True, False)
    """
    facts = FAULT_TABLE.get(name, FaultFacts())
    if does is None or does == facts.does:
        return facts
    if "damages" in does:
        return replace(facts, does=does, caveat=_DAMAGE.caveat)
    return replace(facts, does=does)


def imported_fault_facts(name: str) -> FaultFacts:
    """Return the row of a fault in another tool's history, as far as its name shows it."""
    if "partition" in name:
        return FaultFacts("links")
    if "kill" in name:
        return FaultFacts("process", kills=True)
    return FaultFacts()


def faults_where(condition: Callable[[FaultFacts], bool]) -> tuple[str, ...]:
    """Return the names of the rows that meet a condition.

    >>> faults_where(lambda facts: facts.layer == "release")
    ('upgrade', 'downgrade')
    """
    return tuple(name for name, facts in FAULT_TABLE.items() if condition(facts))
