"""`capsize replay`: ask whether the bug of a finding is still there, or repeat a stored run once."""

import json
import shlex
from pathlib import Path
from typing import Any

import click

from capsize.api import replaying
from capsize.api.stored import Run
from capsize.cli import options
from capsize.cli.commands.shrink import shrink_and_print
from capsize.cli.run_output import RunOutput
from capsize.config import parse_options
from capsize.diagnosis.catalog import anomaly_name
from capsize.errors import CapsizeError, UsageError
from capsize.finding.confirmation import Replay
from capsize.finding.outcome import are_related, related_anomalies
from capsize.finding.rate import Tally
from capsize.finding.replay import with_changes
from capsize.finding.replay_output import replay_as_data, replay_as_text
from capsize.finding.sources import leading_anomaly
from capsize.finding.stored_run import finding_to_repeat
from capsize.history import store as files
from capsize.run.alarms import anomaly_names


@click.command("replay")
@click.argument("path", metavar="FINDING|FOLDER|RUN", type=options.PATH)
@click.option("--system", show_default=False, help="Test this system instead, such as a fixed copy.")
@click.option("--opt", multiple=True, metavar="KEY=VALUE", help="Change an option of the system; repeatable.")
@click.option("--backend", show_default=False, help="Run on this backend instead.")
@click.option("--changed", is_flag=True, help="Declare that the program has changed, if capsize cannot see that.")
@click.option(
    "--for", "time_limit", type=options.DURATION, default="10m", help="How long to replay each finding, at most."
)
@click.option("--resolved", is_flag=True, help="RUN: hit the same nodes as the stored run, whichever node leads now.")
@click.option("--shrink", is_flag=True, help="RUN: the same as `capsize shrink RUN`.")
@click.option("--accept", show_default=False, help="k/n: with --shrink, the result must fail in k of n tries.")
@options.workers
@options.store
@options.junit
@options.as_json
@options.quiet
def replay(path: Path, store: Path, shrink: bool, accept: str | None, as_json: bool, quiet: bool, **given: Any) -> int:
    """Check whether a bug is still there.

    Runs a FINDING of `capsize shrink`, or each finding in a FOLDER, until it fails or the fix is confirmed. A fix is
    confirmed when so many runs have passed that the chance of luck is below 5 %. A stored real RUN is repeated only
    once.

    Exit codes: 0 the fix is confirmed, 1 a run failed, 2 unknown.
    """
    if accept and not shrink:
        raise UsageError("--accept: works only with --shrink")
    accepted, changes = _accepted(accept) if accept else None, parse_options(given["opt"])
    if shrink:
        folder = files.run_folder(path)
        finding = finding_to_repeat(folder, resolved=given["resolved"])
        session = shrink_and_print(
            folder,
            with_changes(finding, given["system"], changes, given["backend"]),
            store,
            given["time_limit"],
            given["workers"],
            as_json=as_json,
            quiet=quiet,
            accept=accepted,
            command="replay --shrink",
        )
        if session.has_reproduced:
            return 0
        return CapsizeError.exit_code if session.ended_by else UsageError.exit_code
    stored = files.shown(path.resolve())  # the new run moves store/latest
    with _Output(store, quiet=quiet, as_json=as_json) as output:
        result = replaying.replay(path, store=store, listener=output, **given)
        if result.run is not None:
            output.print_last_line()
            if not as_json and (anomaly := leading_anomaly(stored)):
                output.answer(_comparison(stored, anomaly, result.run))
        elif as_json:
            rows = output.rows + [{"finding": str(file), "error": error} for file, error in result.errors.items()]
            data = {"version": 1, "command": "replay FINDING", "exit_code": result.exit_code, "findings": rows}
            output.answer(json.dumps(data))
    return result.exit_code


class _Output(RunOutput, replaying.ReplayListener):
    """Prints the answer for each finding, or collects it in `rows` for --json."""

    def __init__(self, store: Path, *, quiet: bool, as_json: bool) -> None:
        super().__init__(quiet=quiet, as_json=as_json, command="replay")
        self._store, self._prints = store, not as_json
        self.rows: list[dict[str, object]] = []

    def replayed(self, path: Path, replay: Replay, *, is_only_one: bool) -> None:
        self.rows.append(replay_as_data(replay, self._store, path))
        if self._prints:
            self.answer(replay_as_text(replay, self._store, None if is_only_one else path))


def _comparison(stored: Path, anomaly: str, run: Run) -> str:
    """Return whether the new run has the anomaly of the stored one."""
    names = map(anomaly_name, anomaly_names(run.verdict))
    if related_anomalies(anomaly, run.verdict) or any(are_related(anomaly, name) for name in names):
        return f"  replay  the {anomaly} of the stored run reproduced"
    return (
        f"  replay  {anomaly} did not reproduce, but one run proves little: a real run often misses its bug.\n"
        f"          To confirm a fix, first run this with the bug in: capsize shrink {shlex.quote(str(stored))}"
    )


def _accepted(text: str) -> Tally:
    k, slash, n = text.partition("/")
    if not (slash and k.isdecimal() and n.isdecimal()):
        raise UsageError(f"--accept: {text!r} is not a share of tries; use k/n, e.g. 2/3")
    if not 1 <= int(k) <= int(n):
        raise UsageError(f"--accept: {text} is impossible; use k/n with 1 <= k <= n, e.g. 2/3")
    return Tally(int(k), int(n))
