#!/usr/bin/env python3
"""Test a Raft of MIT's 6.5840 in capsize's simulator, and say which rule of the Raft paper it breaks.

Exit code 0: nothing was found; 1: a rule is broken; 2: the check could not tell.
"""

from __future__ import annotations

import argparse
import os
import shlex
import sys
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from build import BUILD, HERE, Problem, build, opens_sockets, part_of, raft_in, sources, variables_of
from explain import RULES, describe_crash, explain, finding_of, guesses, not_understood, show
from simulation import NoStart, Simulation, capsize, simulate

MISTAKES = (
    "election-restriction",
    "persist-after-reply",
    "stale-replies",
    "apply-under-lock",
    "timer-reset",
    "figure-8",
    "success-without-entries",
    "always-cut",
    "candidate-forgets-vote",
    "vote-again",
)
PARTS = {"A": "elections", "B": "log", "C": "persistence", "D": "snapshots"}
NETWORK = "partition,shape,messages,pause-process,time-rate"
CRASHES = "kill,power-loss,hand-over"
OPERATIONS = "150"
"""Requests in a run. Each save holds the whole log, so long logs are slow."""
FIRST_RUNS = 16
"""Most mistakes show in so many runs, so these come before the others."""
FIELDS = (
    *("Term", "LastLogIndex", "LastLogTerm", "VoteGranted"),
    *("PrevLogIndex", "PrevLogTerm", "Entries", "LeaderCommit", "Success", "Entry.Term"),
)
"""Those of Figure 2 that the rules read; rules/names.go finds them."""
NO_SOCKETS = "Your code imports the package net or net/http, and there are no sockets here. Do not open a port."


class Stage(NamedTuple):
    """Some runs of `capsize simulate`."""

    title: str
    options: list[str]
    seed: int
    runs: int


def stages(part: str, seed: int, runs: int) -> Iterator[Stage]:
    """Yield the runs for a part of the lab, the simplest first."""
    load = ["--operations", OPERATIONS]
    yield Stage("no faults", [*load, "--faults", "none", "--opt", "calm=true"], seed, 1)
    title, faults = "partitions, lost and late messages", [*load, "--faults", NETWORK]
    yield Stage(title, faults, seed, min(runs, FIRST_RUNS))
    yield Stage("replies that come terms later", [*load, *_following("late")], seed, 8)
    if part >= "C":
        title, faults = "the same with crashes", [*load, "--faults", f"{NETWORK},{CRASHES}"]
    if runs > FIRST_RUNS:
        yield Stage(title if part >= "C" else "more of the same", faults, seed + FIRST_RUNS, runs - FIRST_RUNS)
    yield Stage("a candidate that cannot win keeps asking", [*load, *_following("nagging")], seed, 4)


def _following(schedule: str) -> list[str]:
    return ["--nodes", "3", "--schedule", str(HERE / "schedules" / f"{schedule}.json")]


def write_again(raft: Path, name: str, options: list[str]) -> str:
    """Write the script that repeats a finding, and return its path. Later checks leave it there."""
    command = shlex.join([sys.executable, str(HERE / "again.py"), str(raft), *options])
    script = BUILD / f"again-{name}-{zlib.crc32(command.encode()):08x}"
    script.write_text(f'exec {command} "$@"\n', encoding="utf-8")
    return shlex.quote(min(os.path.relpath(script), str(script), key=len))


def report(raft: Path, run: Simulation, options: list[str], runs: str) -> None:
    """Print the finding of a single run, and how to repeat it."""
    finding = finding_of(run.invalid[0])
    print()
    for label, text in explain(finding, run):
        show(label, text)
    if finding.name == "crashed" and opens_sockets(raft):
        show("note", NO_SOCKETS)
    script = write_again(raft, finding.name, options)
    switches = "".join(f"{name}={shlex.quote(os.environ.get(name, '1'))} " for name in variables_of(raft))
    show("runs", f"{runs} failed; this is seed {run.invalid[0]['seed']}. n1 is peers[0].")
    show("prints", f"{switches}sh {script}    # the same run, with all that your Raft prints")
    show("picture", f"sh {script} --report report.html    # the same run as a page")


