"""The adapter as a scenario or a test gets it: the history records each call of a hook that changes the cluster."""

from __future__ import annotations

import contextlib
import random
from collections.abc import Callable
from functools import partial
from typing import Any, cast

from capsize.cluster.node import Node
from capsize.cluster.system import System
from capsize.errors import Declined, in_words
from capsize.nemesis.active import ActiveFaults, Errors
from capsize.nemesis.fault import Plan, Probe, Situation
from capsize.nemesis.faults.membership import MembershipNotes, RemoveMember
from capsize.run.scenarios.control import ClusterControl
from capsize.run.scenarios.manual_nemesis import NotLanded
from capsize.run.scenarios.members import Members

STEPS = frozenset({"add_member", "remove_member", "snapshot", "transfer_leadership", "force_alone", "restore", "arm"})
"""The hooks that change the cluster. Each call is a step of the same name, on the last node among its arguments."""


def with_recorded_hooks(session: ClusterControl, members: Members) -> System:
    """Return what behaves like the session's adapter."""
    system = session.run.cluster.system

    class Recorded:
        def __getattribute__(self, name: str) -> Any:  # also `__class__`, which `isinstance` asks for
            member = getattr(system, name)
            return partial(_call, session, members, name, member) if name in STEPS else member

        def __setattr__(self, name: str, value: Any) -> None:
            setattr(system, name, value)

    return cast("System", Recorded())


def _call(
    session: ClusterControl, members: Members, name: str, hook: Callable[..., Any], /, *arguments: Any, **keywords: Any
) -> Any:
    __tracebackhide__ = True
    call = partial(hook, *arguments, **keywords)
    nodes = [each for each in (*arguments, *keywords.values()) if isinstance(each, Node)]
    if not nodes:
        return call()
    node = keywords.get("node", nodes[-1])
    removal = members.removal_of(node)
    if name == "remove_member" and removal is None:
        return _remove(session, node, call)
    failure: Exception | None = None
    result = None
    with contextlib.suppress(NotLanded), session.step(name, node):
        try:
            result = call()
        except Exception as error:  # the caller gets it, once the step has ended
            failure = error
            raise NotLanded(in_words(error)) from None
    if failure is not None:
        raise failure
    if name == "add_member" and removal is not None and node.name in (session.run.active.admin.voters() or ()):
        with contextlib.suppress(NotLanded):
            session.nemesis.heal(removal)
    return result


def _remove(session: ClusterControl, node: Node, call: Callable[[], object]) -> None:
    """Make the call as the fault remove-member, so that no check expects the node, and the end adds it again."""
    failures: list[Exception] = []

    class CalledRemoval(RemoveMember):
        hooks = frozenset[str]()

        def plan(self, situation: Situation, rng: random.Random, active: ActiveFaults) -> Plan:
            return Plan((node.name,))

        def inject(self, number: int, plan: Plan, active: ActiveFaults) -> Errors:
            def remove(_: Node) -> None:
                active.notes(MembershipNotes).removed.add(node.name)
                try:
                    call()
                except Exception as error:  # the caller gets it
                    failures.append(error)
                    raise

            if errors := active.hold(self.state, number, plan.targets, remove):
                raise Declined(f"the system refused to remove it: {errors[node.name]}")
            return {}

        def probe(self, plan: Plan, active: ActiveFaults) -> Probe:
            return super().probe(plan, active) if session.has("members") else Probe(True, {})

    try:
        session.nemesis.strike(CalledRemoval((node.name,)))
    except NotLanded:
        if not failures:
            raise
    if failures:
        raise failures[0]
