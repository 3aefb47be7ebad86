"""`capsize mutants`: count how many known bugs capsize catches. Each mutant of the reference Raft has one bug."""

from __future__ import annotations

import datetime
import json
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import click

from capsize.cli import options
from capsize.config import RunConfig
from capsize.errors import UsageError, no_such
from capsize.raft.mutants import catalogue, find
from capsize.run.origin.provenance import commit
from capsize.selftest.simulated_score import CLEAN, SimulatedScore, all_names, directed_words, score
from capsize.simulator.scripts.parser import all_scripts, named_script
from capsize.suite.workers import open_workers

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
def mutants(
    only: Sequence[str],
    runs: int,
    seed: int,
    script: Sequence[str],
    workers: str,
    backend: str,
    profile: Sequence[str],
    rounds: int,
    minutes: float,
    record: Path | None,
    store: Path,
    as_json: bool,
) -> int:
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
    _refuse_ignored(
        backend,
        real={"--profile": profile, "--record": record},
        simulated={"--script": script},
    )
    if backend:
        return _real(
            only or known, backend, profile, rounds, minutes, seed, record, workers, store, as_json, bool(only)
        )
    real_only = {mutant.name for mutant in catalogue() if mutant.needs_real_nodes}
    return _simulated(only or [name for name in known if name not in real_only], runs, seed, script, workers, as_json)


def _refuse_ignored(backend: str, *, real: Mapping[str, object], simulated: Mapping[str, object]) -> None:
    """Raise UsageError for an option that would have no effect, and for an unknown backend."""
    if backend and backend not in BACKENDS:
        raise UsageError(f"--backend: cannot score mutants on {backend!r}; expected {' or '.join(BACKENDS)}")
    for flag, given in (simulated if backend else real).items():
        if given:
            other = "the simulator; leave --backend out" if backend else "real runs; add --backend docker or local"
            raise UsageError(f"{flag}: works only with {other}")


def _simulated(names: Sequence[str], runs: int, seed: int, scripts: Sequence[str], workers: str, as_json: bool) -> int:
    for name in scripts:
        named_script(name, "--script")

    def report(mutant: SimulatedScore) -> None:
        if as_json:
            print(f"{mutant.name}: {mutant.caught}/{mutant.runs}", file=sys.stderr, flush=True)
            return
        failure = "ALARM " if mutant.control or mutant.name == CLEAN else "MISSED"
        word = "ok    " if mutant.as_it_should else failure
        checks = ", ".join(f"{check} {count}" for check, count in list(mutant.random.items())[:4])
        first = f"after {mutant.first_s} s (seed {mutant.first_seed})" if mutant.first_s is not None else ""
        print(f"{word} {mutant.name:30} random {mutant.caught:>3}/{mutant.runs:<3} {checks} {first}".rstrip())
        if mutant.directed:
            print(f"       {'':30} directed {directed_words(mutant.directed)}")
        sys.stdout.flush()

    with open_workers(workers, lambda line: print(line, file=sys.stderr, flush=True)) as pool:
        scores = score(names, runs=runs, first_seed=seed, scripts=scripts or None, workers=pool, on_score=report)
    if as_json:
        rows = [mutant.to_json() for mutant in scores]
        played = len(scripts or all_scripts())
        print(json.dumps({"version": 1, "command": "mutants", **_provenance(), "scenarios": played, "rows": rows}))
    else:
        bugs = [mutant for mutant in scores if mutant.name != CLEAN and not mutant.control]
        caught, at_random = sum(mutant.found for mutant in bugs), sum(mutant.caught > 0 for mutant in bugs)
        print(f"{caught} of {len(bugs)} mutants caught, {at_random} by random runs")
    return 0 if all(mutant.as_it_should for mutant in scores) else 1


def _real(
    names: Sequence[str],
    backend: str,
    profiles: Sequence[str],
    rounds: int,
    minutes: float,
    seed: int,
    record: Path | None,
    workers: str,
    store: Path,
    as_json: bool,
    chosen: bool,
) -> int:
    from capsize.selftest.real_score import CLEAN, PROFILES, Attempt, by_profile, score_on_nodes

    by_name = {profile.name: profile for profile in PROFILES}
    for name in profiles:
        if name not in by_name:
            raise no_such("profile", name, by_name, flag="--profile")
    correct = {CLEAN, *(mutant.name for mutant in find([name for name in names if name != CLEAN]) if mutant.control)}

    def report(attempt: Attempt) -> None:
        checks = ", ".join(attempt.checks) or attempt.error or f"nothing ({attempt.valid})"
        line = f"{attempt.name:30} {attempt.profile:10} {attempt.seconds:>6.1f} s  {checks}"
        print(line, file=sys.stderr if as_json else sys.stdout, flush=True)

    clusters = [RunConfig(seed=seed)]
    with open_workers(workers, lambda line: print(line, file=sys.stderr, flush=True), clusters=clusters) as pool:
        scores = score_on_nodes(
            list(names) if chosen else [CLEAN, *names],
            backend=backend,
            store=store,
            record=record,
            minutes=minutes,
            rounds=rounds,
            seed=seed,
            profiles=[by_name[name] for name in profiles] or PROFILES,
            provenance=_provenance(),
            workers=pool,
            on_attempt=report,
        )
    bugs = [score for score in scores if score.name not in correct]
    caught = [score for score in bugs if score.caught is not None]
    false_alarms = [score.name for score in scores if score.name in correct and score.caught is not None]
    if as_json:
        tries = [attempt.to_json() for score in scores for attempt in score.attempts]
        figures = {"commit": _provenance()["commit"], "caught": len(caught), "bugs": len(bugs)}
        print(json.dumps({"version": 1, "command": "mutants", **figures, "tries": tries}))
    else:
        where = ", ".join(f"{name} {count}" for name, count in by_profile(caught).items())
        print(f"{len(caught)} of {len(bugs)} mutants caught on {backend} ({where})")
        if false_alarms:
            print(f"ALARM  {', '.join(false_alarms)}: false alarm")
    return 0 if 4 * len(caught) >= 3 * len(bugs) and not false_alarms else 1


def _provenance() -> dict[str, str]:
    """Return the commit of this checkout ("unknown" if it is none) and the date in UTC."""
    return {"commit": commit() or "unknown", "date": datetime.datetime.now(datetime.UTC).date().isoformat()}
