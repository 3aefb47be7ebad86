"""`capsize mutants`: count how many known bugs capsize catches. Each mutant of the reference Raft has one bug."""

import datetime
import json
import sys
from collections import Counter
from collections.abc import Sequence
from typing import Any

import click

from capsize.cli import options
from capsize.errors import UsageError, no_such
from capsize.raft.mutants import catalogue, find
from capsize.run.workers import open_workers
from capsize.selftest.simulated_score import CLEAN, SimulatedScore, all_names, directed_words, score
from capsize.simulator.scripts.parser import all_scripts, named_script
from capsize.test.origin.provenance import commit

BACKENDS = ("docker", "local")


@click.command("mutants")
@click.option(
    "--only", type=options.Words(), default=(), help="Comma-separated mutants; by default all (`capsize list mutants`)."
)
@click.option("--runs", type=options.Number(int, 0), default=20, help="Random simulated runs per mutant.")
@click.option("--seed", type=options.Number(int), default=0, help="Seed of the first run; the others count up from it.")
@click.option(
    "--script",
    "--scenario",
    type=options.Words(),
    default=(),
    help="Comma-separated scripts (docs/reference/scripts.md); by default all.",
)
@options.workers
@click.option("--backend", default="", show_default=False, help="Score on real nodes: docker or local.")
@click.option(
    "--profile", type=options.Words(), default=(), help="Comma-separated profiles of real runs; by default all."
)
@click.option("--rounds", type=options.Number(int, 1), default=1, help="Real runs of each profile.")
@click.option(
    "--minutes", type=options.Number(float, 0), default=10.0, help="Maximum time of real runs for each mutant."
)
@click.option(
    "--record", type=options.PATH, help="File to record real runs in; an interrupted score continues from it."
)
@options.store
@options.as_json
def mutants(only: Sequence[str], runs: int, script: Sequence[str], backend: str, **given: Any) -> int:
    """Count how many planted bugs capsize catches.

    Each mutant is the reference Raft with one bug. Prints which check caught it, and after how long. Mutants run on the
    simulator or, with --backend, on real nodes. Some, such as those of transactions and upgrades, need real nodes.

    On real nodes, each mutant goes through the same profiles of short runs until it is caught.

    Exit code 1: a mutant was missed (on real nodes: more than a quarter of them), or there was a false alarm.
    """
    known = all_names()
    for name in only:
        if name not in known:
            raise no_such("mutant", name, known, flag="--only")
    if backend and backend not in BACKENDS:
        raise UsageError(f"--backend: cannot score mutants on {backend!r}; expected {' or '.join(BACKENDS)}")
    if backend and script:
        raise UsageError("--script: works only with the simulator; leave --backend out")
    if backend:
        return _real(only or [CLEAN, *known], backend, **given)
    for name in ("profile", "record"):
        if given[name]:
            raise UsageError(f"--{name}: works only with real runs; add --backend docker or local")
    real_only = {mutant.name for mutant in catalogue() if mutant.needs_real_nodes}
    names, seeds = only or [name for name in known if name not in real_only], range(given["seed"], given["seed"] + runs)
    return _simulated(names, seeds, script or list(all_scripts()), given["workers"], given["as_json"])


def _log(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def _simulated(names: Sequence[str], seeds: range, scripts: Sequence[str], workers: str, as_json: bool) -> int:
    for name in scripts:
        named_script(name, "--script")
    scores: list[SimulatedScore] = []
    with open_workers(workers, _log) as pool:
        for mutant in score(names, seeds, scripts, pool):
            scores.append(mutant)
            if as_json:
                _log(f"{mutant.name}: {mutant.caught}/{mutant.runs}")
            else:
                print(_as_text(mutant), flush=True)
    if as_json:
        rows = [mutant.to_json() for mutant in scores]
        print(
            json.dumps({"version": 1, "command": "mutants", **_provenance(), "scenarios": len(scripts), "rows": rows})
        )
    else:
        bugs = [mutant for mutant in scores if mutant.name != CLEAN and not mutant.control]
        caught, at_random = sum(mutant.found for mutant in bugs), sum(mutant.caught > 0 for mutant in bugs)
        print(f"{caught} of {len(bugs)} mutants caught, {at_random} by random runs")
    return 0 if all(mutant.as_it_should for mutant in scores) else 1


def _as_text(mutant: SimulatedScore) -> str:
    failure = "ALARM " if mutant.control or mutant.name == CLEAN else "MISSED"
    word = "ok    " if mutant.as_it_should else failure
    checks = ", ".join(f"{check} {count}" for check, count in list(mutant.random.items())[:4])
    first = f"after {mutant.first_s} s (seed {mutant.first_seed})" if mutant.first_s is not None else ""
    line = f"{word} {mutant.name:30} random {mutant.caught:>3}/{mutant.runs:<3} {checks} {first}".rstrip()
    return f"{line}\n       {'':30} directed {directed_words(mutant.directed)}" if mutant.directed else line


def _real(
    names: Sequence[str], backend: str, *, profile: Sequence[str], workers: str, as_json: bool, **options: Any
) -> int:
    """`options` are those of `score_on_nodes`."""
    from capsize.selftest.real_score import PROFILES, Attempt, score_on_nodes

    by_name = {kind.name: kind for kind in PROFILES}
    for name in profile:
        if name not in by_name:
            raise no_such("profile", name, by_name, flag="--profile")
    profiles = [by_name[name] for name in profile] or PROFILES
    correct = {CLEAN, *(mutant.name for mutant in find([name for name in names if name != CLEAN]) if mutant.control)}

    def report(attempt: Attempt) -> None:
        checks = ", ".join(attempt.checks) or attempt.error or f"nothing ({attempt.valid})"
        line = f"{attempt.name:30} {attempt.profile:10} {attempt.seconds:>6.1f} s  {checks}"
        print(line, file=sys.stderr if as_json else sys.stdout, flush=True)

    with open_workers(workers, _log, clusters=profiles[:1]) as pool:
        scores = score_on_nodes(
            names,
            backend=backend,
            profiles=profiles,
            provenance=_provenance(),
            workers=pool,
            on_attempt=report,
            **options,
        )
    bugs = [score for score in scores if score.name not in correct]
    caught = [score.caught.profile for score in bugs if score.caught is not None]
    false_alarms = [score.name for score in scores if score.name in correct and score.caught is not None]
    if as_json:
        tries = [attempt.to_json() for score in scores for attempt in score.attempts]
        figures = {"commit": _provenance()["commit"], "caught": len(caught), "bugs": len(bugs)}
        print(json.dumps({"version": 1, "command": "mutants", **figures, "tries": tries}))
    else:
        where = ", ".join(f"{name} {count}" for name, count in Counter(caught).items())
        print(f"{len(caught)} of {len(bugs)} mutants caught on {backend} ({where})")
        if false_alarms:
            print(f"ALARM  {', '.join(false_alarms)}: false alarm")
    return 0 if 4 * len(caught) >= 3 * len(bugs) and not false_alarms else 1


def _provenance() -> dict[str, str]:
    """Return the commit of this checkout ("unknown" if it is none) and the date in UTC."""
    return {"commit": commit() or "unknown", "date": datetime.datetime.now(datetime.UTC).date().isoformat()}
