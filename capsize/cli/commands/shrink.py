"""`capsize shrink RUN`: turn a failed run into a finding that is small and reproduces often."""

import json
import shlex
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from capsize.cli import options
from capsize.cli.progress import Progress
from capsize.config import parse_options
from capsize.credentials import lacking
from capsize.errors import UsageError
from capsize.finding.file import FILE, Finding
from capsize.finding.issue import write_up
from capsize.finding.rate import Tally
from capsize.finding.replay import replay_finding, with_changes
from capsize.finding.reproducer import RealReproducer
from capsize.finding.shrink.destination import Destination
from capsize.finding.shrink.session import Shrinking
from capsize.finding.shrink.source import failure_in, replayed_failure, stored_failure
from capsize.finding.shrink.tries import tally_of
from capsize.finding.sources import (
    read_finding,
)
from capsize.finding.text import cost_sentence, facts_of, rate_sentence
from capsize.history import store as files
from capsize.masking import masked
from capsize.report.serve.disk_pages import refresh_index
from capsize.text.formatting import count, terminal_line
from capsize.text.progress_lines import warning

SHRUNK_SCHEDULE = "schedule-shrunk.json"


@click.command("shrink")
@click.argument("path", metavar="RUN|FINDING", type=options.PATH)
@click.option(
    "--out",
    type=click.Path(),
    show_default=f"RUN/{FILE}, or FINDING",
    help="Write the finding to this file, or into this folder. End the name of a new folder with a slash.",
)
@click.option(
    "--anomaly", "wanted", metavar="NAME", show_default="the first in the report", help="Shrink this anomaly."
)
@click.option("--for", "seconds", type=options.DURATION, default="10m", help="The longest time to search.")
@click.option("--system", show_default=False, help="The system of the run, if it is no longer at its path.")
@click.option(
    "--opt", multiple=True, metavar="KEY=VALUE", help="Pass a secret option again; capsize stores no secrets."
)
@click.option("--backend", show_default=False, help="Run on this backend instead of the run's backend.")
@options.workers
@options.store
@options.as_json
@options.quiet
def shrink(
    path: Path,
    out: str | None,
    wanted: str | None,
    seconds: float,
    system: str | None,
    opt: Sequence[str],
    backend: str | None,
    workers: str,
    store: Path,
    as_json: bool,
    quiet: bool,
) -> int:
    """Reduce a failure to a small, reliable reproducer.

    Run this before you fix the bug. capsize searches for the faults, load and settings that reproduce the anomaly of
    RUN fastest, and then measures how often they do. The result is a finding: one file for `capsize replay`.

    Run it again, on RUN or on the file FINDING, to continue the search. Exit code 2 means that the anomaly did not
    reproduce.
    """
    changes, began_s = parse_options(opt), time.monotonic()
    if not path.is_file():
        folder, finding = failure_in(path, wanted)
    else:
        if wanted is not None:
            raise UsageError(f"--anomaly: {path} is a finding, which has only one anomaly; name its run instead")
        finding, out = with_changes(read_finding(path), system, changes, backend), out or str(path)
        with Progress(quiet=quiet) as progress:
            if (failure := stored_failure(finding, store)) is None:
                # A simulated replay tries fresh seeds only for a changed program.
                replay = replay_finding(
                    finding, store, changed=finding.exact, seconds=seconds, workers=workers, log=progress.log
                )
                if (failure := replayed_failure(finding, replay, store)) is None:
                    refresh_index(store)
                    progress.answer(_not_reproduced(finding, path, replay.runs, as_json=as_json))
                    return 2
        (folder, finding), seconds = failure, max(0.0, seconds - (time.monotonic() - began_s))
    file = None if out is None else Path(out)
    if out is not None and (out.endswith("/") or Path(out).is_dir()):
        file = Path(out, f"{finding.anomaly}.json")
    finding = with_changes(finding, system, changes, backend)
    shrunk = shrink_and_print(folder, finding, store, seconds, workers, out=file, as_json=as_json, quiet=quiet)
    return 0 if shrunk.has_reproduced else 2


def _not_reproduced(finding: Finding, path: Path, tries: int, *, as_json: bool) -> str:
    """Return the answer for the file of a finding whose bug did not show."""
    if not as_json:
        tried = f"did not reproduce in {count(tries, 'try', 'tries')}"
        result = tried if tries else "had no try before the replay ended"
        return terminal_line(f"UNKNOWN  {finding.anomaly} {result}, so {path} stays as it is")
    data = _summary(finding, finding, str(path)) | {"schedule": "", "repeat": _replay_command(finding, str(path))}
    return json.dumps({"version": 1, "command": "shrink", **data})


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
        wanted = (out or folder / FILE).resolve()
        file = Destination.choose(wanted, finding)
        if file.path != wanted:
            progress.log(warning(f"{files.shown(wanted)} has a different finding; writing {file.path.name} instead"))
        session = Shrinking(folder.resolve(), finding, file, store.resolve(), progress.log)
        progress.log(f"shrink    {finding.anomaly}; the best result so far is always in {files.shown(file.path)}")
        session.shrink(seconds, workers, accept=accept)
        files.write_text(folder / SHRUNK_SCHEDULE, session.finding.reproducer.unrolled.to_text())
        write_up(session.finding, session.evidence)
        refresh_index(store)
        if as_json:
            data = _as_data(session, finding, time.monotonic() - began_s)
            progress.answer(json.dumps({"version": 1, "command": command, **data}))
        else:
            progress.answer(_as_text(session, finding))
    return session


