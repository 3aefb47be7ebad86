"""Run one command line and return its exit code. Only a verdict exits 1."""

import errno
import os
import sys
from itertools import pairwise
from typing import TYPE_CHECKING

from capsize.credentials import note_urls
from capsize.errors import CapsizeError, UsageError

if TYPE_CHECKING:
    import click


def invoke(arguments: list[str]) -> int:
    """Run one command line; return its exit code. Errors are printed to stderr, one line each.

    Exit code 1 means "invalid", so every exception ends here with another code: bugs of capsize, a broken pipe, and
    `sys.exit()` in an adapter.
    """
    note_urls([*arguments, os.environ.get("DOCKER_HOST", "")])
    try:
        return _run(arguments)
    except CapsizeError as error:
        return _report(error)
    except KeyboardInterrupt:
        return _report(CapsizeError("interrupted"))
    except SystemExit as end:
        return _report(CapsizeError(f"sys.exit({end.code!r}) was called during the command, perhaps by the adapter"))
    except Exception as error:
        if isinstance(error, OSError) and error.errno == errno.ENAMETOOLONG:  # even `Path.exists` raises this
            name = str(error.filename)
            return _report(UsageError(f"{name[:60]}…: too long for a file name; a part of a path may have 255 bytes"))
        import traceback

        traceback.print_exc()  # a bug of capsize
        return CapsizeError.exit_code


def _run(arguments: list[str]) -> int:
    import click

    from capsize.cli.commands import command_line
    from capsize.cluster.fetch.command_scope import one_command

    _begin_ci_files(arguments)
    try:  # click's own main() would exit 1 for a broken pipe, and 130 for Ctrl-C
        with one_command(), command_line.make_context("capsize", arguments) as context:
            result = command_line.invoke(context)
    except click.exceptions.Exit as end:  # after --help and --version
        result = end.exit_code
    except click.UsageError as error:
        raise UsageError(_problem(error)) from None
    if sys.stdout is not None:
        sys.stdout.flush()
    return result if isinstance(result, int) else 0


def _begin_ci_files(arguments: list[str]) -> None:
    """Turn earlier files for CI red before the parser runs, because it may refuse the command."""
    words = [word for argument in arguments for word in argument.split("=", 1)]
    junit, summary = (dict(pairwise(words)).get(flag) for flag in ("--junit", "--summary"))
    if (junit or summary) and "--help" not in words and words[0] in ("run", "campaign", "check", "simulate", "replay"):
        from capsize.api import ci_output
        from capsize.api.arguments import optional_path

        ci_output.begin(optional_path(junit), optional_path(summary), words[0])


def _problem(error: click.UsageError) -> str:
    """Return a one-line message for an error of click's parser."""
    import click

    path = "capsize" if error.ctx is None else error.ctx.command_path
    if isinstance(error, click.NoSuchOption):
        meant = _meant_option(error)
        hint = "" if meant is None else f"did you mean {meant}? "
        return f"{error.option_name}: unknown option; {hint}See `{path} --help`."
    return f"{error.format_message().rstrip('.')}. See `{path} --help`."


JEPSEN_OPTIONS = {
    "--nemesis": "--faults",
    "--nemesis-interval": "--fault-interval",
    "--node-count": "--nodes",
    "--test-count": "--runs",
    "--username": "--user",
    "--ssh-private-key": "--key",
    "--consistency-models": "--level",
}
"""Options of Jepsen and Maelstrom that have another name here."""


def _meant_option(error: click.NoSuchOption) -> str | None:
    """Return the command's option that an unknown one most likely stands for; None if none resembles it."""
    from difflib import get_close_matches

    options = [] if error.ctx is None else error.ctx.command.get_params(error.ctx)
    names = [flag.removeprefix("--") for option in options for flag in option.opts if flag.startswith("--")]
    given = JEPSEN_OPTIONS.get(error.option_name, error.option_name).lstrip("-").lower()
    near = get_close_matches(given, names, n=1) or [name for name in names if len(given) > 2 and given in name]
    return f"--{near[0]}" if near else None


def _report(error: CapsizeError) -> int:
    """Print an error as one line; return its exit code."""
    if not getattr(error, "quiet", False):
        from capsize.text.formatting import terminal_line

        line = " ".join(str(error).split())
        print(f"capsize: {terminal_line(line)}", file=sys.stderr)  # it may quote a server's output
    return error.exit_code
