"""`capsize check`: its options; `api/checking/paths.py` does the work."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import click

from capsize.cli import options
from capsize.cli.check_output import check_and_print
from capsize.history.formats import FORMATS


@click.command("check")
@click.argument("paths", metavar="FILE...", type=options.PATH, nargs=-1, required=True)
@click.option(
    "--model",
    "-m",
    help="Model to check against: a name from `capsize list models`, module:Class or file.py:Class.",
)
@click.option(
    "--level",
    help="Isolation level of transactions, e.g. strict-serializable "
    "(docs/reference/transactions.md); for registers, sequential.",
)
@click.option(
    "--checker",
    help="Check files by a workload (`capsize list workloads`), or your own workload or checker (module:name), instead "
    "of a model. Stored runs also keep their own checks.",
)
@click.option(
    "--format",
    help=f"One of {', '.join(FORMATS)}; by default recognised. With --read, `lines` gives your function text lines.",
)
@click.option(
    "--field",
    multiple=True,
    metavar="PART=NAME",
    help="Name a field of a log: result=output.value, key=reg, ignore=region (docs/how-to/check-a-log.md).",
)
@click.option(
    "--word",
    multiple=True,
    metavar="THEIRS=OURS",
    help="Say what a word in a log means: ACK=ok, 'no row=nothing', inc=incr.",
)
@click.option(
    "--read",
    metavar="FILE.py:FUNCTION",
    help="Convert each record of a log with your function; `capsize init --reader LOG` writes one.",
)
@click.option("--join", is_flag=True, help="Check all files as one history: they come from clients of the same run.")
@click.option(
    "--time-limit",
    metavar="DURATION",
    help="Search each history for at most this long (30s, 5m), then answer UNKNOWN with partial results.",
)
@click.option(
    "--budget",
    help="Limit for each key: steps, bytes or both (50M, 2GB, 50M,2GB), or none.",
)
@click.option(
    "--report",
    type=options.PATH,
    metavar="PATH",
    help="Write an HTML report to this .html file; for several histories, into this folder.",
)
@click.option("--write", is_flag=True, help="For runs in the store: replace their verdict.json and report.html.")
@options.junit
@options.summary
@options.as_json
@options.quiet
def check(paths: Sequence[Path], as_json: bool, quiet: bool, **given: Any) -> int:
    """Check a log of requests and answers, or an earlier run.

    Is there an order of the operations that explains every result? FILE may also be a folder of histories, a run,
    a pipe, or - for stdin. Files may be compressed.

    Without --model, capsize infers the model from the operations. An unreadable file gives one error line, and the
    other files are still checked. The exit code is that of the most severe verdict; invalid is the most severe.
    """
    return check_and_print(paths, as_json=as_json, quiet=quiet, **options.only_given(given))
