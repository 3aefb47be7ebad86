"""Plant classic mistakes in Raft libraries, one at a time, and measure how soon `capsize hunt --core` finds them.

    python bench/planted_cores.py                                   # all of them
    python bench/planted_cores.py --library etcd-raft --seed 2
    python bench/planted_cores.py --only etcd-raft-figure-8 --build    # only builds the driver and prints its command

The recipes are in bench/planted/cores/, one file a library:

    folder     its driver, which is copied
    module     the Go module of the library; or `git` and `tag`. A copy of it is the folder `library` beside the driver
    build      a shell command that builds the driver there; `core` starts it, and `{}` in it stands for that folder
    mistakes   each has a `name`, `says`, and `edits`: as in planted_servers.py (`file`, `find`, `replace`, `after`).
               It may have a `core` and `known` of its own
    known      names of findings that the unchanged library shows in some runs; they are never counted

A hunt ends at the first finding whose trial the unchanged library passes, or after ten minutes of processor time.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import psutil
from planted_servers import HERE, PlantedBug
from rediscoveries import ROOT

CAPSIZE = (sys.executable, "-m", "capsize")
POLL_S = 1.0
Recipe = Mapping[str, Any]


def build(library: Recipe, mistake: Recipe | None, work: Path, source: str | None) -> Path:
    """Return the folder with the built driver; it is built again if the recipe or the driver has changed.

    Raises ValueError if the mistake does not fit the library, or a command fails.
    """
    driver, edits = ROOT / library["folder"], [] if mistake is None else mistake["edits"]
    digest = hashlib.sha256(json.dumps([{**library, "mistakes": None, "known": None}, edits]).encode())
    for path in sorted(path for path in driver.iterdir() if path.is_file()):
        digest.update(path.read_bytes())
    folder = work / f"{(mistake or library)['name']}-{digest.hexdigest()[:8]}"
    if (folder / "built").exists():
        return folder
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(driver, folder, ignore=shutil.ignore_patterns("library", "driver", "*.wasm", "target"))
    copy = folder / "library"
    if "module" in library:
        cached = json.loads(_run(f"go mod download -json {library['module']}", folder))["Dir"]
        shutil.copytree(cached, copy)
        for path in (copy, *copy.rglob("*")):  # Go's cache is read-only
            path.chmod(0o755)
        _run(f"go mod edit -replace {library['module']}=./library", folder)
    else:
        _run(shlex.join(["git", "clone", "-q", "-b", library["tag"], source or library["git"], "library"]), folder)
    for edit in edits:
        line, path = PlantedBug(name=folder.name, says="", published="", **edit), copy / edit["file"]
        path.write_text(line.planted(path.read_text(encoding="utf-8")), encoding="utf-8")
    _run(library["build"], folder)
    (folder / "built").touch()
    return folder


def _run(command: str, folder: Path) -> str:
    done = subprocess.run(command, shell=True, cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode:
        raise ValueError(f"`{command}` failed in {folder}:\n{done.stderr.strip() or done.stdout.strip()}")
    return done.stdout


def hunt(core: str, control: str, known: list[str], store: Path, *, seed: int, limit_s: float) -> dict[str, Any]:
    """Hunt until a finding shows that `control` does not; return its name ("" if none), and the processor time."""
    shutil.rmtree(store, ignore_errors=True)
    words = ["hunt", "--core", core, "--seed", str(seed), "--store", str(store), "--quiet"]
    process = psutil.Popen([*CAPSIZE, *words, *(f"--ignore={name}" for name in known)], stdout=subprocess.DEVNULL)
    seen: set[Path] = set()
    spent_s = 0.0
    try:
        while spent_s < limit_s:
            if process.poll() is not None:
                raise ValueError(f"the hunt ended with exit code {process.returncode}")
            time.sleep(POLL_S)
            spent_s = max(spent_s, _processor_s(process))
            for path in sorted(set(store.glob("*/findings/*/finding.json")) - seen):
                seen.add(path)
                finding = json.loads(path.read_text(encoding="utf-8"))
                if _passes(control, finding["first"]["trial"], store):
                    script = finding["first"]["trial"]["options"].get("script")
                    how = f"script {script}" if script else "drawn"
                    return {"found": finding["name"], "by": how, "cpu_s": round(spent_s)}
        return {"found": "", "by": "", "cpu_s": round(spent_s)}
    finally:
        process.terminate()
        process.wait()


def _processor_s(process: psutil.Process) -> float:
    """Return the processor time of a process and of all that it started."""
    seconds = 0.0
    with suppress(psutil.Error):
        for each in (process, *process.children(recursive=True)):
            seconds += sum(each.cpu_times()[:4])
    return seconds


def _passes(core: str, trial: Mapping[str, Any], store: Path) -> bool:
    path = store / "control.json"
    path.write_text(json.dumps(trial), encoding="utf-8")
    command = [*CAPSIZE, "simulate", "--core", core, "--trial", str(path)]
    return subprocess.run(command, capture_output=True, check=False).returncode == os.EX_OK


def main() -> int:
    """Build and hunt the chosen mistakes; print a row of a table for each. Exit code 1 if one was missed."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default="", help="names of mistakes, separated by commas")
    parser.add_argument("--library", help="all mistakes of this library")
    parser.add_argument("--seed", type=int, default=1, help="of the hunts")
    parser.add_argument("--limit", type=float, default=600.0, help="seconds of processor time for each hunt")
    parser.add_argument("--build", action="store_true", help="only build, and print the commands of the drivers")
    parser.add_argument("--source", help="clone from this repository instead of the recipe's `git`")
    parser.add_argument("--work", type=Path, default=Path(tempfile.gettempdir()) / "capsize-planted-cores")
    chosen = parser.parse_args()
    libraries = [json.loads(path.read_text(encoding="utf-8")) for path in sorted((HERE / "cores").glob("*.json"))]
    wanted = {name for name in chosen.only.split(",") if name}
    planted = [
        (library, mistake)
        for library in libraries
        for mistake in library["mistakes"]
        if chosen.library in (None, library["name"]) and (not wanted or mistake["name"] in wanted)
    ]
    if not planted or wanted - {mistake["name"] for _, mistake in planted}:
        parser.error("unknown library or mistake; bench/planted/cores/ lists the names")
    missed = False
    for library, mistake in planted:
        name, command = mistake["name"], mistake.get("core", library["core"])
        try:
            folders = (build(library, one, chosen.work.resolve(), chosen.source) for one in (mistake, None))
            core, control = (command.replace("{}", shlex.quote(str(folder))) for folder in folders)
            if chosen.build:
                print(f"{name}: {core}, unchanged: {control}", flush=True)
                continue
            _run(shlex.join([*CAPSIZE, "simulate", "--core", control, "--faults", "none", "--seed", "1"]), ROOT)
            store = chosen.work / f"hunt-{name}"
            known = mistake.get("known", library.get("known", []))
            row = hunt(core, control, known, store, seed=chosen.seed, limit_s=chosen.limit)
        except ValueError as error:
            sys.exit(f"{name}: {error}")
        missed = missed or not row["found"]
        print(f"| `{name}` | {row['found'] or 'not found'} | {row['by']} | {row['cpu_s']} s |", flush=True)
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
