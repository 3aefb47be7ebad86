"""The conditions `down` and `return`: how a node that a scenario takes down is gone, and when it comes back.

They inject ordinary faults in place of a kill, and around it. So the history says what really happened.
"""

import contextlib
from collections.abc import Callable, Generator, Sequence
from dataclasses import replace
from typing import Any

from capsize.cluster.node import Node
from capsize.history.cluster.fault_table import fault_facts
from capsize.history.cluster.roster import MIN_VOTERS
from capsize.nemesis.conditions import CONDITIONS, Kind
from capsize.nemesis.fault import Fault
from capsize.nemesis.faults import find
from capsize.nemesis.faults.process import PauseProcess
from capsize.nemesis.faults.restarts import Stop
from capsize.nemesis.schedule import Step
from capsize.nemesis.targeting import Record
from capsize.nemesis.trigger import Failpoint
from capsize.test.scenarios.control import ClusterControl
from capsize.test.scenarios.manual_nemesis import InjectedFault, ManualNemesis, Target
from capsize.waiter import Waiter

KILLS = ("kill", "kill-leader", "kill-all", "lose-quorum")
"""The faults that only take nodes down. Others, such as a crash at a failpoint, say how."""
GRACE_S = 10.0
"""How long a clean stop may take, as with `docker stop`. Servers wait for their open connections."""
WAITING_S = 0.1
"""How long messages pile up before a node returns `at-once`: a few heartbeats, and a fraction of an election."""
LATE_S, LATE_RETURNS = 12.0, 2
"""How long a node is down before it returns `late`, and how often in a scenario. Peers often give up after 10 s."""
UNUSED_DISK = "the server has written nothing to its data disk"


def possible(session: ClusterControl, kind: Kind) -> str | None:
    """Return the test's condition of this kind. Skip it, and return None, if one of its faults is ruled out."""
    conditions = session.test.conditions
    if (name := conditions.of_kind(kind)) is None:
        return None
    if reason := next(filter(None, map(session.why_not, CONDITIONS[name].faults)), None):
        conditions.skip(name, reason)
        return None
    return name


def exit_problem(stop: InjectedFault) -> str | None:
    """Return why a `stop` that has landed was not clean; None if SIGTERM has ended one of its targets."""
    detail, name = stop.phases["probe"]["detail"], stop.targets[0]
    return None if detail["exited"] else f"{name} did not exit by itself; it got {detail['ended_by'][name]}"


