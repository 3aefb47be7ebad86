"""Plant known mistakes in released servers, one at a time, and measure whether capsize finds them.

    python bench/planted_servers.py --only NAME                # up to three default runs; recorded
    python bench/planted_servers.py --only NAME --campaign     # one default campaign, too
    python bench/planted_servers.py --only NAME --smoke        # ten seconds without faults, which must be valid
    python bench/planted_servers.py --only NAME --build        # only builds the server and prints its path
    python bench/planted_servers.py --system etcd --jobs 2     # all bugs of etcd, two at the same time
    python bench/planted_servers.py --system etcd --control    # the unchanged server instead

The recipes are in bench/planted/, one file a system. A recipe names one line of a Go module (`module`, or else the
server's own) and its replacement: `find` is the whole line without its indentation and must occur once. If it occurs
more often, `after` is a unique line above it. `replace` may have several lines, or none. `known` lists anomalies
that the unchanged server has shown in campaigns outside this program; a campaign's later runs never count them.

The figures are written after each bug to bench/planted/figures/, or to the file of `--figures`. Measure
`--control` first: the anomalies of the unchanged server do not count.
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
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from other_load import OtherLoad
from rediscoveries import ROOT, ask, findings

from capsize.cluster.fetch.cache import once
from capsize.cluster.fetch.toolchains import GO_ENVIRONMENT, build_go, go_command
from capsize.config import DEFAULT_RUNS, RunConfig
from capsize.errors import AdapterError
from capsize.run.campaign import matrix

HERE = ROOT / "bench" / "planted"
FIGURES = HERE / "figures"
SEEDS = (1, 2, 3)


@dataclass(frozen=True, slots=True)
class Server:
    """A released server: the system that capsize tests, and the Go module that has its main package."""

    system: str
    module: str
    version: str
    known: tuple[str, ...] = ()
    """Anomalies that the unchanged server has shown in campaigns that are not recorded in the figures."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PlantedBug:
    """One line of a Go module, and what replaces it."""

    name: str
    says: str
    published: str
    file: str
    find: str
    replace: str
    after: str = ""
    module: str = ""
    """Empty for the server's own module."""

    def planted(self, text: str) -> str:
        """Return the text of the file with the mistake. Raises ValueError unless exactly one line is meant.

        >>> PlantedBug(name="", says="", published="", file="", find="a()", replace="b()").planted("{\\n\\ta()\\n}\\n")
        '{\\n\\tb()\\n}\\n'
        """
        lines = text.splitlines(keepends=True)
        bare = [line.strip() for line in lines]
        begin = 0
        if self.after:
            begin = self._only(bare, self.after, "after") + 1
            at = next((number for number in range(begin, len(bare)) if bare[number] == self.find), None)
            if at is None:
                raise ValueError(f"{self.name}: `find` does not occur below `after` in {self.file}: {self.find}")
        else:
            at = self._only(bare, self.find, "find")
        indent = lines[at][: len(lines[at]) - len(lines[at].lstrip())]
        lines[at] = "".join(f"{indent}{line}\n" for line in self.replace.splitlines())
        return "".join(lines)

    def _only(self, bare: Sequence[str], wanted: str, key: str) -> int:
        places = [number for number, line in enumerate(bare) if line == wanted]
        if len(places) != 1:
            raise ValueError(f"{self.name}: `{key}` occurs {len(places)} times in {self.file}, not once: {wanted}")
        return places[0]


def recipes(folder: Path = HERE) -> Iterator[tuple[Server, list[PlantedBug]]]:
    """Yield each server with its mistakes."""
    for path in sorted(folder.glob("*.json")):
        data = json.loads(path.read_text(encoding="utf-8"))
        mistakes = [PlantedBug(**item) for item in data["mistakes"]]
        yield Server(data["system"], data["module"], data["version"], tuple(data.get("known", ()))), mistakes


def build(server: Server, mistake: PlantedBug | None) -> Path:
    """Return the path of the server's program, with the mistake if there is one; built once and cached.

    The changed module stays in the cache, too. The program names its folder, as one with a developer's own patch does.

    Raises AdapterError or ValueError if it cannot be built.
    """
    changed = "released"
    if mistake is not None:
        content = "\0".join((mistake.module, mistake.file, mistake.after, mistake.find, mistake.replace))
        changed = f"{mistake.name}-{hashlib.sha256(content.encode()).hexdigest()[:12]}"
    name = f"go/planted-{server.system}-{server.version}-{changed}"

    def fill(work: Path) -> None:
        def prepare(source: Path) -> None:
            if mistake is not None:
                plant(mistake, mistake.module or server.module, source, f"{name}-source")

        build_go(server.module, server.version, work / server.system, prepare=prepare)

    return once(name, fill) / server.system


