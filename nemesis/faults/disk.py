"""Faults of disks: writes that block, are slow, fail or find no space, and the loss of power.

Only one fault at a time may hold a disk; a second one is skipped. A fault lands only if its nodes have written to their
disks: otherwise it cannot touch their data.
"""

import random
from abc import abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, ClassVar

from capsize.cluster.agent.results import DiskProbe, PowerCut
from capsize.cluster.node import Node
from capsize.errors import UsageError
from capsize.history.cluster.unused_disks import unused_detail
from capsize.nemesis.active import STATES, ActiveFaults, Errors, State
from capsize.nemesis.fault import Fault, Plan, Probe, Situation, Skip, StateFault, preset, probe_each
from capsize.nemesis.faults.process import probe_gone, probe_running, reboot_if_down
from capsize.nemesis.target import Target
from capsize.nemesis.trigger import VERBS, Failpoint

HEAL_WAIT_S = 5.0
"""The first fsync after a heal writes everything that was waiting."""
EFFECT_WAIT_S = 2.0
WRITE_S = 0.2
"""A write that takes longer counts as blocked."""
SLOW_FROM_MS = 30.0
UNSYNCED_S = 0.05
"""How long fsyncs hang at least before a power loss that tears writes. Otherwise it would rarely find unsynced data."""
HANGING_FSYNC_MS = 10_000.0
"""They must outlast the power, even on a busy machine."""


@dataclass
class PowerNotes:
    """Node -> its last loss of power."""

    cuts: dict[str, PowerCut] = field(default_factory=dict[str, PowerCut])


@dataclass
class DiskUsers:
    """The nodes that are known to write to their data disks."""

    names: set[str] = field(default_factory=set[str])

    def find(self, names: Sequence[str], active: ActiveFaults) -> None:
        """Ask these nodes, unless one of them is known."""

        def ask(name: str) -> None:
            if not active.asks or active.admin.has_used_disk(name):
                self.names.add(name)

        if self.names.isdisjoint(names):
            active.on_each(names, ask)


def _drain(active: ActiveFaults, node: Node) -> None:
    node.disk.drain()
    active.start(node)


def _remount(active: ActiveFaults, node: Node) -> None:
    active.power_off(node)
    active.power_on(node)


def _pull_the_plug(active: ActiveFaults, node: Node) -> None:
    active.notes(PowerNotes).cuts[node.name] = active.power_off(node)


def _end_failing(active: ActiveFaults, node: Node) -> None:
    node.disk.fail_fsyncs(0)
    reboot_if_down(active, node)


def _restart_after_failure(active: ActiveFaults, node: Node) -> None:
    """Reboot the node, as an operator would: after an error of its disk, the server may rightly stop working."""
    node.disk.fail_operation(None)
    node.kill(wait_s=2.0)
    reboot_if_down(active, node)


STATES["failing"] = State(undo=_restart_after_failure, disk=True, gone=True, ends=True)
STATES["frozen"] = State(do=lambda _, node: node.disk.freeze(), undo=lambda _, node: node.disk.thaw(), disk=True)
STATES["slow"] = State(undo=lambda _, node: node.disk.thaw(), disk=True)
STATES["full"] = State(do=lambda _, node: node.disk.fill(), undo=_drain, disk=True, gone=True, ends=True)
STATES["unsynced"] = State(
    do=lambda _, node: node.disk.fail_fsyncs(1), undo=_end_failing, disk=True, gone=True, ends=True
)
STATES["dead"] = State(do=lambda _, node: node.disk.fail(), undo=_remount, disk=True, gone=True, ends=True)
STATES["off"] = State(do=_pull_the_plug, undo=ActiveFaults.power_on, disk=True, gone=True)


