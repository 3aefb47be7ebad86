"""`capsize bisect FINDING --versions …`: which version introduced a bug, and which fixed it."""

import json
import math
import shlex
import sys
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import cycle
from pathlib import Path
from typing import Any

import click

from capsize.cli import options
from capsize.cli.progress import Progress
from capsize.cluster.loading.find import load, make
from capsize.config import parse_options
from capsize.errors import UsageError
from capsize.finding.bisect import Bisected, Bisection
from capsize.finding.changed_scenarios import for_this_release
from capsize.finding.confirmation import MAX_DOUBTFUL
from capsize.finding.outcome import Outcome
from capsize.finding.replay import repeat as repeat_finding
from capsize.finding.replay import with_changes
from capsize.finding.reproducer import RealReproducer
from capsize.finding.sources import read_finding
from capsize.history import store as files
from capsize.masking import add_choices, masked
from capsize.report.serve.disk_pages import refresh_index
from capsize.run.workers import open_workers
from capsize.test.interrupts import interruptible
from capsize.test.plan.upgrade import option_value

RUNS = "bisect"
MEMORY = "bisect.json"


@click.command("bisect")
@click.argument("path", metavar="FINDING", type=options.PATH)
@click.option(
    "--versions",
    type=options.Words(),
    required=True,
    help="Comma-separated versions, the oldest first; include the version of the finding.",
)
@click.option("--option", default="version", help="The option of the system that selects a version.")
@click.option(
    "--opt", multiple=True, metavar="KEY=VALUE", help="Pass a secret option again; capsize stores no secrets."
)
@options.workers
@options.store
@options.as_json
@options.quiet
def bisect(
    path: Path,
    versions: Sequence[str],
    option: str,
    opt: Sequence[str],
    workers: str,
    store: Path,
    as_json: bool,
    quiet: bool,
) -> int:
    """Find the versions that introduced and fixed a bug.

    FINDING is a file of `capsize shrink`, or a folder below findings/ of a hunt on real nodes. The rarer the finding
    is, the more often each version is tried. After an interruption, the same command continues.

    Exit code 2 means that no older or no newer version could be tested, or that the bug did not reproduce.
    """
    add_choices(versions)
    finding, root = with_changes(read_finding(path), None, parse_options(opt), None), store.resolve()
    reproducer = finding.reproducer
    if not isinstance(reproducer, RealReproducer):
        raise UsageError(f"{path}: this finding is from the simulator, which has no versions")
    config, memory = reproducer.config, root / RUNS / MEMORY
    stored = files.read_json(memory) if memory.exists() else {}
    about = masked(json.dumps([reproducer.to_json(), option], sort_keys=True))
    remembered: dict[str, list[bool]] = stored["tries"] if stored.get("about") == about else {}

    with (
        finding.in_directory(),
        Progress(quiet=quiet) as progress,
        open_workers(workers, progress.log, clusters=[config]) as pool,
        interruptible() as interruption,
    ):
        interruption.gentle = True
        if option not in (possible := load(config.system).options):
            known_ones = ", ".join(possible) or "none"
            raise UsageError(f"--option: {config.system} has no option {option!r}; its options: {known_ones}")
        system = make(config.system, config.options)
        known = config.options.get(option) or option_value(system, option) or str(getattr(system, option, ""))
        finding = for_this_release(finding)

        def attempts(version: str, take: Callable[[bool], bool]) -> None:
            """Earlier tries count once a run has shown that the version's program is the same."""
            of_version = reproducer.changed(None, {option: version})
            taken, uncounted, is_suspect = 0, 0, False

            def take_outcome(outcome: Outcome) -> bool:
                nonlocal taken, uncounted, is_suspect
                progress.log(f"{version:<9} {outcome}")
                is_suspect |= outcome.is_suspect and version != known  # then only a failure settles it
                if outcome.doubt is not None or (is_suspect and not outcome.came_back):
                    uncounted += 1
                    return uncounted >= MAX_DOUBTFUL
                tries = remembered.setdefault(f"{version} {outcome.fingerprint}", [])
                tries.append(outcome.came_back)
                files.write_json(memory, {"version": 1, "about": about, "tries": remembered})
                new, taken, uncounted = tries[taken:] or tries[-1:], len(tries), 0
                return any(map(take, sorted(new, reverse=True)))

            changed = replace(finding, reproducer=of_version)
            repeat_finding(changed, cycle([of_version]), root, RUNS, take_outcome, pool, interruption)

        search = Bisection(versions, known, finding.tally, attempts)
        result = search.search()
    refresh_index(root)
    repeat = shlex.join(["capsize", *sys.argv[1:]])
    if as_json:
        print(json.dumps(as_data(result, known, search.missing, repeat)))
    else:
        print(_text(result, search, repeat))
    return 2 if result.is_unknown else 0


def _side(edge: tuple[str, str] | None, outermost: str, search: Bisection, if_all_have_it: str) -> str:
    """Return the answer for the older or the newer versions."""
    if not search.rate.came_back:
        return f"unknown: the bug did not reproduce in {search.known}"
    if edge is None:
        return f"unknown: {outermost} could not be tested" if outermost in search.missing else if_all_have_it
    first, last = map(search.versions.index, edge)
    return f"in {' or '.join(search.versions[first + 1 : last + 1])}"


def _text(result: Bisected, search: Bisection, repeat: str) -> str:
    known, rate, missing = search.known, search.rate, search.missing
    introduced = _side(result.introduced, search.versions[0], search, "in the oldest of these versions, or before")
    fixed = _side(result.fixed, search.versions[-1], search, "in none of these versions")
    lines = [f"INTRODUCED  {introduced}", f"FIXED       {fixed}", f"  {known:<9} is the version of the finding"]
    for version, tally in result.tallies.items():
        line = f"  {version:<9} reproduced in {tally}"
        if not tally.came_back and version != known:
            line += f"; the chance that this is luck is at most {math.ceil(100 * rate.luck(tally.tries))} %"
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
        "unknown": result.is_unknown,
        "repeat": repeat,
    }
