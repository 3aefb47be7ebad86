"""Faults that restart a node with something changed: the options of `--then`, or the first ones again.

One fault changes one node. So the cluster is mixed between two of them, and is checked then like at any other time.
`nemesis/rollout.py` schedules them for all nodes.
"""

import random
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, ClassVar

from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Plan, Probe, Situation, Skip, StateFault, Wait, probe_until
from capsize.nemesis.faults.process import stop_gracefully, wait_settled
from capsize.nemesis.target import OF_LEADER

SHOWN_WITHIN_S = 20.0
"""How long a node may take to show its release: other faults may keep it down or cut it off meanwhile."""
COMMAND_LINE = "tr '\\0' ' ' 2>/dev/null < /proc/$0/cmdline || ps -ww -o args= -p $0"


@dataclass(frozen=True, slots=True)
class Running:
    """What a node shows of its process; "" for what it does not show."""

    alive: bool
    pid: int | None
    release: str
    command_line: str


@dataclass
class UpgradeNotes:
    """For each node, what it ran before its last change."""

    before: dict[str, Running] = field(default_factory=dict[str, Running])
    argv_changed: dict[str, bool] = field(default_factory=dict[str, bool])


@dataclass(frozen=True)
class Upgrade(StateFault):
    """Restart one node after the other with the options of --then: another release, or other settings.

    The node is stopped with SIGTERM, and with SIGKILL after `grace_s`. It keeps its data, and stays upgraded.
    """

    grace_s: float = 1.5

    word = "upgrade"
    state = "down"
    needs = frozenset({"processes"})
    claims = "members"  # a removed node could not come back with a release that the cluster has left behind
    upgrades: ClassVar[bool] = True
    """Whether the node runs with the options of --then afterwards."""

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan | Skip:
        pending = [name for name in situation.nodes if active.admin.is_upgraded(name) != self.upgrades]
        if not pending:
            return Skip("all nodes are upgraded already" if self.upgrades else "no node is upgraded")
        able = tuple(name for name in pending if not active.impaired(name) and active.may_die(name))
        if not able:
            return Skip(f"another fault holds {', '.join(pending)}", passing=True)
        plan = super().plan(replace(situation, nodes=able) if self.target == "one" else situation, rng, active)
        if isinstance(plan, Skip):
            return plan
        targets = [name for name in plan.targets if name in able]
        if not targets:
            passing = self.target in OF_LEADER or any(name in pending for name in plan.targets)
            return Skip(f"{', '.join(plan.targets)} needs no {self.word}, or another fault holds it", passing=passing)
        return Plan((rng.choice(targets),))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        (name,), notes = plan.targets, active.notes(UpgradeNotes)
        notes.before[name] = _running(active, name)
        argv = active.admin.command(name).argv
        errors = stop_gracefully(number, [name], active, self.grace_s)
        errors = errors or active.on_each([name], lambda name: active.admin.switch(name, upgraded=self.upgrades))
        notes.argv_changed[name] = active.admin.command(name).argv != argv
        return errors | active.release(self.state, number, [name])

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """Probe whether a new process runs, and shows the release or the command line that it should have now.

        A new process that ends by itself counts, too: that is the effect of the change, and another checker reports it.
        """
        (name,) = plan.targets
        wait_settled(active, name)
        return probe_until(lambda: self._observe(name, active), active, SHOWN_WITHIN_S, every_s=0.1)

    def _observe(self, name: str, active: ActiveFaults) -> Probe:
        notes, now = active.notes(UpgradeNotes), _running(active, name)
        before = notes.before[name]
        is_new = now.pid is not None and now.pid != before.pid
        if not now.alive:
            shows, changed = "its end", not active.may_have_ended(name) and not active.node(name).process().alive
        elif active.admin.changes_release() or (before.release and now.release not in ("", before.release)):
            shows, changed = "release", now.release not in ("", before.release)
        elif notes.argv_changed[name]:
            shows, changed = "command line", now.command_line not in ("", before.command_line)
        else:  # its files or variables differ, which a process reads when it starts
            shows, changed = "new process", True
        seen: dict[str, Any] = {"shows": shows, "alive": now.alive, "pid": now.pid, "pid_before": before.pid}
        seen |= {"release": now.release, "release_before": before.release, "command_line": now.command_line}
        return Probe(is_new and changed, {name: seen})

    def during(self, number: int, plan: Plan, active: ActiveFaults, wait: Wait) -> Mapping[str, Any]:
        return {}

    def heal_probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        """There is nothing to undo: the node stays as it is now."""
        return Probe(True, {})


@dataclass(frozen=True)
class Downgrade(Upgrade):
    """Upgrade some nodes, then restart them with the first options again, if the system allows that."""

    word = "downgrade"
    upgrades = False


def _running(active: ActiveFaults, name: str) -> Running:
    node = active.node(name)
    process = node.process()
    if not process.alive:
        return Running(False, process.pid, "", "")
    command_line = node.run(["sh", "-c", COMMAND_LINE, str(process.pid)]).out.strip()
    return Running(True, process.pid, active.admin.release(name), command_line)
