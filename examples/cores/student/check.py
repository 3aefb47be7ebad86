#!/usr/bin/env python3
"""Test a Raft of MIT's 6.5840 in capsize's simulator, and say which rule of the Raft paper it breaks.

Exit code 0: nothing was found; 1: a rule is broken; 2: the check could not tell.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from build import BUILD, HERE, Problem, build, part_of, raft_in, sources

MISTAKES = (
    "election-restriction",
    "persist-after-reply",
    "stale-replies",
    "apply-under-lock",
    "timer-reset",
    "figure-8",
)
PARTS = {"A": "elections", "B": "log", "C": "persistence", "D": "snapshots"}
NETWORK = "partition,shape,messages,pause-process,time-rate"
CRASHES = "kill,power-loss,hand-over"
OPERATIONS = "150"
"""Requests in a run. Each save holds the whole log, so long logs are slow."""
FIRST_RUNS = 16
"""Most mistakes show in so many runs, so these come before the others."""
UNDERSTOOD = {"RequestVote": "A", "AppendEntries": "B"}
"""The RPCs that the rules read, and from which part on."""
PROPERTIES = {
    "I1": "Figure 3, Election Safety: at most one leader can be elected in a term.",
    "I10": "Figure 3, State Machine Safety: no two servers apply different entries at one index.",
    "I11": "Figure 2, All Servers: increment lastApplied by one, and apply log[lastApplied].",
    "did-not-recover": "Progress: once the network works again, a leader is elected and commits new entries.",
}
"""What capsize finds across nodes, in the words of the paper."""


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
    return ["--nodes", "3", "--schedule", os.path.relpath(HERE / "schedules" / f"{schedule}.json")]


def capsize() -> str:
    """Return the command: on the PATH, or in the .venv of the repository around this folder."""
    places = [Path(sys.executable).parent, *(folder / ".venv" / "bin" for folder in (HERE, *HERE.parents))]
    found = shutil.which("capsize", path=os.pathsep.join([*map(str, places), os.environ.get("PATH", "")]))
    if found is None:
        raise Problem("capsize is missing. In its repository: python3 -m venv .venv && .venv/bin/pip install '.[wasm]'")
    return found


def simulate(command: list[str]) -> tuple[dict[str, Any], str]:
    """Return the result of `capsize simulate`, and its stderr."""
    done = subprocess.run([*command, "--json"], capture_output=True, text=True, errors="replace", check=False)
    if not done.stdout.startswith("{") or "found" not in (result := json.loads(done.stdout)):
        raise Problem(done.stderr.strip()[-2000:])
    return result, done.stderr


def explained(run: dict[str, Any]) -> list[tuple[str, str]]:
    """Return labels and texts for an invalid run. A node's own end comes first: the rest follows from it."""
    for reason in run["because"]:
        if ended := re.search(r"(n\d+) stopped itself after ([\d.]+ s): (.*)", reason, re.DOTALL):
            node, when, words = ended.groups()
            if broken := re.match(r"panic: broken rule (\S+): (.*?)(\n\ngoroutine|$)", words, re.DOTALL):
                rule, *did, advice = broken[2].split("\n\t")
                did[0] = f"At {when}, {did[0]}"
                return [
                    ("BROKEN", rule),
                    ("what", "\n".join(did)),
                    ("check", advice),
                    ("ignore", f"--skip {broken[1]}"),
                ]
            return [("CRASHED", f"{node} ended at {when}."), ("what", _own_frames(words))]
    name = next((name for name in PROPERTIES if name in run["alarms"]), "")
    rule = PROPERTIES.get(name, f"capsize found {run['alarms'][0]}: the servers did not act like one (§8).")
    return [("BROKEN", rule), *(("what", reason) for reason in run["because"][:3])]


def _own_frames(words: str) -> str:
    """Return a node's last words, and of their stack only the student's functions."""
    message, _, stack = words.partition("\n\ngoroutine ")
    frames = re.findall(r"^6\.5840/(?:raft|own/\S+?)\.(.*)\(.*\n\t(\S+)", stack.partition("\n\n")[0], re.MULTILINE)
    return "\n".join([message, *(f"  in {name.removeprefix('(*Raft).')} ({Path(file).name})" for name, file in frames)])


