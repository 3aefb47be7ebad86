"""`capsize trace`: follow one write through the cluster, by the events that the nodes recorded."""

import json
from collections.abc import Sequence
from pathlib import Path

import click

from capsize.cli import options
from capsize.errors import StoreError, UsageError
from capsize.history.output_files import Output
from capsize.history.store import run_folder
from capsize.report.entry.output import as_html, as_text
from capsize.report.entry.output import as_json as as_object
from capsize.report.entry.trace import commands, trace_entry
from capsize.trace.causality import causal_order
from capsize.trace.events import TraceEvent, one_by_one, parse_trace


@click.command("trace")
@click.argument("folder", metavar="[DIR]", type=options.PATH, default=Path("store/latest"))
@click.option("--index", type=options.Number(int), show_default="the last command", help="Log index of the entry.")
@click.option("--term", type=options.Number(int), help="Term of the entry, if several leaders wrote at this index.")
@click.option(
    "--script", "--scenario", help="Play this script on the reference Raft, and trace that (docs/reference/scripts.md)."
)
@click.option("--html", type=options.PATH, help="Write a diagram of the messages to this HTML file.")
@options.as_json
def trace(
    folder: Path, index: int | None, term: int | None, script: str | None, html: Path | None, as_json: bool
) -> int:
    """Trace one write through the cluster.

    Shows append, fsync, AppendEntries, checks, acknowledgements, majority and apply. DIR is a run in the store; without
    it, the newest.
    """
    if script:
        (events, known), clocks = _played(script), ""
    else:
        events, clocks = _recorded(folder)
        known = commands(events)
    if index is None:
        if not known:
            raise UsageError(f"{script or folder}: no leader appended a client's command; --index names another entry")
        index, term = known[-1]
    traced = trace_entry(events, index, term)
    if traced is None:
        near = f"; commands are at {known[0][0]} to {known[-1][0]}" if known else ""
        raise UsageError(
            f"--index: no leader appended an entry at index {index}{f' in term {term}' if term else ''}{near}"
        )
    if html is not None:
        Output.PAGE.write(html, as_html(traced), "--html")
    print(json.dumps(as_object(traced) | {"command": "trace"}) if as_json else as_text(traced, clocks))
    return 0


def _recorded(folder: Path) -> tuple[Sequence[TraceEvent], str]:
    """Return the events of all nodes, causes before effects, and a note if the hosts had different clocks.

    Reads only files below the run's folder.
    """
    from capsize.trace.clocks.offsets import on_one_clock, one_way_delays
    from capsize.trace.packed import open_trace

    files = sorted(run_folder(folder).glob("nodes/*/trace.jsonl"))
    if not files:
        raise StoreError(f"{folder}: this run has no trace.jsonl; only some systems write one, such as --system raft")
    traces: list[list[TraceEvent]] = []
    for path in files:
        with open_trace(path) as lines:
            traces.append(list(parse_trace(lines, name=str(path))))
    delays = one_way_delays(event for trace in traces for event in trace)
    if not delays.disagree:
        return list(causal_order(traces)), ""
    shifts = delays.offsets()
    off_ms = max(shift.slack_ns for shift in shifts.values()) / 1e6
    away = sorted({event.node for trace in traces for event in trace} - set(shifts))
    note = f"Times of different hosts were aligned by the messages between them, within {off_ms:.1f} ms"
    note += f"; not those of {', '.join(away)}, which had no messages in both directions" if away else ""
    return list(causal_order([list(on_one_clock(trace, shifts)) for trace in traces])), note


def _played(name: str) -> tuple[Sequence[TraceEvent], list[tuple[int, int]]]:
    """Return the events of a script on the reference Raft without bugs, and index and term of the script's commands."""
    from capsize.run.testbeds.scripts import plain_trials, played
    from capsize.run.testbeds.simulated import simulated_testbed
    from capsize.simulator.drivers.reference import WORD
    from capsize.simulator.scripts.parser import named_script

    script = named_script(name, "--script")
    testbed = simulated_testbed(WORD, fixed={"pre_vote": "true"})  # no terms without a leader
    run = played(testbed, plain_trials(testbed, script)[-1])  # with the plainest settings
    events = [one for fact in run.facts for one in (one_by_one(fact) if fact.ev == "apply" else (fact,))]
    return events, commands(event for event in events if event.mono < 1000 * run.ended_us)
