"""`capsize shrink RUN`: turn a failed run into a finding that is small and comes back often."""

from __future__ import annotations

import json
import shlex
import time
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from capsize.campaign.finding.file import FILE, Finding
from capsize.campaign.finding.issue import write_up
from capsize.campaign.finding.rate import Tally
from capsize.campaign.finding.replay import with_changes
from capsize.campaign.finding.scenario import RealScenario
from capsize.campaign.finding.sources import failed_run, finding_of_run, leading_anomaly, read_finding, run_of_hunt
from capsize.campaign.finding.text import facts_of, rate_sentence
from capsize.campaign.finding.time_limit import TIME_LIMIT
from capsize.campaign.shrink.session import Shrinking
from capsize.cli import options
from capsize.cli.progress import Progress
from capsize.errors import UsageError
from capsize.history import store as files
from capsize.text.formatting import terminal_line

SHRUNK_SCHEDULE = "schedule-shrunk.json"


@click.command("shrink")
@click.argument("folder", metavar="RUN", type=options.PATH)
@click.option("--out", type=options.PATH, show_default=f"RUN/{FILE}", help="Write the finding to this file.")
@click.option("--for", "seconds", type=options.DURATION, default="10m", help="The longest time to search.")
@click.option("--system", show_default=False, help="The system of the run, if it is no longer at its path.")
@click.option("--backend", show_default=False, help="Run on this backend instead of that of the run.")
@options.workers
@options.store
@options.as_json
@options.quiet
def shrink(
    folder: Path,
    out: Path | None,
    seconds: float,
    system: str | None,
    backend: str | None,
    workers: str,
    store: Path,
    as_json: bool,
    quiet: bool,
) -> int:
    """Make a failure small, and make it come back often.

    Searches for the faults and settings with which the anomaly of RUN comes back most often per minute, and among those
    for the simplest. The result is a finding: one file for `capsize replay`. The same command continues a search.

    Exit code 2: the anomaly did not come back in fresh tries.
    """
    if (folder / FILE).is_file() and not (folder / files.RUN).exists():
        anomaly: str | None = read_finding(folder).anomaly
        folder = run_of_hunt(folder)
    else:
        folder = failed_run(files.run_folder(folder))
        anomaly = leading_anomaly(folder)
    if anomaly is None:
        raise UsageError(f"{folder}: this run has no anomaly; shrink needs one that was INVALID")
    if out is not None and out.is_dir():
        out = out / f"{anomaly}.json"
    finding = with_changes(finding_of_run(folder, anomaly), system, {}, backend)
    shrunk = shrink_and_print(folder, finding, store, seconds, workers, out=out, as_json=as_json, quiet=quiet)
    return 0 if shrunk.finding.tally.came_back else 2


def shrink_and_print(
    folder: Path,
    finding: Finding,
    store: Path,
    seconds: float,
    workers: str,
    *,
    as_json: bool,
    quiet: bool,
    out: Path | None = None,
    accept: Tally | None = None,
    command: str = "shrink",
) -> Shrinking:
    """Shrink the run in `folder`, write its finding up, and print the answer."""
    began_s = time.monotonic()
    with Progress(quiet=quiet) as progress:
        session = Shrinking(folder.resolve(), finding, (out or folder / FILE).resolve(), store.resolve(), progress.log)
        progress.log(f"shrink    {finding.anomaly}; the best result so far is always in {files.shown(session.out)}")
        session.shrink(seconds, workers, accept=accept)
        files.write_text(folder / SHRUNK_SCHEDULE, session.finding.scenario.trial.schedule.to_text())
        write_up(session.finding, session.evidence)
        if as_json:
            data = _as_data(session, finding, time.monotonic() - began_s)
            progress.answer(json.dumps({"version": 1, "command": command, **data}))
        else:
            progress.answer(_as_text(session))
    return session


def _as_text(session: Shrinking) -> str:
    finding, out = session.finding, str(files.shown(session.out))
    rows = facts_of(finding)
    rows += [
        ("also", f"{name}: capsize shrink {shlex.quote(str(files.shown(run)))}") for name, run in session.others.items()
    ]
    if session.ended_by not in (None, TIME_LIMIT) or not finding.tally.tries:
        rows.append(("note", f"ended by {session.ended_by or TIME_LIMIT}; the same command continues"))
    if session.tries and all(each.outcome.doubt for each in session.tries):
        rows.append(("note", f"no try proved anything; the last one: {session.tries[-1].outcome.doubt}"))
    evidence = files.shown(session.evidence)
    rows += [("report", str(evidence / files.REPORT)), ("issue", str(evidence / files.ISSUE))]
    rows.append(("next", shlex.join(["capsize", "replay", out])) if finding.tally.came_back else ("saved", out))
    headline = f"{'SHRUNK' if finding.tally.came_back else 'UNKNOWN':<8} {rate_sentence(finding)}"
    return "\n".join(map(terminal_line, [headline, *(f"  {label:<6}  {text}" for label, text in rows)]))


def _as_data(session: Shrinking, original: Finding, took_s: float) -> dict[str, Any]:
    finding, out = session.finding, str(files.shown(session.out))
    scenario, schedule = finding.scenario, str(files.shown(session.run / SHRUNK_SCHEDULE))
    if isinstance(scenario, RealScenario):
        steps, limit_s = scenario.schedule.steps, scenario.config.time_limit_s
        repeat = replace(scenario.config, schedule=schedule).command()
    else:
        steps, limit_s = scenario.trial.schedule.steps, scenario.trial.options.get("time_limit_s", 0.0)
        repeat = shlex.join(["capsize", "replay", out])
    return {
        "anomaly": finding.anomaly,
        "finding": out,
        "from_faults": len(original.scenario.trial.schedule.steps),
        "faults": len(steps),
        "time_limit_s": limit_s,
        "came_back": finding.tally.came_back,
        "tries": finding.tally.tries,
        "tried": session.new_tries,
        "took_s": round(took_s, 1),
        "anomalies": Counter(name for each in session.tries for name in each.outcome.related + each.outcome.unrelated),
        "steps": [step.to_json() for step in steps],
        "schedule": schedule,
        "report": str(files.shown(session.evidence / files.REPORT)),
        "repeat": repeat,
    }
