"""The files of a hunt, and how a hunt gets its folder.

store/<name>/hunt.json           options and progress (state.py)
             generation.jsonl    situations that each test of the unfinished generations reached
             learned.jsonl       situations seen in finished generations (search.py)
             findings/<name>/    one folder for each finding (finding.py)
             <time>-s<seed>/     its runs, like all others of the store
"""

import contextlib
import fcntl
import json
import math
import os
import shutil
from collections.abc import Collection, Generator, Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from capsize.analysis.coverage_point import CoveragePoint, points_of_result
from capsize.cluster.backends.run_manifest import ProcessIdentity
from capsize.credentials import with_secrets
from capsize.errors import StoreError
from capsize.finding.file import FILE
from capsize.history import store
from capsize.hunt.finding import HuntFinding
from capsize.hunt.state import VERSION, HuntState
from capsize.masking import masked
from capsize.run.playing import SCHEDULES

HUNT = "hunt.json"
GENERATION = "generation.jsonl"
LEARNED = "learned.jsonl"
FINDINGS = "findings"
FREE_BYTES = 1 << 30
"""Disk space that a hunt leaves free."""

type Situations = tuple[CoveragePoint, ...]


class HuntFolder:
    """Reads and writes the files of one hunt. Its methods raise StoreError."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._run_bytes: dict[Path, int] = {}
        store.make_folder(path / FINDINGS)

    def read_state(self, new: HuntState) -> HuntState | None:
        """Return the state of an earlier session, with the command line and owner of `new`; None if there was none."""
        path = self.path / HUNT
        stored = with_secrets(store.read_json(path) if path.exists() else {})
        if "seed" not in stored:  # the folder was only claimed
            return None
        return replace(HuntState.from_json(stored), argv=new.argv, owner=new.owner)

    def write_state(self, state: HuntState) -> None:
        """Write hunt.json."""
        store.write_json(self.path / HUNT, state.to_json())

    def read_learned(self) -> list[str]:
        """Return the lines of learned.jsonl."""
        return self._read_lines(LEARNED)

    def write_learned(self, lines: Iterable[str]) -> None:
        """Write learned.jsonl."""
        store.write_text(self.path / LEARNED, "\n".join(lines) + "\n")

    def read_results(self, start: int) -> dict[int, Situations]:
        """Return the situations of the finished tests by their position in the hunt, from this one on."""
        results: dict[int, Situations] = {}
        for line in self._read_lines(GENERATION):
            with contextlib.suppress(ValueError, KeyError):  # the last line may be incomplete
                if (data := json.loads(line))["position"] >= start:
                    results[data["position"]] = points_of_result(data)
        return results

    def append_results(self, results: Mapping[int, Situations]) -> None:
        """Add results, and sync them."""
        path = self.path / GENERATION
        with store.store_errors(path, "write a result"), path.open("a", encoding="utf-8") as file:
            file.write(masked(_as_lines(results)))
            file.flush()
            os.fsync(file.fileno())

    def replace_results(self, results: Mapping[int, Situations]) -> None:
        """Keep only these results: a generation has finished, or the last line may be incomplete."""
        if results:
            store.write_text(self.path / GENERATION, _as_lines(results))
        else:
            (self.path / GENERATION).unlink(missing_ok=True)

    def read_findings(self) -> list[HuntFinding]:
        """Return the stored findings, ordered by name."""
        return [HuntFinding.read(path.parent) for path in sorted(self.path.glob(f"{FINDINGS}/*/{FILE}"))]

    def remove_run(self, name: str) -> None:
        """Remove the folder of a run."""
        shutil.rmtree(self.path / name, ignore_errors=True)

    def remove_old_runs(
        self, max_bytes: int, *, keep: Collection[str], busy_since_s: float = math.inf, starting: int = 0
    ) -> None:
        """Remove the oldest runs while runs and their schedules use more than `max_bytes`, or the disk is nearly full.

        The runs named in `keep` stay. So does the newest run, because `latest` links to it. Runs that were
        written after the wall time `busy_since_s` stay, too: they may still grow, or become a finding. Each of them,
        and each of `starting` further runs, gets as much room as the largest run.

        If that is not enough, the runs in `keep` lose the copies of their nodes' data, the oldest first.
        """
        begun = sorted(path.parent for path in self.path.glob(f"*/{store.RUN}") if not path.parent.is_symlink())
        runs = [run for run in begun if run in self._run_bytes or _written_s(run) < busy_since_s]
        self._run_bytes = {run: self._run_bytes.get(run) or _size(run) for run in runs}
        used = sum(self._run_bytes.values()) + _size(self.path / SCHEDULES)
        reserved = (len(begun) - len(runs) + starting) * max(self._run_bytes.values(), default=0)
        allowed = min(max_bytes - reserved, used + shutil.disk_usage(self.path).free - FREE_BYTES)
        for run in runs[:-1]:
            if used <= allowed:
                return
            if run.name not in keep:
                self.remove_run(run.name)
                used -= self._run_bytes[run]
        for run in runs:
            if used > allowed and run.name in keep:
                data_bytes = _size(run / store.DATA)
                shutil.rmtree(run / store.DATA, ignore_errors=True)
                self._run_bytes[run] -= data_bytes
                used -= data_bytes

    def _read_lines(self, name: str) -> list[str]:
        path = self.path / name
        if not path.exists():
            return []
        with store.store_errors(path, "read"):
            lines = path.read_text(encoding="utf-8").splitlines()
        for number, line in enumerate(lines):
            with contextlib.suppress(ValueError):  # the last line may be incomplete
                lines[number] = json.dumps(with_secrets(json.loads(line)))
        return lines


def claim_folder(root: Path, name: str, asked: Mapping[str, Any], seconds: float, runs: int | None) -> Path:
    """Return `choose_folder(…)` after naming this process as the owner in its hunt.json.

    Hunts that start at the same moment claim one after the other, so that they get different folders.
    """
    store.make_store(root)
    with store.store_errors(root, "open the folder"), _locked(root):
        folder = choose_folder(root, name, asked, seconds, runs)
        folder.mkdir(exist_ok=True)
        stored = (
            store.read_json(folder / HUNT) if (folder / HUNT).exists() else {"version": VERSION, "asked": dict(asked)}
        )
        store.write_json(folder / HUNT, {"seconds": 0.0, "runs": 0, **stored, "owner": str(ProcessIdentity.this())})
    return folder


@contextlib.contextmanager
def _locked(folder: Path) -> Generator[None]:
    """Lock a folder during the block, if its file system can."""
    handle = os.open(folder, os.O_RDONLY)
    try:
        with contextlib.suppress(OSError):
            fcntl.flock(handle, fcntl.LOCK_EX)
        yield
    finally:
        os.close(handle)


def choose_folder(root: Path, name: str, asked: Mapping[str, Any], seconds: float, runs: int | None) -> Path:
    """Return the folder of the unfinished hunt with the same options, or of a new one. Skips hunts that are running."""
    asked = json.loads(masked(json.dumps(asked, ensure_ascii=False, default=str)))  # as it is stored
    for number in range(1, 1000):
        folder = root / (name if number == 1 else f"{name}-{number}")
        if not (folder / HUNT).exists():
            if folder.exists():
                continue  # the user's own runs
            return folder
        stored = store.read_json(folder / HUNT)
        owner = ProcessIdentity.parse(str(stored.get("owner", "")))
        busy = owner is not None and owner.alive()
        ended = stored["seconds"] >= seconds or (runs is not None and stored["runs"] >= runs)
        if stored.get("version") == VERSION and stored["asked"] == asked and not busy and not ended:
            return folder
    raise StoreError(f"{root}: there are already a thousand hunts named {name}; choose another --name")


def _as_lines(results: Mapping[int, Situations]) -> str:
    lines = ({"position": at, "points": [each.to_json() for each in points]} for at, points in results.items())
    return "".join(json.dumps(line) + "\n" for line in lines)


def _written_s(run: Path) -> float:
    try:
        return (run / store.RUN).stat().st_mtime
    except FileNotFoundError:  # a worker has just removed a refused run
        return math.inf


def _size(folder: Path) -> int:
    size = 0
    for path in folder.rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # a worker has renamed its temporary file
            size += 0 if path.is_dir() else path.lstat().st_size
    return size
