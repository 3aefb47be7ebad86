"""Checks an adapter's class when it is loaded, and lists all its problems at once."""

import difflib
import inspect
import re
from collections.abc import Callable, Mapping
from typing import Any

from capsize.class_loader.signature import signature_of
from capsize.cluster.hook_table import HOOK_TABLE, are_texts_by_name
from capsize.cluster.roles import are_roles
from capsize.cluster.system import OPTIONAL, RareState, System

HOOKS: Mapping[str, inspect.Signature] = {
    name: signature_of(member)
    for name, member in vars(System).items()
    if inspect.isfunction(member) and not name.startswith("_") and name not in ("capabilities", "has_own_client")
}
"""Every hook that an adapter can have, with its arguments."""


def validate(cls: object) -> list[str]:
    """Return one sentence for each problem of an adapter's class.

    >>> class Forgetful(System):
    ...     name = "forgetful"
    ...     def install(self, node): ...
    ...     def comand(self, node): ...
    ...     def client(self, node): ...
    >>> for problem in validate(Forgetful):
    ...     print(problem)
    command(self, node: Node) -> Command is missing
    client must accept (node, process), but takes (node)
    comand is not a hook; did you mean command?
    """
    if not isinstance(cls, type):
        return [f"expected a class, not {brief(cls)}"]
    if not issubclass(cls, System):
        return ["it is not a subclass of capsize.adapter.System"]
    problems: list[str] = []
    for name, signature in HOOKS.items():
        if name in cls.__abstractmethods__:
            problems.append(f"{name}{signature} is missing".replace("'", ""))
        elif getattr(cls, name) is not getattr(System, name):
            problems += _hook_problems(cls, name, signature)
    for name, member in vars(cls).items():
        if name in HOOKS or name.startswith("_") or not inspect.isfunction(member):
            continue
        near = difflib.get_close_matches(name, HOOK_TABLE, n=1, cutoff=0.8)
        if near and near[0] not in vars(cls):
            problems.append(f"{name} is not a hook; did you mean {near[0]}?")
    return problems + _attribute_problems(cls)


def _hook_problems(cls: type, name: str, expected: inspect.Signature) -> list[str]:
    """Return the problem of a hook that capsize could not call."""
    member = inspect.getattr_static(cls, name)
    if isinstance(member, staticmethod | classmethod) or not inspect.isfunction(member):
        return [f"{name} is {type(member).__name__}; expected a plain method"]
    if inspect.iscoroutinefunction(member):
        return [f"{name} is async; expected a plain method"]
    given = signature_of(member)
    names = list(expected.parameters)[1:]
    try:
        given.bind(None, *names)
    except TypeError:
        taken = ", ".join(str(given.parameters[item].name) for item in list(given.parameters)[1:])
        return [f"{name} must accept ({', '.join(names)}), but takes ({taken})"]
    return []


def _attribute_problems(cls: type[System]) -> list[str]:
    """Return the problems of the class's attributes, and why it cannot be made from its options."""
    problems = [
        f"{attribute} is {brief(getattr(cls, attribute))}; expected {expected}"
        for attribute, (expected, fits) in ATTRIBUTES.items()
        if not fits(getattr(cls, attribute))
    ]
    if are_texts_by_name(cls.left_out):
        known = ", ".join(OPTIONAL)
        problems += [
            f"left_out names {hook!r}; expected one of {known}" for hook in cls.left_out if hook not in OPTIONAL
        ]
    problems += _pattern_problems(cls)
    roles = cls.roles if are_roles(cls.roles) else {}
    if roles and not any(role.clients for role in roles.values()):
        problems.append("roles: clients must talk to at least one role")
    for name in roles:
        if not re.fullmatch(r"[A-Za-z0-9_-]+", name):
            problems.append(f"roles: {name!r} is not a name; use letters, digits, '-' and '_'")
    options: Any = cls.options
    if not are_texts_by_name(options):
        return problems
    drawn: Any = cls.drawn
    if not isinstance(drawn, Mapping) or not all(name in options and values for name, values in drawn.items()):
        problems.append(f"drawn is {brief(drawn)}; expected a dict: one of its options -> the values that hunts choose")
    try:
        signature_of(cls).bind(**dict.fromkeys(options, ""))
    except TypeError as error:
        problems.append(f"its constructor does not accept its options ({', '.join(options) or 'none'}): {error}")
    return problems


def _pattern_problems(cls: type[System]) -> list[str]:
    """Return the attributes' regular expressions that do not compile."""
    patterns = {
        "moments": cls.moments if _are_names(cls.moments, tuple, list) else (),
        "alarms": cls.alarms if are_texts_by_name(cls.alarms) else (),
        "states": [state.seen for state in cls.states.values()] if _are_states(cls.states) else (),
    }
    problems: list[str] = []
    for attribute, texts in patterns.items():
        for text in texts:
            try:
                re.compile(text)
            except re.error as error:
                problems.append(f"{attribute}: {text!r} is not a regular expression: {error}")
    return problems


def _are_states(value: object) -> bool:
    return isinstance(value, Mapping) and all(isinstance(state, RareState) for state in value.values())


def _are_names(value: Any, *kinds: type) -> bool:
    if not isinstance(value, kinds):
        return False
    words: Any = value
    return all(isinstance(name, str) and name for name in words)


ATTRIBUTES: Mapping[str, tuple[str, Callable[[Any], bool]]] = {
    "name": ("a word, e.g. name = 'etcd'", lambda value: isinstance(value, str) and bool(value)),
    "lacks": ("a set of operations, e.g. {'cas'}", lambda value: _are_names(value, set, frozenset)),
    "node_count": ("a number of nodes, or 0 for any number", lambda value: type(value) is int and value >= 0),
    "roles": ("a dict: name -> Role", are_roles),
    "deduplicates_requests": ("True or False", lambda value: isinstance(value, bool)),
    "downgrades": ('"always", "series", "settings" or ""', lambda value: value in ("always", "series", "settings", "")),
    "workloads": ("a tuple of workloads, e.g. ('register',)", lambda value: _are_names(value, tuple, list)),
    "unfair": ("a dict: what a fault does or needs -> why it is unfair", are_texts_by_name),
    "left_out": ("a dict: optional hook -> why the adapter does not have it", are_texts_by_name),
    "options": ("a dict: option name -> one line of description", are_texts_by_name),
}
"""Attribute -> what it must be, as text and as a test."""


def brief(value: object) -> str:
    """Return the `repr` of a value, with at most 80 characters."""
    try:
        text = repr(value)
    except Exception:  # the code of another project
        text = f"a {type(value).__name__}"
    return text if len(text) <= 80 else text[:77] + "…"
