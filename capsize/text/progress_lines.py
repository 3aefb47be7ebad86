"""Lines of progress with a level. They are strings, so a listener that only prints them need not know of levels."""

from collections.abc import Mapping


class WarningLine(str):
    """A line that is printed even with --quiet."""

    __slots__ = ()


class SharedLine(str):
    """A line that all tests may have in common, so it is printed once."""

    __slots__ = ()


class ResultLine(str):
    """The result of one test. A terminal shows a bar instead."""

    __slots__ = ()


def warning(text: str) -> WarningLine:
    """Return a warning with its label."""
    return WarningLine(f"warning   {text}")


def backend_line(text: str) -> SharedLine:
    """Return the line that says where the nodes run."""
    return SharedLine(f"backend   {text}")


def options_line(options: Mapping[str, str]) -> str:
    """Return the line with the options of the system that capsize chose."""
    values = " ".join(f"{name}={value}" for name, value in options.items())
    return f"options   {values}, to reach rare states sooner; --opt overrides them"


def left_out_line(text: str) -> SharedLine:
    """Return a line that says why a fault or a workload is not used."""
    return SharedLine(f"left out  {text}")
