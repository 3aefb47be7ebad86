"""`capsize bisect FINDING --versions …`: which version introduced a bug, and which fixed it."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Generator, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from capsize.campaign.bisect import CONFIDENCE, Bisected, Bisection, rate_upper_bound, tries_for
from capsize.campaign.hunt.finding import FILE, HuntFinding
from capsize.campaign.shrink.shrinker import Tally
from capsize.campaign.testbeds.real_nodes import RealNodes
from capsize.campaign.trial import Trial
from capsize.campaign.workers import in_order, open_workers
from capsize.cli import options
from capsize.cli.progress import Progress
from capsize.cluster.loading.find import load, make
from capsize.config import RunConfig
from capsize.errors import UsageError
from capsize.history import store as files
from capsize.run.interrupts import EndedEarly, interruptible

MEMORY = "bisect.json"


@click.command("bisect")
@click.argument("folder", metavar="FINDING", type=options.PATH)
@click.option(
    "--versions",
    type=options.Words(),
    required=True,
    help="Comma-separated versions, the oldest first; include the version of the finding.",
)
@click.option("--option", default="version", help="The option of the system that selects a version.")
@options.workers
@options.store
@options.as_json
@options.quiet
def bisect(
    folder: Path, versions: Sequence[str], option: str, workers: str, store: Path, as_json: bool, quiet: bool
) -> int:
    """Find the versions that introduced and fixed a bug.

    FINDING is a folder below findings/ of a hunt on real nodes. The rarer the finding is, the more often each version
    is tried. After an interruption, the same command continues.
    """
    if not (folder / FILE).is_file():
        raise UsageError(f"{folder}: this is not a finding; expected a folder like store/hunt-…/findings/…")
    finding = HuntFinding.read(folder)
    if finding.exact:
        raise UsageError(f"{folder}: this finding is from the simulator, which has no versions")
    tally = finding.tally if finding.tally.came_back else finding.confirmed
    if not tally.came_back:
        raise UsageError(f"{folder}: the finding {finding.status}; bisect needs one that comes back")
    data = files.read_json(finding.run(finding.best) / files.RUN)
    config = replace(RunConfig.from_json(data["config"]), name="bisect")
    if option not in (possible := load(config.system).options):
        known_ones = ", ".join(possible) or "none"
        raise UsageError(f"--option: {config.system} has no option {option!r}; its options: {known_ones}")
    known = config.options.get(option) or str(getattr(make(config.system, config.options), option, ""))
    about = {"versions": [*versions], "schedule": finding.best.trial.name}
    memory: dict[str, Any] = files.read_json(folder / MEMORY) if (folder / MEMORY).exists() else {}
    remembered = memory.get("tallies", {}) if memory.get("about") == about else {}

    with (
        Progress(quiet=quiet) as progress,
        open_workers(workers, progress.log) as pool,
        interruptible() as interruption,
    ):
        interruption.gentle = True

        def trials(max_tries: int) -> Iterator[Trial]:
            for _ in range(max_tries):
                if interruption.by:
                    raise EndedEarly(f"interrupted by {interruption.by}; the same command continues from here")
                yield finding.best.trial

        def attempts(version: str, max_tries: int) -> Generator[bool, None, None]:
            testbed = RealNodes(replace(config, options={**config.options, option: version}), {}, store)
            for _, future in in_order(pool, testbed, trials(max_tries)):
                came_back = finding.name in future.result().names
                progress.log(f"{version:<9} {finding.name} {'came back' if came_back else 'did not come back'}")
                yield came_back

        tries = tries_for(tally.came_back / tally.tries)
        search = Bisection(versions, known, tries, attempts)
        search.tallies.update({version: Tally(*counts) for version, counts in remembered.items()})

        def on_try() -> None:
            tallies = {version: [tally.came_back, tally.tries] for version, tally in search.tallies.items()}
            files.write_json(folder / MEMORY, {"version": 1, "about": about, "tallies": tallies})

        search.on_try = on_try
        result = search.search()
    repeat = shlex.join(["capsize", *sys.argv[1:]])
    if as_json:
        print(json.dumps(as_data(result, known, search.missing, repeat)))
    else:
        print(_text(result, known, search.missing, repeat))
    return 0


def _text(result: Bisected, known: str, missing: dict[str, str], repeat: str) -> str:
    introduced = f"in {result.introduced[1]}" if result.introduced else "before the oldest of these versions"
    fixed = f"in {result.fixed[1]}" if result.fixed else "in none of these versions"
    lines = [f"INTRODUCED  {introduced}", f"FIXED       {fixed}", f"  {known:<9} is the version of the finding"]
    for version, tally in result.tallies.items():
        line = f"  {version:<9} {tally}"
        if not tally.came_back:
            line += f"; with {CONFIDENCE:.0%} certainty its rate is below {rate_upper_bound(tally.tries):.0%}"
        lines.append(line)
    lines += [f"  {version:<9} skipped: {reason}" for version, reason in missing.items()]
    return "\n".join([*lines, f"  repeat  {repeat}"])


def as_data(result: Bisected, known: str, missing: dict[str, str], repeat: str) -> dict[str, Any]:
    """Return the result for --json."""
    return {
        "version": 1,
        "command": "bisect",
        "found_in": known,
        "brought": result.introduced,
        "mended": result.fixed,
        "tries": {version: [tally.came_back, tally.tries] for version, tally in result.tallies.items()},
        "missing": missing,
        "repeat": repeat,
    }
