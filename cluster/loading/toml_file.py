"""A system without Python: a TOML file names the files to upload, the server's command, and the client program.

    name = "pebble"
    build = "make pebble"                       # run first, on the controller, in the TOML file's folder
    files = ["pebble.py"]                       # beside the TOML file; uploaded to {install}
    ports = ["raft"]
    election_s = 5                              # and every other attribute of `System`

    [node]
    command = ["{python}", "{install}/pebble.py", "{name}", "--listen", "{listen.raft}", "--data", "{data}"]
    each_peer = ["--peer", "{peer.name}={peer.raft}"]     # added once for every other node

    [client]
    command = ["python3", "pebble_client.py", "{reach.raft}"]    # runs on the controller, in the same folder
    status = true                               # and every other optional hook that the client answers

    [options]
    snapshots = ["1000", "20"]                  # the first value is the default; hunts choose one

`declarations` derives the keys for attributes and hooks from `System`. docs/reference/toml.md has the full reference.
"""

import difflib
import functools
import re
import tomllib
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal, cast

from capsize.class_loader import relocate
from capsize.cluster.loading.builtin_client import PORTS, WithKnownClients, facts_of, has_program
from capsize.cluster.loading.check import validate
from capsize.cluster.loading.declarations import ATTRIBUTES, CONSTANTS, REQUESTS
from capsize.cluster.loading.declarative import LEFT_OUT, DescribedSystem, WithOwnClients, options_of
from capsize.cluster.loading.image_keys import Dockerfile, default_containers, image_problems, needs_docker
from capsize.cluster.loading.node_tables import (
    ARGUMENT_KEYS,
    START_KEYS,
    container_names,
    has_image,
    node_tables,
    peer_formats,
    peer_lists,
    port_names,
)
from capsize.cluster.loading.placeholders import PLACEHOLDER, address_names, placeholder_problems
from capsize.cluster.loading.requested_hooks import requested
from capsize.cluster.loading.typed_values import WrongValueError, convert
from capsize.cluster.roles import Role
from capsize.cluster.system import LIBFAKETIME, System
from capsize.errors import AdapterError
from capsize.history.store import read_given


@dataclass(frozen=True, slots=True)
class PeerList:
    """A table under [node.lists]: a further list of nodes, for {peers.NAME} and {members.NAME}."""

    each_peer: list[Any]
    separator: str = ","


TOP_KEYS: Mapping[str, Any] = {
    **ATTRIBUTES,
    **{name: hook.result for name, hook in CONSTANTS.items()},
    "build": str,
    "setup": list[Any],
    "files": list[Any],
    "ports": list[Any] | dict[str, int | list[int]],
    "roles": dict[str, dict[str, Any]],
    "direct": list[Any],
    "containers": list[Any],
    "dockerfile": str | Dockerfile,
    "compose": str | list[str],
    "jobs": list[str],
    "node": dict[str, Any],
    "client": dict[str, Any],
    "options": dict[str, Any],
}
NODE_KEYS: Mapping[str, Any] = {
    "command": list[Any],
    "init": list[Any],
    "each_peer": list[Any],
    "separator": str,
    "own_address": Literal["listen", "reach"],
    "lists": dict[str, PeerList],
    "configs": dict[str, str],
    "founding": list[Any],
    "joining": list[Any],
    "founding_once": list[Any],
    "joining_once": list[Any],
    "alone": list[Any],
    "env": dict[str, Any],
    "cwd": str,
    "log": str,
    "service": bool,
    "image": str,
    "dockerfile": str | Dockerfile,
    "stacks": list[Any],
}
ROLE_KEYS: Mapping[str, Any] = {
    **NODE_KEYS,
    "count": int,
    "clients": bool,
    "ports": TOP_KEYS["ports"],
    "containers": list[Any],
}
HOOK_KEYS: Mapping[str, str] = {**{name: name for name in REQUESTS}, "transfers": "transfer_leadership"}
"""Key under [client] -> the hook that the client then answers."""
CLIENT_KEYS: Mapping[str, Any] = {
    "command": list[Any],
    "port": str,
    "system": str,
    "workloads": list[str],
    "reconnects": bool,
    **dict.fromkeys(HOOK_KEYS, bool),
}
TABLES: Mapping[str, Mapping[str, Any]] = {"": TOP_KEYS, "node.": NODE_KEYS, "client.": CLIENT_KEYS}