@dataclass(frozen=True)
class DiskFault(StateFault):
    """Base of disk faults: they hit only free disks, and a healed disk must accept a write.

    If the fault can make the process exit, the process must run again, too.
    """

    needs = frozenset({"disks"})

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        free = tuple(name for name in plan.targets if not active.busy_disk(name))
        if not free:
            disk = f"the disk of {', '.join(plan.targets)} ({active.busy_disk(plan.targets[0])})"
            return Skip(f"another fault already holds {disk}", passing=True, by_fault=True)
        users = active.notes(DiskUsers)
        users.find(free, active)  # now, because the disks may not answer during the fault
        users.find(active.names, active)
        return Plan(free)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        probe, users = self.probe_disks(plan, active), active.notes(DiskUsers)
        users.find(plan.targets, active)
        if users.names.isdisjoint(plan.targets):
            return Probe(False, {**probe.seen, **unused_detail(plan.targets, is_cluster=not users.names)})
        return probe

    @abstractmethod
    def probe_disks(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Check from outside whether the disks have the fault."""

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        free = tuple(name for name in plan.targets if not active.busy_disk(name))
        disk = _writes(free, active, lambda met: met.outcome == "done", within_s=HEAL_WAIT_S)
        if "ends" not in (self.does or ()):
            return disk
        runs = probe_running(plan.targets, active, wait_s=0.5)
        return Probe(disk.holds and runs.holds, {**disk.seen, "processes": dict(runs.seen)})


@dataclass(frozen=True)
class PauseDisk(DiskFault):
    """Block writes and fsyncs on a data disk, mostly the leader's.

    Uses FIFREEZE and FITHAW. Reads still work. A leader that confirms writes meanwhile has not stored them.
    """

    word = "pause-disk"
    state = "frozen"
    hits = ("leader", "leader", "follower", "one")
    phase = 0.67

    def probe_disks(self, plan: Plan, active: ActiveFaults) -> Probe:
        return _writes(plan.targets, active, lambda met: met.outcome == "stalled", within_s=0.0)


@dataclass(frozen=True)
class SlowDisk(DiskFault):
    """Block a data disk for 150 ms, again and again.

    It accepts writes for `run_ms`, then blocks for `stall_ms`, and repeats this.
    """

    stall_ms: float = 150.0
    run_ms: float = 5.0

    word = "slow-disk"
    operations: ClassVar[str] = ""
    """"fsync" or "write": only these are slow, each by `stall_ms`; "": the whole disk blocks now and then."""
    state = "slow"
    hits: ClassVar[tuple[Target, ...]] = ("leader", "one", "minority")
    phase = 0.72

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        how = self.stall_ms, self.run_ms, self.operations
        return active.hold(self.state, number, plan.targets, lambda node: node.disk.slow(*how))

    def probe_disks(self, plan: Plan, active: ActiveFaults) -> Probe:
        # One write alone may hit the time in which the disk works.
        return _writes(plan.targets, active, _crawls, within_s=0.5)


class SlowFsync(SlowDisk):
    """Delay every fsync by 150 ms; writes stay fast."""

    word = "slow-disk:fsync"
    needs = frozenset({"fuse"})
    operations = "fsync"
    phase = 0.74


class SlowFollowers(SlowFsync):
    """Delay every fsync of all followers by 150 ms.

    Each write needs one of them. So the leader answers late, or a follower has acknowledged what it had not synced.
    """

    word = "slow-disk:followers"
    hits = ("followers",)
    stretch = 0.4
    phase = 0.76


class SlowWrite(SlowDisk):
    """Delay every write by 150 ms; fsyncs stay fast."""

    word = "slow-disk:write"
    needs = frozenset({"fuse"})
    operations = "write"
    phase = 0.7


@dataclass(frozen=True)
class FailFsync(DiskFault):
    """Make one fsync fail and lose its data; later fsyncs succeed.

    Linux behaves like this: a page that could not be written counts as clean. A node that exits because of the error
    restarts from what its disk really holds.
    """

    files: str = ""
    """Only files that match this shell pattern, e.g. `*.catalog`; "": any file."""

    word = "fail-fsync"
    state = "unsynced"
    needs = frozenset({"power", "fuse"})
    hits = ("leader", "one")
    phase = 0.8

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.hold(self.state, number, plan.targets, lambda node: node.disk.fail_fsyncs(1, self.files))

    def probe_disks(self, plan: Plan, active: ActiveFaults) -> Probe:
        def failed(name: str) -> tuple[bool, Any]:
            count = active.node(name).disk.failed_fsyncs()
            return count > 0, {"failed": count}

        return probe_each(plan.targets, active, failed, EFFECT_WAIT_S)


@dataclass(frozen=True)
class FailOperation(DiskFault):
    """Make one write, sync or rename fail, then reboot the node.

    The call returns EIO and has no effect. A failed sync also loses its pages, as with `FailFsync`, and the reboot
    shows that. The server may exit, but must lose nothing that it has acknowledged.
    """

    operation: str = "write **"
    """The next operation that matches fails. It is named like a crash point, without "before".

    "after rename …" takes effect and still fails, which POSIX allows for EIO."""
    within_s: float = EFFECT_WAIT_S
    """How long the probe waits for that operation."""

    word = "fail-operation"
    state = "failing"
    needs = frozenset({"processes", "fuse"})
    hits = ("leader", "one")

    def __post_init__(self) -> None:
        verb, _, file = self.operation.replace("after rename ", "rename ", 1).partition(" ")
        if verb not in VERBS or not file:
            expected = f"expected one of {', '.join(VERBS)} and a file, such as 'rename *.tmp'"
            raise UsageError(f"operation of the fault fail-operation is {self.operation!r}; {expected}")

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        return active.hold(self.state, number, plan.targets, lambda node: node.disk.fail_operation(self.operation))

    def probe_disks(self, plan: Plan, active: ActiveFaults) -> Probe:
        def failed(name: str) -> tuple[bool, Any]:
            operation = active.node(name).disk.failed_operation()
            return operation is not None, {"failed": operation}

        return probe_each(plan.targets, active, failed, self.within_s)


@dataclass(frozen=True)
class FullDisk(DiskFault):
    """Fill a data disk until no space is left.

    Writes fail with ENOSPC. A node that exits because of that is restarted.
    """

    word = "full-disk"
    state = "full"
    hits = ("leader", "one")
    phase = 0.77

    def probe_disks(self, plan: Plan, active: ActiveFaults) -> Probe:
        return _writes(plan.targets, active, lambda met: met.outcome == "failed" and "space" in met.error)


@dataclass(frozen=True)
class DeadDisk(DiskFault):
    """Make every write to a data disk fail, then mount the disk again.

    Writes fail with EIO. After the remount, the disk holds only synced data, and the node is restarted.
    """

    word = "dead-disk"
    state = "dead"
    needs = frozenset({"power"})
    hits = ("leader", "one")
    phase = 0.82

    def probe_disks(self, plan: Plan, active: ActiveFaults) -> Probe:
        return _writes(plan.targets, active, lambda met: met.outcome == "failed")


@dataclass(frozen=True)
class PowerLoss(DiskFault):
    """Cut the power of one node, several or all: unsynced data is lost. Then restart them.

    The process dies with the disk. Before the restart the disk is mounted, which replays its journal.
    """

    word = "power-loss"
    short = "power-loss:strict"
    state = "off"
    needs = frozenset({"power"})
    hits: ClassVar[tuple[Target, ...]] = ("leader", "one", "minority", "majority", "all", "all")
    phase = 0.15

    def probe_disks(self, plan: Plan, active: ActiveFaults) -> Probe:
        gone = probe_gone(plan.targets, active)
        cuts = {name: active.notes(PowerNotes).cuts.get(name, PowerCut(())) for name in plan.targets}
        cut = all({"disk-cut", "killed", "unmounted"} <= set(met.steps) for met in cuts.values())
        steps = {name: list(met.steps) for name, met in cuts.items()}
        lost = {name: met.lost for name, met in cuts.items() if met.lost}
        seen: dict[str, Any] = {"processes": dict(gone.seen), "steps": steps}
        return Probe(gone.holds and cut, {**seen, "lost": lost} if lost else seen)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return probe_running(plan.targets, active, wait_s=HEAL_WAIT_S)


@dataclass(frozen=True)
class ReorderedPowerLoss(PowerLoss):
    """Cut the power, and lose any unsynced writes, in any order, whole or in part."""

    seed: int = 0
    """Decides which writes are lost."""

    mode: ClassVar[str] = "reordered"
    """The crash states that the disk may be left in (docs/explanation/disks.md)."""
    word = "power-loss:reordered"
    short = ""
    needs = frozenset({"power", "fuse"})
    phase = 0.2

    @classmethod
    def draw(cls, rng: random.Random, nth: int) -> Fault:
        return cls(rng.choice(cls.hits), rng.getrandbits(32))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        def pull_the_plug(node: Node) -> None:
            seed = self.seed + active.names.index(node.name)  # each node loses different writes
            # Not on all nodes at once: followers get no entries from a leader whose own fsync hangs.
            works_s = random.Random(seed).uniform(0.0, UNSYNCED_S)
            active.waiter.sleep(works_s, f"the fault {self.word}")
            node.disk.slow(HANGING_FSYNC_MS, 0.0, "fsync")
            active.waiter.sleep(2 * UNSYNCED_S - works_s, f"the fault {self.word}")
            active.notes(PowerNotes).cuts[node.name] = active.power_off(node, self.mode, seed)

        return active.hold(self.state, number, plan.targets, pull_the_plug)


class DirectoriesPowerLoss(ReorderedPowerLoss):
    """Like power-loss:reordered, but also lose unsynced new and renamed files."""

    word = "power-loss:directories"
    mode = "directories"
    phase = 0.25


class TotalPowerLoss(ReorderedPowerLoss):
    """Cut the power of all nodes at once, in the middle of a write."""

    word = "power-loss:all"
    mode = "torn"
    hits = ("all",)
    phase = 0.27


class RenamesPowerLoss(TotalPowerLoss):
    """Like power-loss:all, but also undo renames whose directory was not synced."""

    word = "power-loss:renames"
    mode = "renames"


preset(
    "power-loss-after-append",
    "Cut the leader's power right after it appends an entry, before it syncs",
    PowerLoss("leader"),
    trigger=Failpoint(place="after_append"),
    hooks=frozenset(),
    phase=0.56,
)


def _crawls(met: DiskProbe) -> bool:
    return met.outcome == "stalled" or (met.outcome == "done" and met.elapsed_ms >= SLOW_FROM_MS)


def _writes(
    names: Sequence[str], active: ActiveFaults, good: Callable[[DiskProbe], bool], *, within_s: float = EFFECT_WAIT_S
) -> Probe:
    """Write and fsync a new file on each of these disks, until the outcome is `good`; return the outcomes.

    A write counts as blocked only after all of `within_s`: on a busy disk, even an error can take long.
    """
    wait_s = max(WRITE_S, within_s)

    def write(name: str) -> tuple[bool, Any]:
        met = active.node(name).disk.probe(wait_s=wait_s)
        seen: dict[str, Any] = {"fsync": met.outcome, "ms": round(met.elapsed_ms, 1)}
        return good(met), seen | ({"said": met.error} if met.error else {})

    return probe_each(names, active, write, within_s)
