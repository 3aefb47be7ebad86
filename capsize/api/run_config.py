"""Builds the config of a run from the options that the user gave, in Python or on the command line."""

import os
from annotationlib import type_repr
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import Field, fields, is_dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypedDict, cast

from capsize.api.arguments import AnyPath, Names, Pairs, comma_separated, fault_list, pair_list
from capsize.class_loader import name_of
from capsize.errors import UsageError, no_such

if TYPE_CHECKING:  # `check` needs no config
    from capsize.config import RunConfig, Ssh


MAX_SEED = 999_999
"""Random seeds are short, so that people can read them out."""


class RunOptions(TypedDict, total=False):
    """The options of `run` that describe the test. Times are in seconds."""

    system: AnyPath | type
    bin: AnyPath
    workload: str | type
    faults: Names | Sequence[str | Callable[..., object]]
    conditions: Names
    skip_faults: Names
    skip_operations: Names
    seed: int
    time_limit: float
    nodes: int
    concurrency: int
    rate: float
    backend: str
    disk: str
    name: str
    opt: Pairs
    then: Pairs
    timeout: float
    recovery_timeout: float
    schedule: AnyPath
    mix: str
    fault_interval: float
    fault_duration: str | float
    quiet_start: float
    quiet_period: float
    quorum: str
    stop_at_anomaly: bool
    nodes_file: AnyPath
    user: str
    port: int
    key: AnyPath
    known_hosts: AnyPath
    any_host_key: bool
    sudo: bool


def keyword_of(flag: str) -> str:
    """Return the API's name for a flag: `time_limit` for `--time-limit`."""
    return flag.removeprefix("--").replace("-", "_")


def config_of_options(options: Mapping[str, object]) -> RunConfig:
    """Return the config for `RunOptions`; None stands for the default. Raises UsageError."""
    from capsize.config import RunConfig, flag_of

    known: dict[str, tuple[str, object]] = {
        keyword_of(flag_of(item.name, item.metadata["option"])): (item.name, item.type)
        for item in option_fields(RunConfig)
    }
    known["bin"] = ("program", str)
    given: dict[str, object] = {}
    for keyword, value in options.items():
        if keyword not in known:
            raise no_such("option", keyword, known)
        if value is not None:
            name, annotation = known[keyword]
            given[name] = _convert(keyword, value, annotation)
    return run_config(**given)


def _is_number(value: object) -> bool:
    return isinstance(value, int | float) and not isinstance(value, bool)


def _is_names(value: object) -> bool:
    return isinstance(value, Sequence) and all(isinstance(name, str) for name in value)


def _convert(keyword: str, value: Any, annotation: Any) -> object:
    """Return `value` as the command line's parser would give it for a field with this annotation."""
    if keyword in ("system", "workload") and isinstance(value, type):
        return name_of(value, keyword=keyword)
    if keyword == "faults" and isinstance(value, list | tuple):
        value = [name_of(fault, keyword=keyword) if callable(fault) else fault for fault in value]
    is_number, is_names = _is_number(value), _is_names(value)
    if annotation == tuple[str, ...] and is_names:
        return fault_list(value)
    if annotation == Mapping[str, str] and (is_names or isinstance(value, Mapping)):
        return pair_list(value)
    if annotation is str and is_names:
        return comma_separated(value)
    if annotation is str and isinstance(value, os.PathLike):
        return os.fspath(value)
    if annotation in (str, float) and is_number:
        return str(value) if annotation is str else float(value)
    if annotation is type(value):
        return value
    expected = type_repr(annotation).removeprefix("collections.abc.")
    raise UsageError(f"{keyword}: {value!r} has the wrong type; expected {expected}")


def option_fields(config: Any) -> Iterator[Field[Any]]:
    """Yield the fields of `config`, and of the configs in it, that are options."""
    for item in fields(config):
        if is_dataclass(item.default):
            yield from option_fields(item.default)
        elif "option" in item.metadata:
            yield item