def check(given: argparse.Namespace) -> int:
    """Build, run the stages up to the first finding, and return the exit code."""
    raft = raft_in(given.raft or HERE / "raft")
    capsize()  # if it is missing, say so before the build
    if given.mistake and raft != HERE / "raft":
        raise Problem("--mistake works only with the stand-in; leave out your folder")
    part = given.part or part_of(raft)
    show("raft", f"{os.path.relpath(raft)}: {', '.join(file.name for file in sources(raft))}")
    show("part", f"{part} ({PARTS[part]}){'' if given.part else ', to judge by the code; --part chooses another'}")
    show("build", "about 15 s after each change of the code")
    try:
        return run_stages(given, raft, part)
    except NoStart as ended:
        print()
        show("CRASHED", "The program ended before Make was called: in an init() or in the value of a global variable.")
        show("what", describe_crash(str(ended)))
        if opens_sockets(raft):
            show("check", NO_SOCKETS)
        return 1


def run_stages(given: argparse.Namespace, raft: Path, part: str) -> int:
    """Run the stages up to the first finding, and return the exit code."""
    driver = build(raft)
    values = {"part": part, "mistake": given.mistake, "skip": ",".join(given.skip), "fields": ",".join(given.field)}
    settings = [word for name, value in values.items() if value for word in ("--opt", f"{name}={value}")]
    total = weak = skipped = 0
    missing: list[str] = []
    for stage in stages(part, given.seed, given.runs):
        show("run", f"{stage.runs:3} × {stage.title}")
        options = [*settings, *stage.options]
        runs = simulate(driver, [*options, *f"--seed {stage.seed} --runs {stage.runs} --jobs {given.jobs}".split()])
        invalid = [run for run in runs.invalid if finding_of(run).name not in given.skip]
        if total == 0 and (guessed := guesses(runs)):
            show("note", f"The rules took {', '.join(guessed)}. If that is wrong, see --field.")
        if invalid:
            options += ["--seed", str(min(invalid, key=lambda run: finding_of(run).rank)["seed"])]
            single = runs if stage.runs == 1 else simulate(driver, options)
            if not single.invalid:
                raise Problem(f"a run failed, but not when it was repeated: {shlex.join(options)}")
            report(raft, single, options, f"{len(invalid)} of {stage.runs}")
            for sentence in missing:
                show("note", sentence)
            return 1
        if total == 0:
            missing = not_understood(runs, part)
            for sentence in missing:
                show("note", sentence)
        total += stage.runs
        skipped += len(runs.invalid)
        if part != "A":  # without a log, nothing can be committed
            weak += len(runs.result["found"]) - len(runs.invalid)
    print()
    if missing:
        show("UNKNOWN", f"Nothing was found in {total} runs, but some rules were off.")
        for sentence in missing:
            show("check", sentence)
    elif 2 * weak >= total:
        slow = "Are elections or repairs of logs slow?"
        show("UNKNOWN", f"In {weak} of {total} runs, almost nothing was committed. {slow}")
    elif 2 * (weak + skipped) >= total:
        show("UNKNOWN", f"{skipped} of {total} runs broke a rule that you skip, and prove nothing about the others.")
    else:
        caution = "That is no proof: run the course's tests, too."
        other = "other " if given.skip else ""
        show("PASSED", f"No {other}rule of part {part} was broken in {total - skipped} runs. {caution}")
        return 0
    return 2


def field(text: str) -> str:
    """Return a value of --field."""
    role, _, name = text.partition("=")
    if role not in FIELDS or not name.replace(".", "").isidentifier():
        raise argparse.ArgumentTypeError(f"{text!r} is not FIELD=NAME with a FIELD of {', '.join(FIELDS)}")
    return text


def positive(text: str) -> int:
    """Return a number of at least 1."""
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def main() -> int:
    """Read the command line, and check."""
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("raft", nargs="?", type=Path, help="the folder with your raft.go; without it, the stand-in is tested")
    add("--part", type=lambda text: text[-1:].upper(), choices=PARTS, help="how far you are; default: guessed")
    add("--runs", type=positive, default=64, help="number of runs with random faults (default: 64)")
    add("--seed", type=positive, default=1, help="seed of the first run (default: 1)")
    add("--skip", action="append", default=[], choices=RULES, metavar="RULE", help="do not check this rule; repeatable")
    add("--field", action="append", default=[], type=field, help="your name of a field, as PrevLogTerm=Before")
    add("--jobs", type=positive, default=os.cpu_count() or 1, help="number of processes (default: all cores)")
    add("--mistake", choices=MISTAKES, help="plant this mistake in the stand-in")
    try:
        return check(parser.parse_args())
    except (Problem, OSError) as problem:
        print(f"check.py: {problem}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
