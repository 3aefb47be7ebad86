"""The attributes and optional hooks of `System` as data. They are read from the class and from the hook table.

An annotated attribute is a key of TOML files, and is stored in run.json. An optional hook is a request of the
JSON-lines protocol; one whose result cannot change during a run is also a key of TOML files.
"""

import inspect
import logging
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, get_type_hints

from capsize.cluster.hook_table import HOOK_TABLE
from capsize.cluster.loading.check import HOOKS
from capsize.cluster.loading.typed_values import WrongValueError, convert, plain
from capsize.cluster.node import Node
from capsize.cluster.system import System

log = logging.getLogger(__name__)

ATTRIBUTES: Mapping[str, Any] = {name: kind for name, kind in get_type_hints(System).items() if name != "nodes"}
"""Attribute -> its type."""
NOT_STORED = frozenset({"options", "drawn", "states", "left_out", "container", "default_faults"})
"""Attributes that only serve to plan a run."""


@dataclass(frozen=True, slots=True)
class Hook:
    """An optional hook of `System`."""

    name: str
    signature: inspect.Signature
    types: Mapping[str, Any]
    """Parameter -> its type; "return" -> the type of the result."""

    @property
    def request(self) -> str:
        """The `f` of its request."""
        return HOOK_TABLE[self.name].request_name or self.name

    @property
    def result(self) -> Any:
        """The type of its result."""
        return self.types["return"]

    def address(self, system: System, arguments: tuple[Any, ...]) -> tuple[Node, Any]:
        """Return the node that gets the request of a call, and the request's `value`.

        The first argument is the receiver if it is a node; otherwise the first node of the cluster is. One further
        argument is the value itself, and several are an object. Nodes are sent by name.
        """
        bound = self.signature.bind(system, *arguments)
        bound.apply_defaults()
        _, *names = bound.arguments
        receiver = bound.arguments[names.pop(0)] if names and self.types[names[0]] is Node else system.nodes[0]
        values = {
            name: bound.arguments[name].name if self.types[name] is Node else plain(bound.arguments[name])
            for name in names
        }
        return receiver, values if len(values) > 1 else next(iter(values.values()), None)


OPTIONAL_HOOKS: Mapping[str, Hook] = {
    name: Hook(name, signature, get_type_hints(getattr(System, name)))
    for name, signature in HOOKS.items()
    if HOOK_TABLE[name].request or HOOK_TABLE[name].constant
}
REQUESTS: Mapping[str, Hook] = {name: hook for name, hook in OPTIONAL_HOOKS.items() if HOOK_TABLE[name].request}
CONSTANTS: Mapping[str, Hook] = {name: hook for name, hook in OPTIONAL_HOOKS.items() if HOOK_TABLE[name].constant}


def stored_attributes(system: System) -> dict[str, Any]:
    """Return the attributes of `system` that differ from their defaults, for run.json."""
    stored: dict[str, Any] = {}
    for name, kind in ATTRIBUTES.items():
        value = plain(getattr(system, name))
        if name in NOT_STORED or value == plain(getattr(System, name)):
            continue
        try:
            convert(value, kind, name)
        except WrongValueError as error:
            log.warning("%s: %s; the checkers ignore it", system.name, error)
        else:
            stored[name] = value
    return stored


def stored_system(attributes: object) -> type[System]:
    """Return a class with the attributes of a stored run. It has no hooks, so checking runs no code of the adapter.

    Raises WrongValueError. Attributes of later releases are ignored.
    """
    known = {
        name: convert(value, ATTRIBUTES[name], f"attributes.{name}")
        for name, value in convert(attributes, dict[str, Any], "attributes").items()
        if name in ATTRIBUTES
    }
    return type("Stored", (System,), known)
