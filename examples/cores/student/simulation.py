"""Runs `capsize simulate`, and separates the notes of the driver from what the student's Raft prints."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any, NamedTuple

from build import HERE, Problem

PRINTED = re.compile(r" *(?P<time>\d+\.\d+) s (?P<node>n\d+): (?P<text>.*)")
"""A line that a server has printed."""
FIRST_PRINTS = re.compile(r"\d+\.\d+ s n0:")
"""Stands before each line of a program that did not start; capsize has joined them."""
NOTE = "for check.py: "


class NoStart(Problem):
    """The program ended before it could call Make; the text has what it printed."""


class Line(NamedTuple):
    """A line that a server has printed."""

    time_s: float
    node: str
    text: str


class Simulation(NamedTuple):
    """What `capsize simulate` said. Only a single run has prints and notes."""

    result: dict[str, Any]
    prints: list[Line]
    notes: list[dict[str, Any]]
    """What `tell` in rules/rules.go printed, with `node` and `time_s`."""

    @property
    def invalid(self) -> list[dict[str, Any]]:
        return [run for run in self.result["found"] if run["valid"] is False]

    def notes_about(self, about: str) -> list[dict[str, Any]]:
        return [note for note in self.notes if note["about"] == about]


def capsize() -> str:
    """Return the command: on the PATH, or in the .venv of the repository around this folder."""
    places = [Path(sys.executable).parent, *(folder / ".venv" / "bin" for folder in (HERE, *HERE.parents))]
    found = shutil.which("capsize", path=os.pathsep.join([*map(str, places), os.environ.get("PATH", "")]))
    if found is None:
        raise Problem("capsize is missing. In its repository: python3 -m venv .venv && .venv/bin/pip install '.[wasm]'")
    return found


def simulate(driver: Path, options: list[str]) -> Simulation:
    """Simulate the driver. Raises Problem."""
    command = [capsize(), "simulate", "--core", shlex.quote(str(driver)), *options, "--json"]
    done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    if not done.stdout.startswith("{") or "found" not in (result := json.loads(done.stdout)):
        if "did not answer to 'hello'" in done.stderr:
            raise NoStart("\n".join(line.strip() for line in FIRST_PRINTS.split(done.stderr)[1:]))
        raise Problem(done.stderr.strip()[-2000:])
    simulation = Simulation(result, [], [])
    for match in filter(None, map(PRINTED.fullmatch, done.stderr.splitlines())):
        time_s, node = float(match["time"]), match["node"]
        text, is_note, note = match["text"].partition(NOTE)  # the Raft may have left a line unfinished
        if is_note:
            simulation.notes.append({**json.loads(note), "node": node, "time_s": time_s})
        if text or not is_note:
            simulation.prints.append(Line(time_s, node, text))
    return simulation
