"""The keys `image`, `dockerfile`, `compose` and `jobs` of a TOML file."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from typing import Any

from capsize.cluster.containers.compose import containers_of, read_project, with_profiles
from capsize.cluster.containers.facts import find_named, is_job, service_of, short_name
from capsize.cluster.loading.declarative import options_of
from capsize.cluster.loading.node_tables import container_names, has_image, node_tables
from capsize.cluster.loading.placeholders import PLACEHOLDER, fill
from capsize.errors import AdapterError


@dataclass(frozen=True, slots=True)
class Dockerfile:
    """The long form of `dockerfile`."""

    path: str
    context: str | None = None
    target: str | None = None
    args: Mapping[str, Any] = field(default_factory=dict[str, Any])


def image_problems(table: Mapping[str, Any]) -> list[str]:
    """Return the keys that contradict each other, and their unknown placeholders."""
    roles = {f"roles.{name}.": role for name, role in table.get("roles", {}).items()}
    options = {f"option.{name}" for name in table.get("options", {})}
    is_copied = "compose" in table or container_names(table)
    problems: list[str] = []
    for prefix, part in {"": table, "node.": table.get("node", {}), **roles}.items():
        keys = [key for key in ("image", "dockerfile", "compose") if part.get(key)]
        if len(keys) > 1:
            problems.append(f"{prefix}{keys[0]} and {prefix}{keys[1]} exclude each other")
        elif is_copied and "dockerfile" in keys:
            problems.append(f"{prefix}dockerfile has no effect beside containers")
        for key in keys:
            unknown = sorted(set(PLACEHOLDER.findall(str(part[key]))) - options)
            problems += [f"{prefix}{key}: {{{name}}} is not under [options]" for name in unknown]
    if "compose" in table:
        problems += [f"node.{key} has no effect beside compose" for key in table.get("node", {}) if key != "stacks"]
        if not table["compose"]:
            problems.append("compose names no file")
    if "jobs" in table and not is_copied:
        problems.append("jobs needs compose or containers; use `setup` or node.init instead")
    return problems + [
        f"jobs: {name} is a node, too" for name in table.get("jobs", ()) if name in container_names(table)
    ]


def needs_docker(table: Mapping[str, Any]) -> bool:
    """Return whether no other backend can run the system. Those ignore a top-level `image` beside a command."""
    return "compose" in table or any(
        has_image(node) and not (node.get("command") and node.get("image", "") == table.get("image"))
        for node in node_tables(table).values()
    )


def project_of(table: Mapping[str, Any], folder: Path, chosen: Mapping[str, Any]) -> dict[str, Any]:
    """Return the Compose project of a description. Its options are variables for the compose file.

    A service that the description names selects its profile, as it does on Compose's command line.
    """
    variables = {name: str(chosen.get(name, values[0])) for name, values in options_of(table).items()}
    values = {f"option.{name}": value for name, value in variables.items()}
    names = [table["compose"]] if isinstance(table["compose"], str) else table["compose"]
    files = [folder / fill(name, values) for name in names]
    project = read_project(files, variables)
    containers = containers_of(project)
    absent = [name for name in (*container_names(table), *table.get("jobs", ())) if not find_named(name, containers)]
    if not absent:
        return project
    everything = read_project(files, with_profiles(variables, ["*"]))
    services = [service_of(facts) for name in absent if (facts := find_named(name, containers_of(everything)))]
    own = [everything["services"][name].get("profiles", ()) for name in services]
    by_use = [profile for profile, _ in Counter(chain(*own)).most_common()]
    return read_project(files, with_profiles(variables, (min(each, key=by_use.index) for each in own if each)))


def default_containers(table: Mapping[str, Any], folder: Path) -> list[str]:
    """Return the nodes of a description that names only a compose file: all containers that are no jobs."""
    project = containers_of(project_of(table, folder, {}))
    jobs = [find_named(name, project) for name in table.get("jobs", ())]
    names = [short_name(each, project) for each in project if each not in jobs and not is_job(each, project)]
    if not names:
        raise AdapterError("compose: no service looks like a server; name the nodes in `containers`")
    return names
