"""The help of a command: three examples first, then what it does, then its options in groups."""

from collections.abc import Mapping

import click

EXAMPLES: Mapping[str, Mapping[str, str]] = {
    "run": {
        "": "all tests, on the built-in Raft",
        "--system system.toml": "your own server",
        "--system etcd --faults kill,partition": "etcd under two kinds of faults",
    },
    "campaign": {
        "": "seven different runs of the reference Raft",
        "--system etcd,nats": "seven runs of each system",
        "--faults kill --runs 10": "one kind of fault, ten seeds",
    },
    "hunt": {
        "--system system.toml": "search your server for eight hours",
        "--system etcd --for 30m": "search etcd for half an hour",
        "--core ./driver": "search your library, in virtual time",
    },
    "bisect": {
        "FINDING --versions 3.5.21,3.6.4": "which of these releases have the bug?",
        "FINDING --option ref --versions a,b": "another option selects the version",
        "FINDING --versions 1,2,3 --workers 2": "two runs at a time",
    },
    "list": {
        "": "the names that other commands accept",
        "scenarios": "the states that a default run arranges",
        "faults --all --backend local": "every fault, and which need Docker",
    },
    "check": {
        "history.edn": "a history of Jepsen",
        "log.csv --report page.html": "a log of your clients, with a report",
        "store/latest": "the newest run, again",
    },
    "shrink": {
        "store/latest": "the failure of the newest run",
        "store/latest --out tests/bug.json": "keep the finding as a test",
        "store/latest --for 30m": "give a rare bug more time",
    },
    "replay": {
        "tests/bug.json": "is this bug still there?",
        "tests --junit results.xml": "all findings in a folder",
        "store/latest": "the faults of the newest run, once",
    },
    "cleanup": {
        "": "what crashed runs left on this machine",
        "--nodes-file hosts": "also on these ssh hosts",
        "--label LABEL --force": "one run, even if it still goes on",
    },
    "init": {
        "": "files to test the server in this folder",
        "--core --lang rust": "a driver to simulate your library",
        "--reader log.jsonl": "a function that reads your own log",
    },
    "doctor": {
        "--system system.toml": "check the description of your server",
        "--system etcd --verbose": "also list every check and every fault",
        "--system my:Raft --only answers": "one check of a system in Python",
    },
    "mutants": {
        "": "all planted bugs, in the simulator",
        "--only quorum.minority --runs 50": "one bug, with more runs",
        "--backend local --minutes 2": "on real nodes",
    },
    "simulate": {
        "--runs 100": "the reference Raft, a hundred seeds",
        "--core ./driver --runs 100": "your own library",
        "--seed 1 --mutant quorum.minority": "the reference Raft with a bug",
    },
    "trace": {
        "": "the last write of the newest run",
        "store/latest --index 42": "the entry at this index",
        "--script figure-8 --html trace.html": "a script, as a diagram",
    },
    "serve": {
        "": "the folder store/, on port 8080",
        "--port 0": "on any free port",
        "--store artifacts/store": "the runs of a CI job",
    },
}
"""For each command: arguments -> what they do."""

GROUPS: Mapping[str, str] = {
    "What to test": "--system --bin --core --opt --then --mutant --versions --option",
    "How to read": "--format --field --word --read",
    "What to check": "--model --level --checker --budget --twice --only",
    "Runs": "--select --last-failed --shard --seed --for --runs --rounds --minutes --time-limit --stop-at-anomaly",
    "Clients": "--workload --skip-operations --concurrency --rate --operations --timeout",
    "Faults": "--faults --skip-faults --schedule --trial --scripts --scenario --profile --mix --fault-interval "
    "--fault-duration --quiet-start --quiet-period --quorum --recovery-timeout",
    "Where it runs": "--nodes --backend --disk --workers --jobs",
    "Hosts over ssh": "--nodes-file --user --port --key --known-hosts --any-host-key --sudo",
    "Results": "--ignore --store --name --keep --record --report --html --write --save-schedule --junit --summary "
    "--json --quiet --verbose",
}
"""Heading -> its options, in the order of the help."""
COMMON: Mapping[str, str] = {
    "run": "--system --opt --select --last-failed --for --seed --workload --faults --backend --workers "
    "--ignore --junit",
    "campaign": "--system --opt --seed --runs --workload --timeout --faults --nodes --backend --workers --ignore "
    "--junit",
    "hunt": "--system --core --opt --for --workload --timeout --faults --backend --workers --ignore",
    "simulate": "--core --opt --seed --runs --faults --nodes --workers --report --ignore --junit",
    "doctor": "--system --opt --workload --timeout --nodes --backend --only --verbose",
    "check": "--model --format --field --read --time-limit --report --junit --json",
    "replay": "--system --opt --changed --for --backend --junit",
    "shrink": "--out --anomaly --for --workers",
    "mutants": "--only --runs --seed --backend --workers",
    "cleanup": "--label --force --nodes-file",
}
"""Command -> the options that its --help shows, if not all. Its --help-all shows the rest, too."""
OTHER = "Options"
MIN_GROUPED = 7
"""A command with fewer options lists them under one heading."""


def examples_of(name: str) -> list[tuple[str, str]]:
    """Return the command lines that show how to use a command, each with what it does."""
    return [(f"capsize {name} {arguments}".rstrip(), does) for arguments, does in EXAMPLES[name].items()]


def _help_records(command: click.Command, context: click.Context) -> dict[str, tuple[str, str]]:
    """Return the flags and the help of each visible option, by its long flag."""
    return {
        max(option.opts, key=len): record
        for option in command.params
        if isinstance(option, click.Option) and (record := option.get_help_record(context))
    }


def option_groups(command: click.Command, context: click.Context) -> dict[str, list[tuple[str, str]]]:
    """Return the flags and the help of a command's options, by heading. Options of no group come first."""
    records = _help_records(command, context)
    groups: dict[str, list[tuple[str, str]]] = {}
    if len(records) >= MIN_GROUPED:
        for heading, flags in GROUPS.items():
            groups[heading] = [records.pop(flag) for flag in flags.split() if flag in records]
    return {heading: rows for heading, rows in ({OTHER: list(records.values())} | groups).items() if rows}


class CommandWithExamples(click.Command):
    """A command whose help begins with examples, and groups its options."""

    def __init__(self, name: str, command: click.Command) -> None:
        super().__init__(name, command.context_settings, command.callback, command.params, command.help, command.epilog)
        self._examples = examples_of(name)
        self._common = COMMON[name].split() if name in COMMON else None
        help_all = click.Option(
            ["--help-all"], is_flag=True, is_eager=True, expose_value=False, hidden=True, callback=self._show_all
        )
        self.params = [*self.params, help_all]

    def _show_all(self, context: click.Context, _: click.Parameter, is_given: bool) -> None:
        if is_given:
            self._common = None
            click.echo(context.get_help())
            context.exit()

    def format_help(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the examples, and then the usual help."""
        with formatter.section("Examples"):
            for command, does in self._examples:  # not wrapped: users copy these lines
                formatter.write(f"  # {does}\n  {command}\n")
        formatter.write_paragraph()
        super().format_help(ctx, formatter)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write each group of options under its heading, or only the common options and where the rest is."""
        if self._common is None:
            for heading, rows in option_groups(self, ctx).items():
                with formatter.section(heading):
                    formatter.write_dl(rows)
            return
        records = _help_records(self, ctx)
        with formatter.section("Common options"):
            formatter.write_dl([records[flag] for flag in self._common])
        formatter.write_paragraph()
        formatter.write_text(f"`{ctx.command_path} --help-all` shows all {len(records)} options.")
