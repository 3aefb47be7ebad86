"""What a TOML file says about the nodes of each role: `[roles.NAME]` on top of `[node]`, and their ports."""

from collections.abc import Mapping
from typing import Any

MERGED = ("env", "configs", "lists")
"""The tables to which a role adds entries. Its other keys replace those of `[node]`."""
IMAGE_KEYS = ("image", "dockerfile")
START_KEYS = ("founding", "joining", "founding_once", "joining_once")
"""The arguments that depend on how a node enters the cluster."""
ARGUMENT_KEYS = ("command", "init", *START_KEYS, "alone")


def node_table(description: Mapping[str, Any], role: str | None) -> dict[str, Any]:
    """Return the keys of `[node]` as they hold for one role; None is the role of a system without roles."""
    shared, own = description.get("node", {}), description.get("roles", {}).get(role, {})
    table = {key: value for key, value in {**shared, **own}.items() if key not in IMAGE_KEYS}
    image = next(filter(has_image, (own, shared)), description)
    table |= {key: image[key] for key in IMAGE_KEYS if image.get(key)}
    return table | {key: {**shared.get(key, {}), **own.get(key, {})} for key in MERGED}


def has_image(table: Mapping[str, Any]) -> bool:
    """Return whether a table names an image or a Dockerfile."""
    return any(table.get(key) for key in IMAGE_KEYS)


def node_tables(description: Mapping[str, Any]) -> dict[str | None, dict[str, Any]]:
    """Return the `node_table` of every role."""
    return {role: node_table(description, role) for role in description.get("roles") or [None]}


def arguments_of(table: Mapping[str, Any]) -> list[str]:
    """Return the arguments of every form of a node's command, and the texts of its configuration files."""
    return [*(str(argument) for key in ARGUMENT_KEYS for argument in table.get(key, [])), *table["configs"].values()]


def peer_formats(table: Mapping[str, Any]) -> dict[str | None, list[Any]]:
    """Return the `each_peer` of every list that a `node_table` has; None is the list without a name."""
    return {None: table.get("each_peer", [])} | {name: each["each_peer"] for name, each in table["lists"].items()}


def peer_lists(description: Mapping[str, Any]) -> dict[str, tuple[str | None, str | None]]:
    """Return what may follow {peers and {members in a placeholder, each with the role and the list that it means.

    >>> peer_lists({"node": {"lists": {"http": {"each_peer": ["{peer.http}"]}}}})
    {'': (None, None), '.http': (None, 'http')}
    """
    lists: dict[str, tuple[str | None, str | None]] = {"": (None, None)}
    for role, table in node_tables(description).items():
        for name in (name for name, words in peer_formats(table).items() if words):
            for owner in (role, None):
                lists["".join(f".{part}" for part in (owner, name) if part is not None)] = owner, name
    return lists


def container_names(description: Mapping[str, Any]) -> list[str]:
    """Return the containers that are copied, in the order of the nodes."""
    tables = description.get("roles", {}).values() or [description]
    return [str(name) for table in tables for name in table.get("containers", ())]


def port_names(description: Mapping[str, Any], role: str | None = None) -> list[str]:
    """Return the ports of one role, or of all."""
    roles = [table for name, table in description.get("roles", {}).items() if role in (None, name)]
    return list(dict.fromkeys(str(port) for table in (description, *roles) for port in table.get("ports", ())))


def own_port(description: Mapping[str, Any], container: str, port: str) -> str:
    """Return the number that the file gives `port` in this container; else `port` itself.

    >>> own_port({"containers": ["a", "b"], "ports": {"client": [2181, 2182]}}, "b", "client")
    '2182'
    """
    for table in (*description.get("roles", {}).values(), description):
        ports, containers = table.get("ports"), container_names(table)
        if isinstance(ports, dict) and port in ports and container in containers:
            numbers = ports[port]
            return str(numbers[containers.index(container)] if isinstance(numbers, list) else numbers)
    return port
