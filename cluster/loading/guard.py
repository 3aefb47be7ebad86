"""Wraps an adapter's hooks, so that an error, a wrong result or a hang gives one line with the hook and the node.

The wrappers replace the methods of the adapter itself. An object around it would not do: capsize asks adapters for
their class and their attributes, and an adapter's own calls of its hooks are guarded, too.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from capsize.cluster.client import Client, in_background
from capsize.cluster.loading.check import HOOKS, brief
from capsize.cluster.node import Command, Node
from capsize.cluster.system import Library, NodeStatus, System, is_hook
from capsize.errors import AdapterError, CapsizeError, DefiniteError, in_words, line_of

S = TypeVar("S", bound=System)

WITHIN_S: Mapping[str, float] = {
    "prepare": 1500.0, "install": 600.0, "command": 10.0, "client": 10.0, "own_client": 10.0, "refuses": 10.0,
    "traces": 10.0, "failpoints": 10.0, "members": 10.0, "replica": 20.0, "arm": 10.0, "transfer_leadership": 30.0,
    "add_member": 30.0, "remove_member": 30.0, "snapshot": 30.0, "shape_messages": 10.0, "dump_log": 60.0,
    "forgets": 10.0, "library": 1500.0, "release": 10.0, "unchecked": 10.0, "set_up_cluster": 30.0,
    "learners": 10.0, "force_alone": 60.0, "backup": 60.0, "restore": 120.0, "group_of": 10.0,
}  # fmt: skip
"""How long a hook may take before it counts as hanging; callers of `status` have their own limit."""
LENGTHENED_BY: Mapping[str, str] = {
    **dict.fromkeys(("transfer_leadership", "add_member", "remove_member", "snapshot"), "rejoin_s"),
    **dict.fromkeys(
        ("prepare", "library", "install", "restore", "dump_log", "force_alone", "backup"), "start_timeout_s"
    ),
}
"""The settings that give slow work more time. Other hooks are asked again and again, also of nodes that are cut off."""


def _is(kind: type) -> Callable[[object], bool]:
    return lambda result: isinstance(result, kind)


def _texts(result: object) -> bool:
    return isinstance(result, tuple | list) and all(isinstance(argument, str) for argument in result)


def _lines(result: object) -> bool:
    return isinstance(result, Mapping) and all(isinstance(k, str) and isinstance(v, str) for k, v in result.items())


def _replica(result: object) -> bool:
    return isinstance(result, tuple) and len(result) == 2 and isinstance(result[0], int) and isinstance(result[1], str)


def _entries(result: object) -> bool:
    return isinstance(result, tuple | list) and all(
        isinstance(entry, Mapping) and isinstance(entry.get("index"), int) and isinstance(entry.get("term"), int)
        for entry in result
    )


RETURNS: Mapping[str, tuple[str, Callable[[object], bool]]] = {
    "command": ("a Command", _is(Command)),
    "client": ("a Client", _is(Client)),
    "own_client": ("a Client or None", lambda result: result is None or isinstance(result, Client)),
    "status": ("a NodeStatus", _is(NodeStatus)),
    "group_of": ("the name of a group, or None", lambda result: result is None or isinstance(result, str)),
    "traces": ("a tuple of file names", _texts),
    "refuses": ("a dict: capability -> why", _lines),
    "forgets": ("a reason, or an empty string", _is(str)),
    "members": ("a tuple of node names", _texts),
    "learners": ("a tuple of node names", _texts),
    "backup": ("bytes", _is(bytes)),
    "shape_messages": ("a dict: type -> how many messages were sent, and hurt", _is(Mapping)),
    "failpoints": ("a dict: name -> one line of description", _lines),
    "replica": ("(how far it has applied, a digest)", _replica),
    "dump_log": ("entries, each with a whole index and term", _entries),
    "library": ("a Library", _is(Library)),
    "release": ('a release, such as "3.6.17"', _is(str)),
    "unchecked": ("a dict: check -> why it did not run", _lines),
}
"""What a hook must return, as text and as a test."""


def guard(system: S) -> S:
    """Wrap every hook of `system`: a hook that fails, hangs or returns a wrong type then raises AdapterError."""
    for name in HOOKS:
        if is_hook(system, name) and not _guarded(getattr(system, name)):
            setattr(system, name, _guard_hook(system, name, getattr(system, name)))
    return system


def _guard_hook(system: System, name: str, hook: Callable[..., Any]) -> Callable[..., Any]:
    adapter = type(system).__name__

    @functools.wraps(hook)
    def guarded(*args: Any) -> Any:
        arguments = ", ".join(map(_shown, args))
        where = f"{adapter}.{name}({arguments})"
        result = _bounded(where, system, name, hook, args) if name in WITHIN_S else hook(*args)
        expected = RETURNS.get(name)
        if expected is not None and not expected[1](result):
            raise AdapterError(f"{where} returned {brief(result)}; expected {expected[0]}")
        return result

    guarded.__dict__["capsize_guarded"] = True
    return guarded


def _shown(argument: object) -> str:
    if isinstance(argument, bytes):
        return f"{len(argument):,} bytes"
    return argument.name if isinstance(argument, Node) else repr(argument)


def limit_s(system: System, name: str) -> float:
    """Return how long a hook of `WITHIN_S` may take."""
    return max(WITHIN_S[name], getattr(system, LENGTHENED_BY[name]) if name in LENGTHENED_BY else 0.0)


def _bounded(where: str, system: System, name: str, hook: Callable[..., Any], args: tuple[Any, ...]) -> Any:
    """Call the hook in a separate thread; a hook that hangs keeps that thread."""
    within_s = limit_s(system, name)
    answer = in_background(where, lambda: hook(*args))
    try:
        return answer.result(within_s)
    except (CapsizeError, DefiniteError):
        raise
    except Exception as error:  # an adapter's own code
        if not answer.done():
            remedy = f"{LENGTHENED_BY[name]} gives it longer" if name in LENGTHENED_BY else "this limit is fixed"
            raise AdapterError(f"{where} did not return within {within_s:g} s; {remedy}") from None
        raise AdapterError(f"{where} raised {in_words(error)}{line_of(error)}") from error


def _guarded(hook: Any) -> bool:
    return getattr(hook, "capsize_guarded", False) is True
