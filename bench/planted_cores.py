"""Put bugs into Raft libraries, one at a time, and measure how soon the trials of `capsize hunt --core` find them.

    python bench/planted_cores.py --set working --series mine      # bugs that the libraries shipped
    python bench/planted_cores.py --set classic --library etcd-raft --seed 2
    python bench/planted_cores.py --set working --confirm          # only runs the libraries' own tests
    python bench/planted_cores.py --only etcd-raft-figure-8 --build    # only builds the driver and prints its command

The recipes are in bench/planted/cores/, one file a library. Its README says how shipped bugs are chosen.

    folder     its driver, which is copied
    module     the Go module of the library, or its `crate`. Its copy is `library`, beside the driver
    build      a shell command that builds the driver there; `core` starts it, and `{}` in it stands for that folder
    test       a shell command that runs the test `{}` in `library`, if the release comes with its tests
    mistakes   each has a `name`, `says`, and `edits`: as in planted_servers.py (`file`, `find`, `replace`, `after`).
               It may have a `core` and `known` of its own. A shipped bug has its `set`, the commit of its `repair`,
               and the name of the library's `test`
    known      names of findings that the unchanged library shows in some runs; they are never counted

A search ends at the first invalid trial that is valid on the unchanged library, or at the limit of processor time.
Building, starting the drivers and the runs of the unchanged library do not count, and nothing is shrunk.
The limit is checked between trials.

With --series, results go to bench/figures/planted_cores.jsonl as they arrive. The same command continues after an
interruption, or with a higher --limit. A series belongs to one state of the code.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

import psutil
from other_load import OtherLoad
from planted_servers import HERE, PlantedBug
from rediscoveries import ROOT

from capsize.errors import CapsizeError
from capsize.hunt.search import Search
from capsize.run.testbeds.simulated import SimulatedCore, close, simulated_testbed
from capsize.run.trial import TrialResult

FIGURES = ROOT / "bench" / "figures" / "planted_cores.jsonl"
MEASURED_CODE = ("capsize", "checker", "cluster", "nemesis", "examples/cores", "bench/planted/cores", ":!*.md")
BUILD_PRODUCTS = ("library", "driver", "*.wasm", "target")
Recipe = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Measurement:
    """How far the search for one bug has come."""

    series: str | None
    bug: str
    seed: int
    commit: str
    limit_s: float
    cpu_s: float = 0.0
    trials: int = 0
    not_counted: Mapping[str, int] = field(default_factory=dict[str, int])
    """Invalid trials by anomaly: it is `known`, or the trial is not valid on the unchanged library either."""
    found: str | None = None
    by: str | None = None
    because: str | None = None
    other_load: float | None = None


def plant(library: Recipe, mistake: Recipe | None, work: Path) -> Path:
    """Return a folder with the driver and the edited library; a new one if the recipe or the driver has changed.

    Raises ValueError if the mistake does not fit the library, or a command fails.
    """
    driver, edits = ROOT / library["folder"], [] if mistake is None else mistake["edits"]
    digest = hashlib.sha256(json.dumps([{**library, "mistakes": None, "known": None}, edits]).encode())
    for path in _sources(driver):
        digest.update(path.read_bytes())
    folder = work / f"{(mistake or library)['name']}-{digest.hexdigest()[:8]}"
    if (folder / "planted").exists():
        return folder
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(driver, folder, ignore=shutil.ignore_patterns(*BUILD_PRODUCTS))
    copy = folder / "library"
    if "module" in library:
        cached = json.loads(_run(f"go mod download -json {library['module']}", folder))["Dir"]
        shutil.copytree(cached, copy)
        for path in (copy, *copy.rglob("*")):  # Go's cache is read-only
            path.chmod(0o755)
        _run(f"go mod edit -replace {library['module']}=./library", folder)
    else:
        packages = json.loads(_run("cargo metadata --format-version 1 --locked", folder))["packages"]
        (manifest,) = (package["manifest_path"] for package in packages if package["name"] == library["crate"])
        shutil.copytree(Path(manifest).parent, copy)
        with (folder / "Cargo.toml").open("a", encoding="utf-8") as file:
            file.write(f'\n[patch.crates-io]\n{library["crate"]} = {{ path = "library" }}\n')
    for edit in edits:
        line, path = PlantedBug(name=folder.name, says="", published="", **edit), copy / edit["file"]
        path.write_text(line.planted(path.read_text(encoding="utf-8")), encoding="utf-8")
    (folder / "planted").touch()
    return folder


def _sources(folder: Path) -> Iterator[Path]:
    for path in sorted(folder.iterdir()):
        if any(path.match(pattern) for pattern in (*BUILD_PRODUCTS, "*.md")):
            continue
        if path.is_dir():
            yield from _sources(path)
        else:
            yield path


def build(library: Recipe, mistake: Recipe, folder: Path) -> str:
    """Build the driver in a folder of `plant`, once; return the command that starts it."""
    if not (folder / "built").exists():
        _run(library["build"], folder)
        (folder / "built").touch()
    return str(mistake.get("core", library["core"])).replace("{}", shlex.quote(str(folder)))


def confirm(library: Recipe, mistake: Recipe, edited: Path, unchanged: Path) -> str:
    """Run the library's own test of a bug, and return the outcome. Raises ValueError unless only the edit fails it."""
    if "test" not in library or "test" not in mistake:
        return "skipped: the release has no test for it"
    command = library["test"].replace("{}", shlex.quote(mistake["test"]))
    _run(command, unchanged / "library")
    done = subprocess.run(command, shell=True, cwd=edited / "library", capture_output=True, text=True, check=False)
    if f"FAIL: {mistake['test']}" not in done.stdout:
        raise ValueError(f"{mistake['test']} does not fail with the edit:\n{done.stdout}{done.stderr}")
    return f"{mistake['test']} fails with the edit, and passes without it"


