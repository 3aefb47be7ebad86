"""Faults that kill or pause processes."""

import random
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from signal import SIGCONT, SIGSTOP
from typing import Any, ClassVar

from capsize.cluster.agent.results import ProcessState
from capsize.cluster.node import SIGTERM, Node
from capsize.nemesis.active import STATES, ActiveFaults, Errors, State
from capsize.nemesis.fault import Plan, Probe, Situation, Skip, StateFault, preset, probe_each
from capsize.nemesis.target import Target
from capsize.nemesis.trigger import Failpoint, Trigger

SETTLED_S = 10.0


def _resume(active: ActiveFaults, node: Node) -> None:
    if node.process().alive:
        node.signal(SIGCONT)


def reboot_if_down(active: ActiveFaults, node: Node) -> None:
    """Reboot a stopped node in an orderly way. It loses only what a failed fsync has left in the page cache.

    A server that restarted without this would take that data for durable, as even SQLite does.
    """
    with active.changing[node.name]:
        if not node.process().alive:
            node.disk.settle()
            active.power_off(node)
            active.power_on(node)


def _restart(active: ActiveFaults, node: Node) -> None:
    if active.held("unsynced", node.name) and node.disk.failed_fsyncs():
        reboot_if_down(active, node)
    if not active.held("off", node.name):  # the end of the power loss starts it
        active.restart_unless_killed(node)


STATES["paused"] = State(do=lambda _, node: node.signal(SIGSTOP), undo=_resume)
STATES["down"] = State(do=lambda _, node: node.kill(wait_s=2.0), undo=_restart, gone=True)


@dataclass
class StopNotes:
    """For each node, how its process ended at the last stop, and the pid that it had."""

    ended_by: dict[str, str] = field(default_factory=dict[str, str])
    pid_before: dict[str, int | None] = field(default_factory=dict[str, int | None])
    has_exited: dict[str, bool] = field(default_factory=dict[str, bool])
    """Whether SIGTERM was enough."""


def stop_gracefully(number: int, names: Sequence[str], active: ActiveFaults, grace_s: float) -> Errors:
    """Stop these nodes with SIGTERM, and with SIGKILL those that still run after `grace_s`."""
    notes = active.notes(StopNotes)

    def end(node: Node) -> None:
        began = active.waiter.now_s()
        notes.pid_before[node.name] = node.process().pid
        node.signal(SIGTERM)
        has_exited = active.waiter.until(lambda: not node.process().alive, grace_s, "a graceful stop", every_s=0.01)
        notes.has_exited[node.name] = has_exited
        if has_exited:
            notes.ended_by[node.name] = f"SIGTERM, after {active.waiter.now_s() - began:.2f} s"
        else:
            node.kill(wait_s=2.0)
            notes.ended_by[node.name] = f"SIGKILL, {grace_s:g} s after SIGTERM"

    return active.hold("down", number, names, end)


def wait_settled(active: ActiveFaults, name: str) -> None:
    """Wait until a started node answers or has exited. On a busy host it can take seconds until a node refuses."""
    has_status = active.asks and active.admin.has("status")
    node = active.node(name)
    active.waiter.until(
        lambda: not node.process().alive or not has_status or name in active.admin.statuses(0.3),
        SETTLED_S,
        "the start of a node",
    )


def probe_processes(
    names: Iterable[str], active: ActiveFaults, good: Callable[[ProcessState], bool], *, wait_s: float
) -> Probe:
    """Poll the processes of these nodes until each was `good` once, for at most `wait_s`."""

    def read(name: str) -> tuple[bool, Any]:
        state = active.node(name).process()
        seen = {"alive": state.alive, "pid": state.pid, "state": state.state}
        if state.open_ports:  # the signal has missed the server
            return False, {**seen, "open_ports": list(state.open_ports)}
        return good(state), seen

    return probe_each(names, active, read, wait_s)


