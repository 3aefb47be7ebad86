"""Wraps an adapter's hooks, so that an error, a wrong result or a hang gives one line with the hook and the node.

The wrappers replace the methods of the adapter itself. An object around it would not do: capsize asks adapters for
their class and their attributes, and an adapter's own calls of its hooks are guarded, too.
"""

import functools
from collections.abc import Callable
from typing import Any, get_type_hints

from capsize.cluster.client import in_background
from capsize.cluster.hook_table import HOOK_TABLE
from capsize.cluster.loading.check import HOOKS, brief
from capsize.cluster.node import Node
from capsize.cluster.system import System
from capsize.errors import AdapterError, CapsizeError, DefiniteError, in_words, line_of


def guard[S: System](system: S) -> S:
    """Wrap every hook of `system`: a hook that fails, hangs or returns a wrong type then raises AdapterError."""
    for name in HOOKS:
        if getattr(getattr(system, name), "capsize_guarded", False) is not True:
            setattr(system, name, _guard_hook(system, name, getattr(system, name)))
    return system


def _guard_hook(system: System, name: str, hook: Callable[..., Any]) -> Callable[..., Any]:
    adapter = type(system).__name__
    row = HOOK_TABLE[name]

    @functools.wraps(hook)
    def guarded(*args: Any) -> Any:
        arguments = ", ".join(map(_shown, args))
        where = f"{adapter}.{name}({arguments})"
        result = hook(*args) if row.timeout_s is None else _bounded(where, system, name, hook, args)
        if row.returns is not None and not _result_test(name)(result):
            raise AdapterError(f"{where} returned {brief(result)}; expected {row.returns}")
        return result

    guarded.__dict__["capsize_guarded"] = True
    return guarded


@functools.cache
def _result_test(name: str) -> Callable[[object], bool]:
    kind = get_type_hints(getattr(System, name))["return"]
    return HOOK_TABLE[name].accepts or (lambda result: isinstance(result, kind))


def _shown(argument: object) -> str:
    if isinstance(argument, bytes):
        return f"{len(argument):,} bytes"
    return argument.name if isinstance(argument, Node) else repr(argument)


def limit_s(system: System, name: str) -> float:
    """Return how long a hook may take; it must have a timeout in its row."""
    row = HOOK_TABLE[name]
    assert row.timeout_s is not None
    return max(row.timeout_s, getattr(system, row.extended_by) if row.extended_by else 0.0)


def _bounded(where: str, system: System, name: str, hook: Callable[..., Any], args: tuple[Any, ...]) -> Any:
    """Call the hook in a separate thread; a hook that hangs keeps that thread."""
    within_s = limit_s(system, name)
    answer = in_background(where, lambda: hook(*args))
    try:
        return answer.result(within_s)
    except CapsizeError, DefiniteError:
        raise
    except Exception as error:  # an adapter's own code
        if not answer.done():
            attribute = HOOK_TABLE[name].extended_by
            remedy = f"{attribute} gives it longer" if attribute else "this limit is fixed"
            raise AdapterError(f"{where} did not return within {within_s:g} s; {remedy}") from None
        raise AdapterError(f"{where} raised {in_words(error)}{line_of(error)}") from error
