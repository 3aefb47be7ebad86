"""The adapter as a scenario or a test gets it: the history records each call of a hook that changes the cluster."""

import contextlib
from collections.abc import Callable
from functools import partial
from typing import Any, cast

from capsize.cluster.node import Node
from capsize.cluster.system import System
from capsize.errors import in_words
from capsize.test.scenarios.control import ClusterControl
from capsize.test.scenarios.manual_nemesis import NotLanded
from capsize.test.scenarios.members import Members

STEPS = frozenset({"add_member", "remove_member", "snapshot", "transfer_leadership", "force_alone", "restore", "arm"})
"""The hooks that change the cluster. Each call is a step of the same name, on the last node among its arguments."""


def with_recorded_hooks(session: ClusterControl, members: Members) -> System:
    """Return what behaves like the session's adapter."""
    system = session.test.cluster.system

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
    is_removal, removal = name == "remove_member", members.removal_of(node)
    opened = members.open_removal(node) if is_removal and removal is None else None
    failure: Exception | None = None
    result = None
    answers, via = session.test.active.admin.member_answers, keywords.get("through", nodes[0])
    is_change = is_removal or name == "add_member"
    with contextlib.suppress(NotLanded), session.step(name, node):
        try:
            with (
                answers.request(node.name, votes=not is_removal, via=via.name)
                if is_change
                else contextlib.nullcontext()
            ):
                result = call()
        except Exception as error:  # the caller gets it, once the step has ended
            failure = error
            raise NotLanded(in_words(error)) from None
    if failure is not None:
        if opened is not None:
            with contextlib.suppress(NotLanded):
                session.nemesis.heal(opened)
        raise failure
    if is_removal:
        members.note_removed(node)
    if name == "add_member" and removal is not None and node.name in (session.test.active.admin.voters() or ()):
        with contextlib.suppress(NotLanded):
            session.nemesis.heal(removal)
    return result