def _run(command: str, folder: Path) -> str:
    done = subprocess.run(command, shell=True, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise ValueError(f"`{command}` failed in {folder}:\n{done.stderr.strip() or done.stdout.strip()}")
    return done.stdout


def search(core: SimulatedCore, control: SimulatedCore, known: list[str], state: Measurement) -> Iterator[Measurement]:
    """Continue a measurement with the trials of a hunt, and yield it after each.

    Every invalid trial goes to `control`. A hunt keeps one for each anomaly, so a bug of the unchanged library would
    hide a planted bug that shows in the same way.
    """
    hunt = Search(state.seed, core)
    if state.trials:
        hunt.trial(0)  # plays the scripts to choose their variants; that time is counted already
    while state.found is None and state.cpu_s < state.limit_s:
        began_s = _processor_s()
        result = core.execute(hunt.trial(state.trials))
        state = replace(state, trials=state.trials + 1, cpu_s=round(state.cpu_s + _processor_s() - began_s, 2))
        if result.alarms:
            state = _count_invalid(state, result, control, known)
        yield state


def _count_invalid(state: Measurement, result: TrialResult, control: SimulatedCore, known: list[str]) -> Measurement:
    name, trial = result.names[0], result.trial
    if result.first_of(known) is not None or control.execute(trial).valid is not True:
        return replace(state, not_counted={**state.not_counted, name: state.not_counted.get(name, 0) + 1})
    script = f"--scripts {trial.options['script']} " if "script" in trial.options else ""
    return replace(state, found=name, by=f"{script}--seed {trial.seed}", because=next(iter(result.because), None))


def _processor_s() -> float:
    """Return the processor time of this process and of all that it started."""
    seconds, process = 0.0, psutil.Process()
    for each in (process, *process.children(recursive=True)):
        with suppress(psutil.NoSuchProcess):
            seconds += sum(each.cpu_times()[:4])
    return seconds


def _read(path: Path) -> dict[tuple[str | None, str, int], Measurement]:
    lines = path.read_text(encoding="utf-8").splitlines() if path.exists() else []
    rows = (Measurement(**json.loads(line)) for line in lines)
    return {(row.series, row.bug, row.seed): row for row in rows}


def record(state: Measurement, path: Path) -> None:
    """Add a measurement to the file, or replace its earlier state there."""
    rows = {**_read(path), (state.series, state.bug, state.seed): state}
    temporary = path.with_suffix(".tmp")
    temporary.write_text("".join(json.dumps(asdict(row)) + "\n" for row in rows.values()), encoding="utf-8")
    temporary.replace(path)


def resume(new: Measurement, path: Path) -> Measurement:
    """Return the recorded state of a measurement with the new limit, or else `new`."""
    old = _read(path).get((new.series, new.bug, new.seed), new)
    return replace(old, limit_s=max(old.limit_s, new.limit_s))


def measure(core: str, control: str, known: list[str], state: Measurement, path: Path) -> Measurement:
    """Search to the end, and record a series on the way. Raises ValueError if the code is not that of the series."""
    if state.series and _run(shlex.join(["git", "diff", "--name-only", state.commit, "--", *MEASURED_CODE]), ROOT):
        raise ValueError(
            f"the series {state.series!r} measures commit {state.commit}, and the code differs from it; "
            f"continue in a checkout of that commit with --figures {path}, or commit and name a new series"
        )
    latest = state
    try:
        testbed = simulated_testbed(core)
        with OtherLoad() as load:
            for latest in search(testbed, replace(testbed, core=control), known, state):
                if latest.series:
                    record(replace(latest, other_load=load.require_idle(latest)), path)
    finally:
        close(core)
    return latest


def main() -> int:
    """Build and search for the chosen mistakes; print a row of a table for each. Exit code 1 if one was missed."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default="", help="names of mistakes, separated by commas")
    parser.add_argument("--library", help="all mistakes of this library")
    parser.add_argument("--seed", type=int, default=1, help="of the hunts")
    parser.add_argument("--limit", type=float, default=600.0, help="seconds of processor time for each bug")
    parser.add_argument("--set", help="all mistakes of this set: classic or working")
    parser.add_argument("--series", help="record the results under this name, or continue them")
    parser.add_argument("--figures", type=Path, default=FIGURES, help="the file that has the series")
    parser.add_argument("--confirm", action="store_true", help="only run the libraries' own tests of the bugs")
    parser.add_argument("--build", action="store_true", help="only build, and print the commands of the drivers")
    parser.add_argument("--work", type=Path, default=Path(tempfile.gettempdir()) / "capsize-planted-cores")
    chosen = parser.parse_args()
    libraries = [json.loads(path.read_text(encoding="utf-8")) for path in sorted((HERE / "cores").glob("*.json"))]
    wanted = {name for name in chosen.only.split(",") if name}
    planted = [
        (library, mistake)
        for library in libraries
        for mistake in library["mistakes"]
        if chosen.library in (None, library["name"]) and (not wanted or mistake["name"] in wanted)
        if chosen.set in (None, mistake.get("set", "classic"))
    ]
    if not planted or wanted - {mistake["name"] for _, mistake in planted}:
        parser.error("unknown library, set or mistake; bench/planted/cores/ lists the names")
    missed = False
    commit = _run("git rev-parse --short=12 HEAD", ROOT).strip()
    for library, mistake in planted:
        name = mistake["name"]
        state = resume(Measurement(chosen.series, name, chosen.seed, commit, chosen.limit), chosen.figures)
        try:
            if state.found is None and state.cpu_s < state.limit_s:
                edited, unchanged = (plant(library, bug, chosen.work.resolve()) for bug in (mistake, None))
                if chosen.confirm:
                    print(f"{name}: {confirm(library, mistake, edited, unchanged)}", flush=True)
                    continue
                core, control = build(library, mistake, edited), build(library, mistake, unchanged)
                if chosen.build:
                    print(f"{name}: {core}, unchanged: {control}", flush=True)
                    continue
                state = measure(core, control, mistake.get("known", library.get("known", [])), state, chosen.figures)
        except (ValueError, CapsizeError) as error:
            sys.exit(f"{name}: {error}")
        missed = missed or state.found is None
        outcome = f"{state.found} | `{state.by}`" if state.found else "not found |"
        print(f"| `{name}` | {outcome} | {state.trials} trials | {state.cpu_s:.0f} s |", flush=True)
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