def probe_gone(names: Iterable[str], active: ActiveFaults, *, wait_s: float = 1.0) -> Probe:
    """Probe whether the processes of these nodes have ended."""
    return probe_processes(names, active, lambda state: not state.alive, wait_s=wait_s)


def probe_running(names: Iterable[str], active: ActiveFaults, *, wait_s: float) -> Probe:
    """Probe whether the processes of these nodes run, except those that another fault keeps down."""
    return probe_processes(
        [name for name in names if not active.excused(name)], active, lambda state: state.alive, wait_s=wait_s
    )


@dataclass(frozen=True)
class Kill(StateFault):
    """Kill one node, several or all with SIGKILL, then restart them.

    The page cache survives, so this fault does not test fsync.
    """

    word = "kill"
    state = "down"
    needs = frozenset({"processes"})
    hits: ClassVar[tuple[Target, ...]] = ("one", "one", "follower", "minority", "majority", "all")
    phase = 0.1

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Plan):
            stuck = [name for name in plan.targets if not active.may_die(name)]
            if stuck:  # SIGKILL takes effect only when the disk is thawed
                reason = f"the disk of {', '.join(stuck)} is paused, so SIGKILL has no effect yet"
                return Skip(reason, passing=True, by_fault=True)
            if all(active.is_down(name) for name in plan.targets):
                are = "is" if len(plan.targets) == 1 else "are"
                return Skip(f"{', '.join(plan.targets)} {are} down already", passing=True, by_fault=True)
        return plan

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return probe_gone(plan.targets, active)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return probe_running(plan.targets, active, wait_s=5.0)


preset("kill-leader", "Kill the leader with SIGKILL, then restart it", Kill("leader"), phase=0.0)
preset("kill-all", "Kill all nodes at once, then restart them", Kill("all"), phase=0.12)
preset("lose-quorum", "Kill just enough nodes to lose the quorum, then restart them", Kill("lose-quorum"), phase=0.32)
preset(
    "crash-after-append",
    "Crash the leader right after it appends an entry to its log",
    Kill("leader"),
    trigger=Failpoint(place="after_append"),
    hooks=frozenset(),
    phase=0.05,
)
preset(
    "crash-before-reply",
    "Crash the leader after it commits a write, before it replies to the client",
    Kill("leader"),
    trigger=Failpoint(place="before_reply"),
    phase=0.36,
)


class LongKill(Kill):
    """Kill one node, and restart it after a third of the run."""

    word = "kill:long"
    hits = ("leader", "one")
    is_outage = True
    min_nodes = 3


class CrashInWrite(Kill):
    """Crash a node at a random point between receiving a write and replying to it."""

    word = "crash-in-write"
    drawn = (Kill("leader"),)
    phase = 0.46
    places = ("before_append", "after_append", "after_fsync", "before_send", "before_reply")

    @classmethod
    def when(cls, rng: random.Random, nth: int) -> Trigger:
        failpoint = rng.choice(cls.places)
        return Failpoint(
            place=failpoint, node=rng.choice(("leader", "leader", "follower")), nth=rng.choice((1, 1, 2, 5))
        )


@dataclass(frozen=True)
class PauseProcess(StateFault):
    """Pause the leader or another node with SIGSTOP, then resume it.

    A resumed leader still believes that it leads.
    """

    word = "pause-process"
    state = "paused"
    short = "pause"
    needs = frozenset({"processes"})
    hits: ClassVar[tuple[Target, ...]] = ("leader", "leader", "one", "minority")
    phase = 0.2

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        plan = super().plan(situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        return plan.only(lambda name: not active.is_down(name), "is down: nothing to pause")

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return probe_processes(plan.targets, active, lambda state: state.alive and state.stopped, wait_s=1.0)

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        free = [name for name in plan.targets if not active.held("paused", name) and not active.excused(name)]
        # A server that ended by itself is no longer paused; another checker reports its end.
        return probe_processes(free, active, lambda state: not state.stopped, wait_s=2.0)