def load(path: Path | str) -> type[System]:
    """Return the adapter class that a TOML file describes. A class in Python can extend it.

    Raises AdapterError with a list of all problems, or UsageError if there is no such file.
    """
    path = Path(path)
    try:
        table = tomllib.loads(read_given(path, "--system"))
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        raise AdapterError(f"{path} is not valid TOML: {error}") from None
    problems = _key_problems(table) or _role_problems(table) or image_problems(table) or _reference_problems(table)
    if not problems:
        if containers := container_names(table):
            table["containers"] = containers
        elif "compose" in table:
            table["containers"] = default_containers(table, path.resolve().parent)
        hooks = _hooks(table)
        body: dict[str, Any] = {**_attributes(table), **hooks, "own_hooks": frozenset(hooks), "description": table}
        body |= {"folder": path.resolve().parent, "__doc__": f"Described in {path}."}
        if "workloads" in body:
            body["workloads"] = tuple(relocate(name, path.parent) for name in body["workloads"])
        cls = cast("type[System]", type("Described", _bases(table), body))
        problems = validate(cls)
        if not problems:
            return cls
    raise AdapterError(f"{path}: {'; '.join(problems)} (see docs/reference/toml.md)")


def _bases(table: Mapping[str, Any]) -> tuple[type[DescribedSystem], ...]:
    bases: list[type[DescribedSystem]] = []
    if table.get("containers"):
        from capsize.cluster.loading.containers import CopiedSystem  # here: it imports docker

        bases.append(CopiedSystem)
    elif any(map(has_image, node_tables(table).values())):
        from capsize.cluster.loading.image_system import ImageSystem

        bases.append(ImageSystem)
    if table["client"].get("workloads"):
        bases.append(WithOwnClients)
    if table["client"].get("system"):
        bases.append(WithKnownClients)
    return (*bases, DescribedSystem)


def _attributes(table: Mapping[str, Any]) -> dict[str, Any]:
    """Return the attributes that the file states, and those that follow from its other keys."""
    stated = {
        key: convert(table[key], kind, key)
        for key, kind in ATTRIBUTES.items()
        if key in table.keys() - {"options", "roles"}
    }
    options, containers = options_of(table), tuple(map(str, table.get("containers", ())))
    implied: dict[str, Any] = {
        "options": {name: f"default {values[0]}" for name, values in options.items()},
        "drawn": {name: values for name, values in options.items() if len(values) > 1},
        "lacks": stated.pop("lacks", frozenset[str]()),
        "left_out": LEFT_OUT,
        "node_count": len(containers),
        "node_names": containers,
        "direct_ports": tuple(map(str, table.get("direct", ()))),
        "same_ports": "{host.reach}" in str(node_tables(table)),
        "roles": {
            name: Role(role.get("count") or len(role["containers"]), role.get("clients", True))
            for name, role in table.get("roles", {}).items()
        },
    }
    if needs_docker(table):
        implied["only_on"] = "docker"
    if containers:
        why = "a start script may hide a server that ignores libfaketime"
        implied["unfair"] = {LIBFAKETIME: why, **stated.pop("unfair", {})}
    if table["client"].get("system"):
        implied |= facts_of(table["client"], implied)
        if not containers:  # another server that speaks the same protocol may have many Raft groups
            del implied["election_log"]
    return implied | stated | {"left_out": {**implied["left_out"], **stated.get("left_out", {})}}