def show(label: str, text: str) -> None:
    """Print a text beside its label. Indented lines, and commands, stay whole."""
    whole = label in ("prints", "picture")
    lines = [
        part for line in text.split("\n") for part in ([line] if whole or line[:1] == " " else textwrap.wrap(line, 100))
    ]
    print(f"{label:9}" + f"\n{'':9}".join(lines), flush=True)


def check(given: argparse.Namespace) -> int:
    """Build, run the stages up to the first finding, and return the exit code."""
    raft, program = raft_in(given.raft or HERE / "raft"), capsize()
    if given.mistake and raft != HERE / "raft":
        raise Problem("--mistake works only with the stand-in; leave out your folder")
    part = given.part or part_of(raft)
    show("raft", f"{os.path.relpath(raft)}: {', '.join(file.name for file in sources(raft))}")
    show("part", f"{part} ({PARTS[part]}){'' if given.part else ', to judge by the code; --part chooses another'}")
    show("build", "about 15 s after each change of the code")
    settings = {"part": part, "mistake": given.mistake, "skip": ",".join(given.skip)}
    command = [program, "simulate", "--core", os.path.relpath(build(raft))]
    command += [word for name, value in settings.items() if value for word in ("--opt", f"{name}={value}")]
    total = weak = 0
    for stage in stages(part, given.seed, given.runs):
        show("run", f"{stage.runs:3} × {stage.title}")
        runs = ["--seed", str(stage.seed), "--runs", str(stage.runs), "--jobs", str(given.jobs)]
        result, printed = simulate([*command, *stage.options, *runs])
        invalid = [run for run in result["found"] if run["valid"] is False]
        if invalid:
            first = next((run for run in invalid if "stopped itself" in " ".join(run["because"])), invalid[0])
            print()
            for label, text in explained(first):
                show(label, text)
            again = shlex.join([*command, *stage.options, "--seed", str(first["seed"])])
            (BUILD / "again").write_text(f'cd {shlex.quote(str(Path.cwd()))} && exec {again} "$@"\n', "utf-8")
            script = shlex.quote(os.path.relpath(BUILD / "again"))
            show("runs", f"{len(invalid)} of {stage.runs} failed; this is seed {first['seed']}. n1 is peers[0].")
            show("prints", f"sh {script}                         # the same run, with all that your Raft prints")
            show("picture", f"sh {script} --report report.html    # the same run as a page")
            return 1
        for rpc, since in UNDERSTOOD.items():
            if not total and part >= since and f"capsize understood {rpc}" not in printed:
                show("note", f"The rules did not understand your {rpc}, so they check less. Add the names of its "
                     "fields in rules/names.go.")  # fmt: skip
        total += stage.runs
        weak += 0 if part == "A" else len(result["found"])  # without a log, nothing can be committed
    print()
    if 2 * weak >= total:
        show(
            "UNKNOWN",
            f"In {weak} of {total} runs, almost nothing was committed. Are elections or repairs of logs slow?",
        )
        return 2
    show("PASSED", f"No rule of part {part} was broken in {total} runs. That is no proof: run the course's tests, too.")
    return 0


def positive(text: str) -> int:
    """Return a number of at least 1."""
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def main() -> int:
    """Read the command line, and check."""
    rules = re.findall(r'^\t"([\w-]+)": ', (HERE / "rules" / "rules.go").read_text(encoding="utf-8"), re.MULTILINE)
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("raft", nargs="?", type=Path, help="the folder with your raft.go; without it, the stand-in is tested")
    add("--part", type=lambda text: text[-1:].upper(), choices=PARTS, help="how far you are; default: guessed")
    add("--runs", type=positive, default=64, help="number of runs with random faults (default: 64)")
    add("--seed", type=positive, default=1, help="seed of the first run (default: 1)")
    add("--skip", action="append", default=[], choices=rules, metavar="RULE", help="do not check this rule; repeatable")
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