def plant(mistake: PlantedBug, module: str, source: Path, name: str) -> None:
    """Write a changed copy of the module to the cache folder `name`, and let the go.mod in `source` use it."""

    def change(copy: Path) -> None:
        shutil.copytree(_go(source, "list", "-m", "-f", "{{.Dir}}", module).strip(), copy, dirs_exist_ok=True)
        for path in (copy, *copy.rglob("*")):  # Go's cache may be read-only
            path.chmod(0o755)
        file = copy / mistake.file
        file.write_text(mistake.planted(file.read_text(encoding="utf-8")), encoding="utf-8")

    _go(source, "mod", "edit", "-replace", f"{module}={once(name, change)}")
    package = "/".join((module, *Path(mistake.file).parent.parts))
    _go(source, "build", "-trimpath", package)  # the build of the server would not say what does not compile


def _go(folder: Path, *words: str) -> str:
    argv = [str(go_command()), *words]
    environment = {**os.environ, **GO_ENVIRONMENT}
    done = subprocess.run(argv, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise ValueError(f"go {words[0]} failed:\n{done.stderr.strip()}")
    return done.stdout


def outcome(answer: Mapping[str, Any]) -> dict[str, Any]:
    """Return what a run found: names, and the sentence that explains it. Only an invalid run finds something."""
    if answer.get("error") or "valid" not in answer:
        return {"seed": answer.get("seed"), "error": answer.get("error", "could not run")}
    found = findings(answer) if answer["exit_code"] == 1 else []
    reasons = [answer.get("cause"), *(reason for one in found for reason in one["because"])]
    return {
        "seed": answer["seed"],
        "verdict": {0: "valid", 1: "invalid"}.get(answer["exit_code"], "unknown"),
        "found": sorted({one["name"] for one in found}),
        "cause": next((reason for reason in reasons if reason), "").replace(str(Path.home()), "~") if found else "",
        "seconds": _seconds(Path(answer["folder"])),
        "folder": answer["folder"],
    }


def _seconds(folder: Path) -> int:
    """Return how long a stored run took until it was judged."""
    began = datetime.fromisoformat(json.loads((folder / "run.json").read_text(encoding="utf-8"))["started_at"])
    return round((folder / "verdict.json").stat().st_mtime - began.timestamp())


def measure(
    server: Server, program: Path, name: str, store: Path, *, campaign: bool, control: Mapping[str, Any] | None
) -> dict[str, Any]:
    """Return the outcomes of the default runs until one finds the mistake; and those of a default campaign, likewise.

    `control` has the figures of the unchanged server: what that shows, too, is not the mistake. With None, all runs are
    made. The first run of a campaign is the default run with its seed, so it is not repeated.
    """
    known, late = excluded(server, control or {})
    here = ["--opt", f"version={program}", "--store", str(store), "--name", name]
    runs: list[dict[str, Any]] = []
    for seed in SEEDS:
        runs.append(outcome({"seed": seed, **ask(["run", "--system", server.system, *here, "--seed", str(seed)])}))
        if control is not None and found_by(runs, known):
            break
    figures: dict[str, Any] = {"measured": f"{datetime.now(UTC):%Y-%m-%d}", "runs": runs}
    if campaign:
        figures["campaign"] = runs[:1]
        for config in campaign_of(server.system)[1:]:
            if control is not None and found_by_campaign(figures["campaign"], known, late):
                break
            words = shlex.split(config.command())[1:]
            figures["campaign"].append(outcome({"seed": config.seed, **ask([*words, *here])}))
    return figures


def excluded(server: Server, control: Mapping[str, Any]) -> tuple[list[str], list[str]]:
    """Return the anomalies that the unchanged server shows: in default runs, and in the runs of a campaign."""
    return found_by(control.get("runs", ())), sorted({*found_by(control.get("campaign", ())), *server.known})


def campaign_of(system: str) -> list[RunConfig]:
    """Return the runs of a default campaign."""
    base = RunConfig(seed=SEEDS[0], system=system)
    return matrix(base, systems=[system], workloads=[base.workload], faults=[base.faults], runs=len(DEFAULT_RUNS))


def smoke(server: Server, program: Path, name: str, store: Path) -> dict[str, Any]:
    """Return the outcome of a short run without faults."""
    words = ["--system", server.system, "--opt", f"version={program}", "--store", str(store), "--name", name]
    return outcome(ask(["run", *words, "--faults", "none", "--time-limit", "10", "--seed", "1"]))


def found_by(runs: Sequence[Mapping[str, Any]], known: Iterable[str] = ()) -> list[str]:
    """Return the names of everything that these runs found, without what the unchanged server shows, too."""
    return sorted({name for run in runs for name in run.get("found", ())}.difference(known))


def found_by_campaign(runs: Sequence[Mapping[str, Any]], known: Iterable[str], late: Iterable[str]) -> list[str]:
    """Return what a campaign found: `known` is what the unchanged server shows in default runs, as the first one is."""
    return sorted({*found_by(runs[:1], known), *found_by(runs[1:], late)})


class Record:
    """The figures on disk: one file a system, or `file` for all. Each is read again before it is written."""

    def __init__(self, file: Path | None) -> None:
        self.file = file
        self._lock = threading.Lock()

    def keep(self, server: Server, name: str, row: Mapping[str, Any]) -> None:
        """Write the figures of one mistake."""
        with self._lock:
            if self.file is None:  # the stored runs stay on this machine
                row = {
                    key: [{**run, "folder": ""} for run in value] if isinstance(value, list) else value
                    for key, value in row.items()
                }
            path = self.file or FIGURES / f"{server.system}.json"
            figures = json.loads(path.read_text(encoding="utf-8")) if path.is_file() else {}
            figures[name] = {**figures.get(name, {}), **row}
            path.parent.mkdir(parents=True, exist_ok=True)
            fresh = path.with_suffix(".new")
            fresh.write_text(json.dumps(figures, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")
            fresh.replace(path)


def recorded() -> dict[str, Any]:
    """Return the figures of all systems, by the name of the mistake."""
    figures: dict[str, Any] = {}
    for path in sorted(FIGURES.glob("*.json")):
        figures |= json.loads(path.read_text(encoding="utf-8"))
    return figures


def main() -> int:
    """Build and measure the chosen mistakes."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default="", help="names of mistakes, separated by commas")
    parser.add_argument("--system", help="all mistakes of this system")
    parser.add_argument("--control", action="store_true", help="the unchanged server instead of the mistakes")
    parser.add_argument("--campaign", action="store_true", help="also make one default campaign each")
    parser.add_argument("--smoke", action="store_true", help="only one run of ten seconds without faults")
    parser.add_argument("--build", action="store_true", help="only build, and print the paths")
    parser.add_argument("--jobs", type=int, default=1, help="mistakes to measure at the same time")
    parser.add_argument("--figures", type=Path, help="write the figures to this file instead")
    parser.add_argument("--store", type=Path, default=Path(tempfile.gettempdir()) / "capsize-planted")
    chosen = parser.parse_args()
    systems = list(recipes())
    wanted = {name for name in chosen.only.split(",") if name}
    if unknown := wanted - {item.name for _, mistakes in systems for item in mistakes}:
        parser.error(f"--only: unknown mistake {', '.join(sorted(unknown))}; bench/planted/ lists the names")
    if chosen.system and chosen.system not in {server.system for server, _ in systems}:
        parser.error(f"--system: no mistakes for {chosen.system!r}; bench/planted/ has a file for each system")
    work: list[tuple[Server, PlantedBug | None]] = []
    for server, mistakes in systems:
        some = [item for item in mistakes if not wanted or item.name in wanted]
        if some and chosen.system in (None, server.system):
            work += [(server, None)] if chosen.control else [(server, item) for item in some]
    record = Record(chosen.figures)

    def execute(server: Server, mistake: PlantedBug | None) -> tuple[str, bool]:
        name = f"{server.system}-released" if mistake is None else mistake.name
        try:
            program = build(server, mistake)
        except (AdapterError, ValueError) as error:
            return f"{name}: {error}", False
        if chosen.build:
            return str(program), True
        if chosen.smoke:
            answer = smoke(server, program, name, chosen.store)
            return f"{name}: {json.dumps(answer)}", answer.get("verdict") == "valid"
        control = None if mistake is None else recorded().get(f"{server.system}-released", {})
        with OtherLoad() as others:
            row = others.stamp(measure(server, program, name, chosen.store, campaign=chosen.campaign, control=control))
        record.keep(server, name, row)
        return f"{name}: {json.dumps(row)}", True

    good = True
    with ThreadPoolExecutor(chosen.jobs) as pool:
        for future in as_completed([pool.submit(execute, server, mistake) for server, mistake in work]):
            line, fine = future.result()
            print(line, flush=True)
            good = good and fine
    return 0 if good else 1


if __name__ == "__main__":
    sys.exit(main())