def _hooks(table: Mapping[str, Any]) -> dict[str, Callable[..., Any]]:
    """Return the methods for the optional hooks that the file states, or that its client answers."""
    hooks = {name: _constant(name, table[name]) for name in CONSTANTS if name in table}
    hooks.pop("refuses", None)  # the base classes add it to what they find out themselves
    if has_program(table["client"]):
        hooks |= {name: requested(name) for key, name in HOOK_KEYS.items() if table["client"].get(key)}
    nodes = node_tables(table).values()
    if "add_member" in hooks and any(node.keys() & START_KEYS for node in nodes):
        hooks["add_member"] = DescribedSystem.add_joining_member
    if "restore" in hooks:
        hooks["restore"] = DescribedSystem.restore_as_founder
    if any(node.get("alone") for node in nodes):
        hooks["force_alone"] = DescribedSystem.force_alone_by_arguments
    if table.get("setup"):
        hooks["set_up_cluster"] = DescribedSystem.run_setup
    return hooks


def _constant(name: str, value: Any) -> Callable[..., Any]:
    result = convert(value, CONSTANTS[name].result, name)

    @functools.wraps(getattr(System, name))
    def method(system: System, *arguments: Any) -> Any:
        return result

    return method


def _key_problems(table: Mapping[str, Any]) -> list[str]:
    """Return the keys that are unknown, missing, or of the wrong type."""
    problems = _table_problems(table, "")
    if not table.get("name"):
        problems.append("name is missing")
    node, client = (part if isinstance(part := table.get(key), dict) else {} for key in ("node", "client"))
    is_copied = "compose" in table or (table.get("containers") and node.keys() <= {"stacks"})
    if not (node.get("command") or table.get("roles") or is_copied or has_image(table) or has_image(node)):
        problems.append("node.command is missing")
    if not (client.get("command") or client.get("port") or client.get("system")):
        problems.append("client.command is missing, or client.port")
    return problems + _table_problems(node, "node.") + _table_problems(client, "client.")


def _role_problems(table: Mapping[str, Any]) -> list[str]:
    """Return the roles that have wrong keys, or do not say which nodes they have and what those run."""
    roles = table.get("roles", {})
    problems = [problem for name, role in roles.items() for problem in _table_problems(role, f"roles.{name}.")]
    if problems:
        return problems
    if roles and "containers" in table:
        return ["containers: with roles, each role names its own"]
    containers = [str(name) for role in roles.values() for name in role.get("containers", ())]
    problems += [f"roles: {name} is named twice" for name in sorted(set(containers)) if containers.count(name) > 1]
    for name, role in roles.items():
        where = f"roles.{name}."
        if containers or "compose" in table:
            if not role.get("containers"):
                problems.append(f"{where}containers is missing; either all roles have containers, or none")
            unused = sorted(role.keys() & {"count", *NODE_KEYS} - {"stacks"})
            problems += [f"{where}{key} has no effect beside containers" for key in unused]
        else:
            if not role.get("count"):
                problems.append(f"{where}count is missing; expected 1 or more")
            node = node_tables(table)[name]
            if not node.get("command") and not has_image(node):
                problems.append(f"{where}command is missing")
        problems += _port_problems(role, where)
    return problems + _port_problems(table, "")


def _port_problems(table: Mapping[str, Any], prefix: str) -> list[str]:
    """Return what is wrong with the numbers of ports, at the top or in one role."""
    ports, containers = table.get("ports"), container_names(table)
    if not isinstance(ports, dict):
        return []
    if not containers:
        return [f"{prefix}ports: only containers have fixed numbers; expected a list of names"]
    return [
        f"{prefix}ports.{name} is {numbers}; expected one number, or one for each of the {len(containers)} containers"
        for name, numbers in ports.items()
        if isinstance(numbers, list) and len(numbers) != len(containers)
    ]


def _table_problems(table: Mapping[str, Any], prefix: str) -> list[str]:
    known = TABLES.get(prefix, ROLE_KEYS)
    problems: list[str] = []
    for key, value in table.items():
        if key not in known:
            problems.append(f"unknown key {prefix}{key}{_hint(key, prefix)}")
            continue
        try:
            convert(value, known[key], f"{prefix}{key}")
        except WrongValueError as error:
            problems.append(str(error))
            continue
        if type(value) in (int, float) and value < 0:
            problems.append(f"{prefix}{key} is {value}; expected 0 or more")
    return problems


