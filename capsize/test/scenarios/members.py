"""Removes members and adds them again, as voters or as learners, with or without waiting for the answer."""

import contextlib
import random
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial

from capsize.checker.liveness.member_changes import Stage
from capsize.cluster.node import Node
from capsize.errors import CapsizeError, Refused, UsageError, in_words
from capsize.history.operation import Outcome
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.cluster_admin import is_refusal
from capsize.nemesis.fault import Plan, Probe, Situation
from capsize.nemesis.faults.membership import (
    MembershipNotes,
    RemoveMember,
    WipeAndRejoin,
    await_spread,
    readmit,
    record_change,
)
from capsize.test.scenarios.control import ClusterControl
from capsize.test.scenarios.manual_nemesis import InjectedFault, NotLanded


class _Removal(RemoveMember):
    """The removal of a node that a scenario has chosen. The node may be down, and others may have been removed."""

    shares_claim = True

    def _able(self, name: str, active: ActiveFaults) -> bool:
        return not active.held("out", name)


class _Wipe(WipeAndRejoin, _Removal):
    pass


class _OpenRemoval(_Removal):
    """Only tells the checks that the node may be removed from now on. The scenario sends the request."""

    hooks = frozenset[str]()

    def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan:
        return Plan(situation.resolve(self.target, rng))

    def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
        notes = active.notes(MembershipNotes)
        notes.removed.update(plan.targets)
        notes.open.update(plan.targets)
        for name in plan.targets:
            record_change(active, name, Stage.REMOVING)
        return active.hold(self.state, number, plan.targets, lambda node: None)

    def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
        return Probe(True, {"open": True})


class Members:
    """A node that may have no vote is held by the fault that removes it. Healing that fault makes it a voter again."""

    def __init__(self, session: ClusterControl) -> None:
        self._session = session

    @property
    def _notes(self) -> MembershipNotes:
        return self._session.test.active.notes(MembershipNotes)

    def removal_of(self, node: Node) -> InjectedFault | None:
        """Return the active fault that has removed a node, or may have."""
        removals = (each for each in self._session.nemesis.active if each.step.fault.claims == "members")
        return next((each for each in removals if node.name in each.targets), None)

    def _require_main_group(self) -> None:
        if self._session.group not in (None, self._session.test.cluster.main_group):
            raise Refused(self._session.why_not("remove-member"))

    def remove(self, node: Node, *, wipe: bool) -> None:
        """Remove a voter, and with `wipe` also its data; or remove a learner."""
        __tracebackhide__ = True
        session = self._session
        self._require_main_group()
        if self.removal_of(node) is None:
            session.nemesis.strike((_Wipe if wipe else _Removal)((node.name,)))
            return
        with session.step("remove-learner", node):
            try:
                session.test.active.admin.remove(node.name)
            except Exception as error:  # a client call
                raise NotLanded(f"the system did not remove {node.name}: {in_words(error)}") from None
        self.note_removed(node)

    def add(self, node: Node, *, learner: bool) -> None:
        """Make a removed node a voter again; with `learner`, add it with an empty disk, and do not promote it."""
        __tracebackhide__ = True
        session, active = self._session, self._session.test.active
        if (removal := self.removal_of(node)) is None:
            raise UsageError(f"add_member: {node.name} is a voter; call remove_member first")
        if not learner:
            session.nemesis.heal(removal)
            return
        if not session.has("learners"):
            raise UsageError("add_member: learner=True needs the hook learners")
        with session.step("add-learner", node):
            node.kill(wait_s=2.0)
            try:
                readmit(active, node, voting=False)
            except CapsizeError as error:
                raise NotLanded(f"the system did not add {node.name}: {error}") from None
            if (wipe := active.holder("wiped", node.name)) is not None:  # it runs again, so other faults may hit it
                active.release("wiped", wipe, [node.name])
                active.release("down", wipe, [node.name])
            learners = active.admin.listed_by(session.leader().name, only_learners=True)
            session.require(node.name in learners, f"the hook add_member did not add {node.name} as a learner first")

    # -- open changes ------------------------------------------------------------------------------------------------
    def open_removal(self, node: Node) -> InjectedFault:
        """Record that a request is about to remove the node; return the fault whose heal makes it a voter again."""
        __tracebackhide__ = True
        return self.removal_of(node) or self._session.nemesis.strike(_OpenRemoval((node.name,)))

    def note_removed(self, node: Node) -> None:
        """Take the answer that the node's removal is committed."""
        self._notes.open.discard(node.name)
        record_change(self._session.test.active, node.name, Stage.REMOVED)
        await_spread(self._session.test.active, node.name)

    def begin_removal(self, node: Node, via: Node) -> Future[Outcome]:
        """Ask `via` once to remove the node, without waiting."""
        __tracebackhide__ = True
        self._require_hook("remove_member")
        self.open_removal(node)

        def request() -> None:
            self._session.test.active.admin.remove_through(via, node.name)
            self.note_removed(node)

        return self._begin("remove_member", node, via, request)

    def begin_addition(self, node: Node, via: Node) -> Future[Outcome]:
        """Ask `via` once to give a removed node, or a learner, its vote, without waiting."""
        __tracebackhide__ = True
        self._require_hook("add_member")
        if self.removal_of(node) is None:
            raise UsageError(f"begin_addition: {node.name} is a voter; call remove_member first")
        self._session.require(node.process().alive, f"{node.name} does not run; add it as a learner first")
        self._notes.open.add(node.name)
        return self._begin(
            "add_member", node, via, partial(self._session.test.active.admin.add_through, via, node.name)
        )

    def _require_hook(self, hook: str) -> None:
        self._require_main_group()
        if not self._session.has(hook):
            raise Refused(f"an open change needs the hook {hook}")

    def _begin(self, hook: str, node: Node, via: Node, request: Callable[[], object]) -> Future[Outcome]:
        session = self._session

        def send() -> Outcome:
            outcome: Outcome = "ok"
            with contextlib.suppress(NotLanded), session.step(hook, node, via=via.name):
                try:
                    request()
                except Exception as error:  # a client call
                    outcome = "fail" if is_refusal(error) else "info"
                    raise NotLanded(in_words(error)) from None
            return outcome

        self._notes.requests.append(future := session.beside(send))
        return future
