"""The table of commands."""

import importlib

import click

from capsize.cli.help import CommandWithExamples
from capsize.errors import no_such
from capsize.version import __version__

COMMAND_GROUPS = {
    "Plug in your system": {
        "init": "Write the files that you need to test the system in this folder.",
        "doctor": "Check that capsize can start and use your server.",
    },
    "Find a bug": {
        "run": "Test a server: one test for each rule of Raft, each on its own cluster.",
        "campaign": "Make many runs, and print one verdict.",
        "hunt": "Search for bugs for minutes or hours, and write them up.",
        "simulate": "Run a Raft library in virtual time.",
        "check": "Check a log of requests and answers, or an earlier run.",
    },
    "Fix it": {
        "shrink": "Reduce a failure to a small, reliable reproducer.",
        "replay": "Check whether a bug is still there.",
        "bisect": "Find the versions that introduced and fixed a bug.",
    },
    "More": {
        "list": "List systems, workloads, scenarios, faults and models.",
        "serve": "Show earlier runs in a browser.",
        "cleanup": "Remove leftovers of crashed runs.",
        "trace": "Trace one write through the cluster.",
        "mutants": "Count how many planted bugs capsize catches.",
    },
}
"""The commands by heading, in the order of use. Each is a function in a module of the same name."""
COMMANDS = {name: summary for group in COMMAND_GROUPS.values() for name, summary in group.items()}
MODULES = {"list": "listing"}
"""Modules that have another name, because `list` is Python's."""
HELP = """Try to capsize your Raft: real nodes, real faults, and a verdict with its reasons.

\b
Start here:
  capsize run     see a test of the built-in Raft
  capsize init    in the folder of your own server: set up its test
"""


class Commands(click.Group):
    """Imports the module of a command only when the command is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """Return the names of all commands."""
        return list(COMMANDS)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands in the help without importing them, which takes half a second."""
        width = max(map(len, COMMANDS))
        for heading, group in COMMAND_GROUPS.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), summary) for name, summary in group.items()])

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command:
        """Return a command. Raises UsageError, with the nearest name, if there is none."""
        if cmd_name not in COMMANDS:
            raise no_such("command", cmd_name, COMMANDS)
        name = MODULES.get(cmd_name, cmd_name)
        command: click.Command = getattr(importlib.import_module(f"{__name__}.{name}"), name)
        return CommandWithExamples(cmd_name, command)


@click.group(
    cls=Commands,
    context_settings={"show_default": True, "max_content_width": 120},
    help=HELP,
    epilog="Exit codes: 0 valid, 1 invalid, 2 unknown, 254 usage, 255 could not run.",
)
@click.version_option(__version__, message="capsize %(version)s", help="Show the version.")
def command_line() -> None:
    """Do nothing: the commands do all."""