def _as_text(session: Shrinking, original: Finding) -> str:
    finding, out = session.finding, str(files.shown(session.out.path))
    rows = facts_of(finding)
    rows += [
        ("also", f"{name}: capsize shrink {shlex.quote(str(files.shown(run)))}") for name, run in session.others.items()
    ]
    if cost := session.has_reproduced and cost_sentence(finding):
        rows.append(("fix", cost))
    rows += [("note", note) for note in _notes(session, original)]
    evidence = files.shown(session.evidence)
    rows += [("report", str(evidence / files.REPORT)), ("issue", str(evidence / files.ISSUE))]
    rows.append(("next", _replay_command(finding, out)) if session.has_reproduced else ("saved", out))
    answer = rate_sentence(finding)
    if not session.has_reproduced and (session.kept_earlier or finding.exact):
        answer = f"{finding.anomaly} did not reproduce this time"
    elif not finding.tally.tries and (searched := tally_of(session.tries)).tries and not searched.came_back:
        answer = f"{finding.anomaly} did not reproduce in {count(searched.tries, 'try', 'tries')}"
    headline = f"{'SHRUNK' if session.has_reproduced else 'UNKNOWN':<8} {answer}"
    return "\n".join(map(terminal_line, [headline, *(f"  {label:<6}  {text}" for label, text in rows)]))


def _replay_command(finding: Finding, path: str) -> str:
    """Return the command that replays a finding, with the options whose credentials its file lacks."""
    settings = finding.reproducer.settings
    again = [masked(f"{name}={settings[name]}") for name in lacking(settings)]
    return shlex.join(["capsize", "replay", path, *(word for option in again for word in ("--opt", option))])


def _notes(session: Shrinking, original: Finding) -> Iterator[str]:
    now, before = session.finding.reproducer, original.reproducer
    if session.kept_earlier:
        yield "this search found nothing better, so the file keeps its earlier finding"
    elif isinstance(now, RealReproducer) and isinstance(before, RealReproducer):
        workload = before.config.workload
        if now.config.workload != workload:
            yield f"the run had the workload {workload}; check in the report that this is the same bug"
    if session.needs_s and not session.kept_earlier and tally_of(session.tries).came_back:
        yield f"the rate needs more tries; keep the bug in, and run the command again with --for {session.needs_s}s"
    elif session.ended_by is not None:
        yield f"ended by {session.ended_by}; run the same command again to improve the finding and its rate"
    if session.finding.clean_runs_needed is None:
        needed = "measured its rate" if tally_of(session.tries).came_back else "reproduced it"
        yield f"this finding cannot confirm a fix yet; keep the bug in until shrink has {needed}"
    if session.tries and all(each.outcome.doubt for each in session.tries):
        yield f"no try proved anything; the last one: {session.tries[-1].outcome.doubt}"


def _as_data(session: Shrinking, original: Finding, took_s: float) -> dict[str, Any]:
    finding, out = session.finding, str(files.shown(session.out.path))
    reproducer, schedule = finding.reproducer, str(files.shown(session.run / SHRUNK_SCHEDULE))
    if isinstance(reproducer, RealReproducer):
        repeat = replace(reproducer.config, schedule=schedule).command()
    else:
        repeat = _replay_command(finding, out)
    return _summary(finding, original, out) | {
        "tried": session.new_tries,
        "took_s": round(took_s, 1),
        "anomalies": Counter(name for each in session.tries for name in each.outcome.related + each.outcome.unrelated),
        "schedule": schedule,
        "report": str(files.shown(session.evidence / files.REPORT)),
        "repeat": repeat,
    }


def _summary(finding: Finding, original: Finding, path: str) -> dict[str, Any]:
    """Return the keys of --json that describe the finding in the file at `path`."""
    reproducer = finding.reproducer
    if isinstance(reproducer, RealReproducer):
        steps, limit_s = reproducer.schedule.steps, reproducer.config.time_limit_s
    else:
        steps, limit_s = reproducer.trial.schedule.steps, reproducer.trial.options.get("time_limit_s", 0.0)
    return {
        "anomaly": finding.anomaly,
        "finding": path,
        "from_faults": len(original.reproducer.unrolled.steps),
        "faults": len(steps),
        "time_limit_s": limit_s,
        "came_back": finding.tally.came_back,
        "tries": finding.tally.tries,
        "steps": [step.to_json() for step in steps],
    }
