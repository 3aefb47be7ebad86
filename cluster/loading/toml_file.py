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

from __future__ import annotations

import difflib
import functools
import tomllib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, cast

from capsize.cluster.loading.builtin_client import PORTS, WithKnownClients, facts_of, has_program
from capsize.cluster.loading.check import validate
from capsize.cluster.loading.declarations import ATTRIBUTES, CONSTANTS, REQUESTS
from capsize.cluster.loading.declarative import LEFT_OUT, PLACEHOLDER, DescribedSystem, WithOwnClients, options_of
from capsize.cluster.loading.requested_hooks import requested
from capsize.cluster.loading.typed_values import WrongValueError, convert
from capsize.cluster.system import System
from capsize.errors import AdapterError
from capsize.history.store import read_given

TOP_KEYS: Mapping[str, Any] = {
    **ATTRIBUTES,
    **{name: hook.result for name, hook in CONSTANTS.items()},
    "build": str,
    "setup": list[Any],
    "files": list[Any],
    "ports": list[Any],
    "direct": list[Any],
    "containers": list[Any],
    "node": dict[str, Any],
    "client": dict[str, Any],
    "options": dict[str, Any],
}
NODE_KEYS: Mapping[str, Any] = {
    "command": list[Any],
    "each_peer": list[Any],
    "separator": str,
    "configs": dict[str, str],
    "founding": list[Any],
    "joining": list[Any],
    "alone": list[Any],
    "env": dict[str, Any],
    "cwd": str,
    "log": str,
    "service": bool,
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
    problems = _key_problems(table) or _reference_problems(table)
    if not problems:
        hooks = _hooks(table)
        body = {**_attributes(table), **hooks, "own_hooks": frozenset(hooks), "description": table}
        body |= {"folder": path.resolve().parent, "__doc__": f"Described in {path}."}
        cls = cast("type[System]", type("Described", _bases(table), body))
        problems = validate(cls)
        if not problems:
            return cls
    raise AdapterError(f"{path}: {'; '.join(problems)} (see docs/reference/toml.md)")


def _bases(table: Mapping[str, Any]) -> tuple[type[DescribedSystem], ...]:
    bases: list[type[DescribedSystem]] = []
    if table.get("containers"):
        from capsize.cluster.loading.containers import ContainedSystem  # here: it imports docker

        bases.append(ContainedSystem)
    if table["client"].get("workloads"):
        bases.append(WithOwnClients)
    if table["client"].get("system"):
        bases.append(WithKnownClients)
    return (*bases, DescribedSystem)


def _attributes(table: Mapping[str, Any]) -> dict[str, Any]:
    """Return the attributes that the file states, and those that follow from its other keys."""
    stated = {
        key: convert(table[key], kind, key) for key, kind in ATTRIBUTES.items() if key in table.keys() - {"options"}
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
        "same_ports": "{host.reach}" in str(table.get("node")),
    }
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
    if "add_member" in hooks and table.get("node", {}).keys() & {"founding", "joining"}:
        hooks["add_member"] = DescribedSystem.add_joining_member
    if "restore" in hooks:
        hooks["restore"] = DescribedSystem.restore_as_founder
    if table.get("node", {}).get("alone"):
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
    if not node.get("command") and ("node" in table or not table.get("containers")):
        problems.append("node.command is missing")
    if not (client.get("command") or client.get("port") or client.get("system")):
        problems.append("client.command is missing, or client.port")
    return problems + _table_problems(node, "node.") + _table_problems(client, "client.")


def _table_problems(table: Mapping[str, Any], prefix: str) -> list[str]:
    problems: list[str] = []
    for key, value in table.items():
        if key not in TABLES[prefix]:
            problems.append(f"unknown key {prefix}{key}{_hint(key, prefix)}")
            continue
        try:
            convert(value, TABLES[prefix][key], f"{prefix}{key}")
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
    near = difflib.get_close_matches(key, TABLES[prefix], n=1) or [name for name in TABLES[prefix] if key in name]
    return f" (did you mean {near[0]}?)" if near else ""


def _reference_problems(table: Mapping[str, Any]) -> list[str]:
    """Return the systems, ports and placeholders that are named but do not exist."""
    client = table["client"]
    problems = [f"options.{name} has no default" for name, values in options_of(table).items() if not values]
    if client.get("system") and client["system"] not in PORTS:
        problems.append(f"client.system is {client['system']!r}; expected {', '.join(PORTS)}")
    if client.get("workloads") and not has_program(client):
        problems.append("client.workloads needs client.command or client.port")
    ports = [str(port) for port in table.get("ports", [])]
    named = {"client.port": [client["port"]] if client.get("port") else [], "direct": table.get("direct", [])}
    for where, names in named.items():
        for name in names:
            if name not in ports:
                problems.append(f"{where}: unknown port {name!r}; `ports` has {', '.join(ports) or 'none'}")
    anywhere = {"name", "python", *(f"option.{name}" for name in table.get("options", {}))}
    anywhere |= {f"reach.{port}" for port in ports}
    for where, texts in (("build", [table.get("build", "")]), ("files", table.get("files", []))):
        options = {name for text in texts for name in PLACEHOLDER.findall(str(text)) if name.startswith("option.")}
        problems += [f"{where}: {{{name}}} is not under [options]" for name in sorted(options - anywhere)]
    on_node = anywhere | {"install", "data", "logs", "number", "count"}
    on_node |= {word for port in ports for word in (f"listen.{port}", f"port.{port}", "host.listen", "host.reach")}
    node = table.get("node", {})
    in_command = on_node | {"peers", "members", *(f"founder.{port}" for port in ports)}
    problems += [
        f"node.configs: {name!r} is not a plain file name"
        for name in node.get("configs", {})
        if name != Path(name).name or name in ("", "..")
    ]
    on_controller = anywhere | ({"members"} if node else set())
    for where, words, known in (
        ("node.command", node.get("command", []), in_command),
        ("node.founding", node.get("founding", []), in_command),
        ("node.joining", node.get("joining", []), in_command),
        ("node.alone", node.get("alone", []), in_command),
        ("node.configs", node.get("configs", {}).values(), in_command),
        ("node.env", node.get("env", {}).values(), in_command),
        ("node.cwd", [node.get("cwd", "")], in_command),
        (
            "node.each_peer",
            node.get("each_peer", []),
            on_node | {f"peer.{word}" for word in ("name", "number", *ports)},
        ),
        ("client.command", client.get("command", []), on_controller),
        ("setup", table.get("setup", []), on_controller),
    ):
        for word in words:
            for unknown in sorted(set(PLACEHOLDER.findall(str(word))) - known):
                problems.append(f"{where}: unknown placeholder {{{unknown}}}; known: {', '.join(sorted(known))}")
    return problems