def config_from[T](config: type[T], given: Mapping[str, Any], derived: Mapping[str, Any] | None = None) -> T:
    """Return a `config` from the values of its fields; missing and None values keep their defaults.

    `derived` values replace those of `given`, and do not make a field count as given.
    """
    from capsize.config import GIVEN

    known = {**given, **(derived or {})}
    values: dict[str, Any] = {}
    for item in fields(cast(Any, config)):
        if is_dataclass(item.default):
            values[item.name] = config_from(type(item.default), given)
        elif item.name == GIVEN:
            values[GIVEN] = tuple(each.name for each in fields(cast(Any, config)) if given.get(each.name) is not None)
        elif known.get(item.name) is not None:
            values[item.name] = known[item.name]
    return config(**values)


def run_config(**given: Any) -> RunConfig:
    """Return the config for the options that the user gave, by the names of their fields.

    Raises UsageError, which names the wrong flag.
    """
    from capsize.config import RunConfig, Ssh, parse_options

    system = given.get("system", RunConfig.__dataclass_fields__["system"].default)
    tested = system_and_options(system, given.get("program"), given.get("options", ()))
    faults: str | None = given.get("faults")
    nodes: int | None = given.get("nodes")
    if nodes is None:
        nodes = hosts_in(config_from(Ssh, given)) or node_count(tested["system"])
    derived = {
        "system": tested["system"],
        "workload": given.get("workload") or own_workload(tested["system"]),
        "seed": seed_or_random(given.get("seed")),
        "faults": None if faults is None else parse_faults(faults),
        "options": parse_options(tested["options"]),
        "then": parse_options(given.get("then", ()), flag="--then"),
        "nodes": nodes,
    }
    return config_from(RunConfig, given, derived)


def system_and_options(system: str, program: str | None, pairs: Sequence[str]) -> dict[str, Any]:
    """Return the system and its `--opt` pairs for --system and --bin together."""
    from capsize.config import MAELSTROM, RunConfig

    if program is None:
        return {"system": system, "options": pairs}
    if system not in ("", MAELSTROM, RunConfig.__dataclass_fields__["system"].default):
        raise UsageError(f"--bin: the program is the system; leave out --system {system}")
    return {"system": MAELSTROM, "options": [*pairs, f"bin={program}"]}


def own_workload(system: str) -> str | None:
    """Return the user's class that a system names as its workload; None if it has none, and for several systems."""
    from capsize.cluster.loading.find import load
    from capsize.workloads.framework.loading import default_workload

    return None if "," in system else default_workload(load(system))


def node_count(system: str) -> int | None:
    """Return the fixed number of nodes of a system; None if it has none, and for several systems."""
    from capsize.cluster.loading.find import load

    return None if "," in system else load(system).node_count or None


def parse_faults(text: str) -> tuple[str, ...]:
    """Return the names in a comma-separated list of faults; () for "none". `plan_test` refuses unknown names."""
    from capsize.config import DEFAULT_RUNS
    from capsize.nemesis.faults import fault_names

    words = [word.strip() for word in text.split(",")]
    if words[0] in DEFAULT_RUNS and len(words) == 1:
        return tuple(words)
    if sets := [word for word in words if word in DEFAULT_RUNS]:
        raise UsageError(f"--faults: {sets[0]!r} cannot be combined with other faults; got {text}")
    return fault_names(words)


def seed_or_random(seed: int | None) -> int:
    """Return the given seed, or a random one."""
    if seed is not None:
        return seed
    import secrets

    return secrets.randbelow(MAX_SEED + 1)


def hosts_in(ssh: Ssh) -> int | None:
    """Return the number of hosts in the nodes file; None without a file."""
    if not ssh.nodes_file:
        return None
    from capsize.cluster.backends.nodes_file import read_nodes_file

    return len(read_nodes_file(Path(ssh.nodes_file).expanduser()))