class ConditionedNemesis(ManualNemesis):
    """The nemesis of a scenario, or of a test with the fixture. Without these conditions it changes nothing."""

    def __init__(
        self,
        session: ClusterControl,
        within: int | None = None,
        waiter: Waiter | None = None,
        record: Record | None = None,
        why_forbidden: Callable[[str], str] | None = None,
    ) -> None:
        super().__init__(session.test, within, waiter, record, why_forbidden)
        self._session, self._conditions = session, session.test.conditions
        self._replaced: dict[InjectedFault, str] = {}
        """The faults that stand for a kill, each with its condition."""
        self._began_s: dict[InjectedFault, float] = {}
        self._late_returns = 0
        self._has_stopped = False

    # -- down --------------------------------------------------------------------------------------------------------
    def begin(
        self, fault: str | Fault, on: Target = None, *, at: str | Failpoint | None = None, **fields: Any
    ) -> InjectedFault:
        __tracebackhide__ = True
        step = self._step(fault, on, at, fields)
        name = possible(self._session, "down") if step.kind in KILLS and step.when is None else None
        if name is not None and self._suits(name, step):
            self._refuse(step)
            (word,) = CONDITIONS[name].faults
            instead = Stop(step.fault.target, GRACE_S) if word == Stop.word else find(word)(step.fault.target)
            injected = self._inject(replace(step, kind=word, fault=instead))
            self._replaced[injected] = name
        else:
            injected = self._inject(step)
        self._began_s[injected] = self._waiter.now_s()
        return injected

    def _suits(self, condition: str, kill: Step) -> bool:
        """Return whether the targets can go down in this way now. Another fault may hold their processes or disks."""
        active, target = self._test.active, kill.fault.target
        names = [target] if target in active.names else active.names if isinstance(target, str) else target
        if condition != "unpowered":
            return not any(active.is_down(name) or active.held("paused", name) for name in names)
        if any(map(active.busy_disk, names)):
            return False
        if not (is_used := any(map(active.admin.has_used_disk, names))):
            self._conditions.skip(condition, UNUSED_DISK)
        return is_used

    def confirm(self, injected: InjectedFault, *arguments: float, **keywords: float) -> InjectedFault:
        __tracebackhide__ = True
        super().confirm(injected, *arguments, **keywords)
        if (name := self._replaced.get(injected)) is not None:
            self._note_down(name, injected)
        return injected

    def _note_down(self, name: str, injected: InjectedFault) -> None:
        if name == "stopped" and (problem := exit_problem(injected)):
            if not self._has_stopped:
                self._conditions.skip(name, problem)
            return
        self._has_stopped = True
        self._conditions.applied(name)

    @contextlib.contextmanager
    def while_removing(self, node: Node) -> Generator[bool]:
        """Under `hung`, let a voter hang during the block, if the others are a majority; yield whether it does."""
        session = self._session
        is_harmless = all(each.step.fault.claims == "members" for each in self.active)
        voters = session.voters()
        if possible(session, "down") != "hung" or not is_harmless or node not in voters or len(voters) < MIN_VOTERS:
            yield False
            return
        with self(PauseProcess((node.name,))):
            self._conditions.applied("hung")
            session.leader(without=node)
            session.sleep(WAITING_S)
            yield True

    # -- return ------------------------------------------------------------------------------------------------------
    def heal(self, fault: InjectedFault | None = None) -> None:
        __tracebackhide__ = True
        for each in [each for each in self.active if fault in (None, each)]:
            if each in self._replaced and not each.is_decided:  # the scenario has only begun it
                self.confirm(each)
            if each.landed and self._is_changed(each):
                self._bring_back(each)
        super().heal(fault)

    def _is_changed(self, fault: InjectedFault) -> bool:
        """Return whether a condition changes how this fault ends."""
        is_outage = fault_facts(fault.step.fault.word).state == "down"
        return self._replaced.get(fault) == "hung" or (is_outage and possible(self._session, "return") is not None)

    def _bring_back(self, outage: InjectedFault) -> None:
        __tracebackhide__ = True
        session, name = self._session, possible(self._session, "return")
        if name == "late" and self._late_returns < LATE_RETURNS:
            self._late_returns += 1
            self._last_for(outage, LATE_S)
            self._conditions.applied(name, f"with nodes that return after {LATE_S:g} s")
        if self._replaced.get(outage) == "hung":
            self._last_for(outage, max(session.elections_s, default=self._test.plan.system.election_s or 1.0))
            if (kill := self._kill_hung(outage)) is None:
                return
            outage = kill
        if name == "at-once" and len(outage.targets) < len(session.nodes) and not self._is_cut_off(outage):
            self._return_to_messages(outage)
        else:
            super().heal(outage)

    def _is_cut_off(self, outage: InjectedFault) -> bool:
        """Return whether the scenario has cut these nodes off, so that no message can reach them."""
        cuts = (each for each in self.active if each.step.fault.word == "partition")
        return any(set(each.targets) == set(outage.targets) for each in cuts)

    def _last_for(self, outage: InjectedFault, seconds: float) -> None:
        since_s = self._began_s.get(outage, self._waiter.now_s())
        self._session.sleep(max(0.0, since_s + seconds - self._waiter.now_s()))

    def _kill_hung(self, pause: InjectedFault) -> InjectedFault | None:
        """End a hang by the kill that the scenario has asked for; return None if another fault has killed the nodes."""
        __tracebackhide__ = True
        names = [name for name in pause.targets if not self._test.active.is_down(name)]
        kill = self.confirm(self._inject(self._step("kill", names, None, {}))) if names else None
        super().heal(pause)
        return kill

    def _return_to_messages(self, outage: InjectedFault) -> None:
        """Hold back what the others send to the nodes until these run again, and then deliver all of it."""
        __tracebackhide__ = True
        session = self._session
        with session.cut(outage.targets, shape="deaf"):
            session.sleep(WAITING_S)
            super().heal(outage)
            session.until(lambda: self._have_started(outage.targets), self._test.probes.limits.first_start_s)
        self._conditions.applied("at-once")

    def _have_started(self, names: Sequence[str]) -> bool:
        active = self._test.active
        return all(active.excused(name) or self._session.status(name).role is not None for name in names)
