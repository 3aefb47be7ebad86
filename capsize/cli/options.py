"""The options that several commands share. Those of a run are made from the fields of `RunConfig`."""

import re
from collections.abc import Callable, Collection, Mapping
from dataclasses import MISSING, Field
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from capsize.api.arguments import name_list
from capsize.api.run_config import option_fields
from capsize.errors import UsageError

if TYPE_CHECKING:  # `check` needs no config
    from capsize.config import Option

Command = Callable[..., Any]
Decorator = Callable[[Command], Command]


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
    "--summary", type=PATH, help="Write a Markdown summary to this file. GitHub jobs always get a summary."
)


def _split_names(_context: click.Context, _option: click.Parameter, texts: tuple[str, ...]) -> tuple[str, ...]:
    return name_list(texts)


ignore = click.option(
    "--ignore",
    multiple=True,
    metavar="FINDING",
    callback=_split_names,
    help="Do not fail for this anomaly, finding or known bug; repeatable.",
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
    help="Number of processes, or the address of a Dask scheduler. auto picks a number that fits this machine "
    "(docs/how-to/scale.md).",
)
quiet = click.option("--quiet", "-q", is_flag=True, help="Print warnings only, no progress.")

TYPES: Mapping[object, Mapping[str, Any]] = {
    int: {"type": Number(int)},
    float: {"type": Number(float)},
    bool: {"is_flag": True},
    str: {},
    tuple[str, ...]: {},
    Mapping[str, str]: {"multiple": True},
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
        for item in reversed(list(option_fields(config))):  # Python applies decorators from the last to the first
            if item.name not in without and (not only or item.name in only):
                command = _option(item, defaults.get(item.name, item.default), generated=item.name in generated)(
                    command
                )
        return command

    return decorate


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
        **TYPES[item.type],
    )


def only_given(settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return those of the running command's `settings` that the user gave, also if they equal their defaults."""
    source = click.get_current_context().get_parameter_source
    return {name: value for name, value in settings.items() if source(name) is not ParameterSource.DEFAULT}
