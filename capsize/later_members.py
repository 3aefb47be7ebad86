"""Keeps the members that a release adds to a public base class apart from equally named ones of users' subclasses.

A subclass that is older than a member may use its name for something else. It overrides the member only if its own
fits: a method must take the same arguments, and a value must be of the right kind.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection, Mapping
from types import MethodType
from typing import Any, TypeVar, cast

T = TypeVar("T")
LaterMembers = Mapping[str, Callable[[Any], bool] | None]
"""By name, whether a user's value fits; None for a method."""


def colliding(instance: object, base: type, members: LaterMembers) -> list[str]:
    """Return the names of `members` that mean something else to `instance` than to its base class."""
    names: list[str] = []
    for name, fits in members.items():
        own, usual = inspect.getattr_static(instance, name), getattr(base, name)
        if own is usual:
            continue
        try:
            value = getattr(instance, name)
        except Exception:  # a property of the user's
            names.append(name)
            continue
        if not (_takes_arguments(value, usual) if fits is None else fits(value)):
            names.append(name)
    return names


def _takes_arguments(method: Any, usual: Callable[..., Any]) -> bool:
    try:
        inspect.signature(method).bind(*list(inspect.signature(usual).parameters)[1:])
    except (TypeError, ValueError):
        return False
    return True


def without_collisions(instance: T, base: type, names: Collection[str]) -> T:
    """Return `instance` as capsize must see it: with the base class's members of these names.

    The user's own methods still run on `instance`, and so see the user's members.
    """
    if not names:
        return instance
    assigned: dict[str, Any] = {}

    def get(view: object, name: str) -> Any:
        if name in names:
            usual = getattr(base, name)
            return assigned.get(name, MethodType(usual, view) if inspect.isfunction(usual) else usual)
        value = getattr(instance, name)
        is_inherited = inspect.ismethod(value) and value.__func__ is getattr(base, name, None)
        return MethodType(value.__func__, view) if is_inherited else value

    def set_(view: object, name: str, value: Any) -> None:
        if name in names:
            assigned[name] = value
        else:
            setattr(instance, name, value)

    cls: type = type(instance)
    view_class = type(cls)(cls.__name__, (cls,), {"__getattribute__": get, "__setattr__": set_, "__module__": __name__})
    return cast("T", object.__new__(view_class))
