"""The options that several commands share. Those of a run are made from the fields of `RunConfig`."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import MISSING, Field, fields, is_dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar, cast

import click
from click.core import ParameterSource

from capsize.errors import UsageError

if TYPE_CHECKING:  # `check` needs no config
    from capsize.config import Option, RunConfig, Ssh

T = TypeVar("T")
Command = Callable[..., Any]
Decorator = Callable[[Command], Command]

MAX_SEED = 999_999
"""Random seeds are short, so that people can read them out."""


class Number(click.ParamType):  # type: ignore[type-arg]  # generic since click 8.5 only
    """A number between `minimum` and `maximum`; None means no limit."""

    def __init__(
        self, kind: type[int] | type[float], minimum: float | None = None, maximum: float | None = None
    ) -> None:
        self.kind, self.minimum, self.maximum = kind, minimum, maximum
        self.name = "number"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int | float:
        """Return the number. Raises UsageError, which names the flag (click's own error does not)."""
        flag = max(param.opts, key=len) if param is not None else "a number"
        try:
            number = self.kind(value)
        except ValueError:
            what = "whole number" if self.kind is int else "number"
            raise UsageError(f"{flag}: {value!r} is not a {what}") from None
        if self.minimum is not None:
            from capsize.config import check_between

            check_between(flag, number, self.minimum, self.maximum)
        return number


class Words(click.ParamType):  # type: ignore[type-arg]  # generic since click 8.5 only
    """A comma-separated list, as a tuple."""

    name = "text"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> tuple[str, ...]:
        """Return the items."""
        return tuple(word.strip() for word in value.split(",") if word.strip()) if isinstance(value, str) else value


class Quantity(click.ParamType):  # type: ignore[type-arg]  # generic since click 8.5 only
    """A duration or a size: numbers with units."""

    def __init__(self, name: str, units: dict[str, float], examples: str) -> None:
        self.name, self.units, self.examples = name, units, examples

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """Return it in seconds or bytes.

        >>> Quantity("duration", {"h": 3600, "m": 60}, "8h").convert("1h30m", None, None)
        5400.0
        """
        if isinstance(value, float):
            return value
        parts = re.findall(r"(\d+(?:\.\d+)?)([a-zA-Z]+)", str(value))
        if not parts or "".join(map("".join, parts)) != value or any(unit not in self.units for _, unit in parts):
            flag = max(param.opts, key=len) if param is not None else self.name
            raise UsageError(f"{flag}: {value!r} is not a {self.name}; use {self.examples}")
        return sum(float(number) * self.units[unit] for number, unit in parts)


DURATION = Quantity("duration", {"d": 86_400, "h": 3600, "m": 60, "min": 60, "s": 1}, "8h, 90m or 1h30m")
SIZE = Quantity("size", {"MB": 1e6, "GB": 1e9, "TB": 1e12}, "500MB or 20GB")
PATH = click.Path(path_type=Path)

store = click.option("--store", type=PATH, default=Path("store"), help="Folder that keeps all runs.")
junit = click.option("--junit", type=PATH, help="Write JUnit XML to this file.")
summary = click.option(
    "--summary", type=PATH, help="Write a Markdown summary to this file. $GITHUB_STEP_SUMMARY gets one anyway."
)


def _split_names(_context: click.Context, _option: click.Parameter, texts: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(name for text in texts for name in text.replace(",", " ").split())


ignore = click.option(
    "--ignore",
    multiple=True,
    metavar="FINDING",
    callback=_split_names,
    help="Name of an anomaly, a finding or a known bug that is no failure; repeatable.",
)
as_json = click.option("--json", "as_json", is_flag=True, help="Print the result as JSON.")
program = click.option(
    "--bin",
    "program",
    metavar="PROGRAM",
    show_default=False,
    help="Test a program that speaks Maelstrom's protocol: ./my-raft, 'python3 raft.py'.",
)
workers = click.option(
    "--workers",
    default="auto",
    metavar="N|ADDRESS",
    help="Number of processes, or the address of a Dask scheduler; auto uses what this machine can serve "
    "(docs/how-to/scale.md).",
)
quiet = click.option("--quiet", "-q", is_flag=True, help="Print warnings only, no progress.")

TYPES: Mapping[str, Mapping[str, Any]] = {
    "int": {"type": Number(int)},
    "float": {"type": Number(float)},
    "bool": {"is_flag": True},
    "str": {},
    "tuple[str, ...]": {},
    "Mapping[str, str]": {"multiple": True},
}
"""The type of a field as click needs it, by the field's annotation."""


def of(
    config: Any,
    *,
    only: Collection[str] = (),
    without: Collection[str] = (),
    generated: Collection[str] = (),
    **defaults: Any,
) -> Decorator:
    """Add an option to a command for each field of `config` and of the configs in it; `defaults` replace some.

    The help says "generated" as the default of `generated` fields.
    """

    def decorate(command: Command) -> Command:
        for item in reversed(list(_fields(config))):  # Python applies decorators from the last to the first
            if item.name not in without and (not only or item.name in only):
                command = _option(item, defaults.get(item.name, item.default), generated=item.name in generated)(
                    command
                )
        return command

    return decorate


def _fields(config: Any) -> Iterator[Field[Any]]:
    for item in fields(config):
        if is_dataclass(item.default):
            yield from _fields(item.default)
        elif "option" in item.metadata:
            yield item


def _option(item: Field[Any], default: Any, *, generated: bool = False) -> Decorator:
    from capsize.config import flag_of

    about: Option = item.metadata["option"]
    names = [flag_of(item.name, about), *([about.short] if about.short else []), item.name]
    shown: Any = "generated" if generated else about.left_out or default not in ("", MISSING)
    if (about.left_out and default == item.default) or generated:
        default = None
    return click.option(
        *names,
        help=about.help,
        metavar=about.metavar,
        show_default=shown,
        default=None if default is MISSING else default,
        **TYPES[str(item.type)],
    )


def only_given(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return those of the running command's `settings` that the user gave, also if they equal their defaults."""
    source = click.get_current_context().get_parameter_source
    return {name: value for name, value in settings.items() if source(name) is not ParameterSource.DEFAULT}


def config_from(config: type[T], given: Mapping[str, Any], derived: Mapping[str, Any] | None = None) -> T:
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
    """Return the config for those options of `of(RunConfig)` that the user gave (`only_given`).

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


def node_count(system: str) -> int | None:
    """Return the fixed number of nodes of a system; None if it has none, and for several systems."""
    from capsize.cluster.loading.find import load

    return None if "," in system else load(system).node_count or None


def parse_faults(text: str) -> tuple[str, ...]:
    """Return the names in a comma-separated list of faults; () for "none". `plan_run` refuses unknown names."""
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