def _hint(key: str, prefix: str) -> str:
    """Return where an unknown key belongs, or which one is similar."""
    for other, keys in TABLES.items():
        if key in keys:
            return f": it belongs under [{other[:-1]}]" if other else ": it belongs above the first [table]"
    known = TABLES.get(prefix, ROLE_KEYS)
    near = difflib.get_close_matches(key, known, n=1) or [name for name in known if key in name]
    return f" (did you mean {near[0]}?)" if near else ""


def _reference_problems(table: Mapping[str, Any]) -> list[str]:
    """Return the systems, ports and placeholders that are named but do not exist."""
    client = table["client"]
    problems = [f"options.{name} has no default" for name, values in options_of(table).items() if not values]
    if client.get("system") and client["system"] not in PORTS:
        problems.append(f"client.system is {client['system']!r}; expected {', '.join(PORTS)}")
    if client.get("workloads") and not has_program(client):
        problems.append("client.workloads needs client.command or client.port")
    ports = port_names(table)
    named = {"client.port": [client["port"]] if client.get("port") else [], "direct": table.get("direct", [])}
    for where, names in named.items():
        for name in names:
            if name not in ports:
                problems.append(f"{where}: unknown port {name!r}; `ports` has {', '.join(ports) or 'none'}")
    anywhere = {"name", "python", *(f"option.{name}" for name in table.get("options", {}))}
    for where, texts in (("build", [table.get("build", "")]), ("files", table.get("files", []))):
        options = {name for text in texts for name in PLACEHOLDER.findall(str(text)) if name.startswith("option.")}
        problems += [f"{where}: {{{name}}} is not under [options]" for name in sorted(options - anywhere)]
    nodes = node_tables(table)
    if table.get("roles"):
        anywhere.add("role")
    on_controller = anywhere | address_names("reach", ports)
    if any(node.get("command") or has_image(node) for node in nodes.values()):
        on_controller |= {f"members{suffix}" for suffix in peer_lists(table)}
    for role in nodes:
        problems += _node_problems(table, role, anywhere)
    problems += placeholder_problems("client.command", client.get("command", []), on_controller)
    problems += placeholder_problems("setup", table.get("setup", []), on_controller)
    return list(dict.fromkeys(problems))


def _node_problems(table: Mapping[str, Any], role: str | None, anywhere: set[str]) -> list[str]:
    """Return the unknown placeholders and wrong file names of one role, or of `[node]`."""
    node, ports = node_tables(table)[role], port_names(table, role)
    prefix = "node." if role is None else f"roles.{role}."
    on_node = anywhere | {"install", "data", "logs", "number", "index", "count"} | address_names("reach", ports)
    for port in ports:
        on_node |= {f"listen.{port}", f"port.{port}", "host.listen", "host.reach"}
    in_command = on_node | address_names("founder", port_names(table))
    in_command |= {f"{word}{suffix}" for suffix in peer_lists(table) for word in ("peers", "members")}
    in_command |= {f"count.{other}" for other in table.get("roles", {})}
    problems = [
        f"{prefix}configs: {name!r} is not a plain file name"
        for name in node["configs"]
        if (name != Path(name).name or name in ("", "..")) and not (has_image(node) and name.startswith("/"))
    ]
    texts = {key: node.get(key, []) for key in ARGUMENT_KEYS}
    texts |= {"configs": node["configs"].values(), "env": node["env"].values(), "cwd": [node.get("cwd", "")]}
    for key, words in texts.items():
        problems += placeholder_problems(f"{prefix}{key}", words, in_command)
    problems += placeholder_problems(f"{prefix}stacks", node.get("stacks", []), on_node | {"pid"})
    of_peer = on_node | {"peer.name", "peer.number", "peer.index"} | address_names("peer", ports)
    for name, words in peer_formats(node).items():
        where = prefix if name is None else f"{prefix}lists.{name}."
        problems += placeholder_problems(f"{where}each_peer", words, of_peer)
        if name is not None and (name in table.get("roles", {}) or not re.fullmatch(r"[A-Za-z0-9_-]+", name)):
            problems.append(f"{prefix}lists: {name!r} cannot name a list; expected one word that names no role")
    return problems
