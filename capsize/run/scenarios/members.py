"""Removes members and adds them again, as voters or as learners."""

from __future__ import annotations

from capsize.cluster.node import Node
from capsize.errors import CapsizeError, Refused, UsageError, in_words
from capsize.nemesis.faults.membership import readmit
from capsize.run.scenarios.control import ClusterControl
from capsize.run.scenarios.manual_nemesis import InjectedFault, NotLanded


class Members:
    """A node that does not vote is held by the fault that has removed it. Healing that fault makes it a voter again."""

    def __init__(self, session: ClusterControl) -> None:
        self._session = session

    def removal_of(self, node: Node) -> InjectedFault | None:
        """Return the active fault that has removed a node."""
        removals = (each for each in self._session.nemesis.active if each.step.fault.claims == "members")
        return next((each for each in removals if node.name in each.targets), None)

    def remove(self, node: Node, *, wipe: bool) -> None:
        """Remove a voter, and with `wipe` also its data; or remove a learner."""
        __tracebackhide__ = True
        session = self._session
        if session.group not in (None, session.run.cluster.main_group):
            raise Refused(session.why_not("remove-member"))
        if self.removal_of(node) is None:
            session.nemesis.strike("wipe-rejoin" if wipe else "remove-member", on=node)
            return
        with session.step("remove-learner", node):
            try:
                session.run.active.admin.remove(node.name)
            except Exception as error:  # a client call
                raise NotLanded(f"the system did not remove {node.name}: {in_words(error)}") from None

    def add(self, node: Node, *, learner: bool) -> None:
        """Make a removed node a voter again; with `learner`, add it with an empty disk, and do not promote it."""
        __tracebackhide__ = True
        session, active = self._session, self._session.run.active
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
            learners = active.admin.listed_by(session.leader().name, only_learners=True)
            session.require(node.name in learners, f"the hook add_member did not add {node.name} as a learner first")
