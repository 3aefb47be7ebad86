"""`capsize run`: one run, from starting the clusters to the verdict."""

from typing import Any

import click

from capsize.api import running
from capsize.api.run_config import keyword_of
from capsize.cli import options
from capsize.cli.run_output import RunOutput
from capsize.config import RunConfig


@click.command("run")
@options.program
@options.of(RunConfig)
@click.option(
    "--select",
    "-k",
    multiple=True,
    metavar="NAME",
    help="Play only this test, or those whose names contain this; repeatable.",
)
@click.option("--last-failed", is_flag=True, help="Play only the tests that failed in the last run of this system.")
@click.option("--shard", metavar="I/N", show_default=False, help="Play only share I of N, such as 2/4.")
@click.option(
    "--for",
    "at_least",
    type=options.DURATION,
    show_default=False,
    help="After the usual tests, go on with generated ones until this time is over.",
)
@options.workers
@options.ignore
@options.store
@options.junit
@options.summary
@options.as_json
@options.quiet
def run(at_least: float | None, as_json: bool, quiet: bool, **settings: Any) -> int:
    """Test a server: one test for each rule of Raft, each on its own cluster.

    A test starts a cluster, puts its nodes into one state, and verifies that they have reached it. Then it heals all
    faults, reads every key on every node, and checks the history: what the clients asked, and which answers they got.
    """
    flags = {option.name: option.opts[0] for option in run.params}
    given = {keyword_of(flags[name]): value for name, value in options.only_given(settings).items()}
    with RunOutput(quiet=quiet, as_json=as_json) as output:
        result = running.run(at_least=at_least, listener=output, **given)
        output.print_last_line()
    return result.exit_code
