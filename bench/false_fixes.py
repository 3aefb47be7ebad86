"""Measure how often `capsize replay` confirms an edit that fixes nothing, and whether it confirms the real fix.

    python bench/false_fixes.py --figures FILE            # all bugs; needs go and cargo
    python bench/false_fixes.py --figures FILE --driver small-raft
    python bench/false_fixes.py --figures FILE --table    # only print what FILE holds

Each bug is planted in a simulated library, found by `capsize simulate`, and shrunk. Its finding is then replayed after
each of six edits of timing or randomness, and after the fix. The figures are counts, so the machine may be busy.
Each replay adds a line to FILE. With --work, the same command continues without shrinking again.
"""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from other_load import OtherLoad, add_row
from planted_cores import plant
from planted_servers import HERE

from capsize.cli.scaffold.driver import TEMPLATES
from capsize.test.origin.provenance import commit

FIX = "the fix"
BATCH, MAX_SEEDS = 8, 400
TIME_LIMIT = "1h"


class Edit(NamedTuple):
    """Replaces the only `old` in a file."""

    file: str
    old: str
    new: str


@dataclass(frozen=True)
class Driver:
    """A driver with its bugs, and with edits that fix none. A bug without an `Edit` is in planted/cores/."""

    bugs: Mapping[str, Edit | None]
    edits: Sequence[Edit]
    options: Sequence[str] = ()
    """Those of `capsize simulate` that avoid a bug of the unchanged library, which would be found in place of ours."""


def values(file: str, prefix: str, old: str, *others: str) -> list[Edit]:
    """Return an edit for each other value of a constant."""
    return [Edit(file, prefix + old, prefix + other) for other in others]


REQUEST = 'value: Any) -> None:\n        if self.role != "leader":'
LOCAL_READ = (
    'if (self.role, f) == ("leader", "read"):\n            return self.reply(id, "ok", self.map.get(key))\n        if '
)
DRIVERS = {
    "small-raft": Driver(
        {
            "votes-twice": Edit("core.py", "complete and self.vote in (None, frm)", "complete"),
            "leader-reads-locally": Edit("core.py", REQUEST, REQUEST.replace("if ", LOCAL_READ)),
            "votes-for-shorter-logs": Edit("core.py", "current and complete and", "current and"),
            "entries-not-synced": Edit("core.py", "enumerate(entries)})\n        self.sync()", "enumerate(entries)})"),
        },
        [
            *values("core.py", "HEARTBEAT_US = ", "50_000", "40_000", "70_000"),
            *values("core.py", "ELECTION_US = ", "250_000, 500_000", "300_000, 600_000", "250_000, 510_000"),
            *values("core.py", "MOST = ", "50", "10"),
            Edit("core.py", "self.others = [", "self.random.random()\n        self.others = ["),
        ],
    ),
    "etcd-raft": Driver(
        dict.fromkeys(("votes-not-persisted", "votes-for-shorter-logs", "unchecked-reads")),
        [
            *values("hello.go", "tickUs        = ", "25_000", "20_000", "26_000", "30_000"),
            *values("hello.go", "electionTicks = ", "10", "8", "12"),
            *values("main.go", "NewSource(", "b.Seed", "b.Seed + 1"),
        ],
    ),
    "raft-rs": Driver(
        dict.fromkeys(("forwarding-loses-sender", "transfer-skips-pending-change", "reads-wait-for-removed-voter")),
        [
            *values("src/hello.rs", "TICK_US: u64 = ", "25_000", "20_000", "26_000", "30_000"),
            *values("src/hello.rs", "ELECTION_TICKS: u64 = ", "10", "8", "12"),
            *values("src/main.rs", "seed: ", "b.seed", "b.seed + 1"),
        ],
        ["--opt=sync_new_term=true"],  # raft-rs-lone-voter in docs/findings.md
    ),
}


@contextmanager
def edited(folder: Path, edit: Edit) -> Iterator[None]:
    """Make an edit, and undo it after the block."""
    path = folder / edit.file
    text = path.read_text()
    if text.count(edit.old) != 1:
        raise ValueError(f"{path} must have {edit.old!r} exactly once")
    path.write_text(text.replace(edit.old, edit.new))
    try:
        yield
    finally:
        path.write_text(text)


def install(name: str, bug: str | None, edit: Edit | None, home: Path) -> str:
    """Put the driver with this bug and edit into `home`, and return its command."""
    with ExitStack() as edits:
        if name == "small-raft":
            source = Path(shutil.copytree(TEMPLATES / "python", home.parent / "source", dirs_exist_ok=True))
            for each in filter(None, (DRIVERS[name].bugs.get(bug or ""), edit)):
                edits.enter_context(edited(source, each))
            shutil.copytree(source, home, dirs_exist_ok=True)
            return "python3 core.py"
        recipe = json.loads((HERE / "cores" / f"{name}.json").read_text())
        mistakes = {mistake["name"]: mistake for mistake in recipe["mistakes"]}
        source = plant(recipe, None if bug is None else mistakes[f"{name}-{bug}"], home.parent)
        if edit is not None:
            edits.enter_context(edited(source, edit))
        subprocess.run(recipe["build"], shell=True, cwd=source, check=True, capture_output=True)
        shutil.copy(source / "driver", home)
        return "./driver"


def capsize(home: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a command in `home`."""
    argv = [sys.executable, "-m", "capsize", *arguments, "--store", "store", "--workers", "1", "--json"]
    return subprocess.run(argv, cwd=home, capture_output=True, text=True, check=False)


def make_finding(home: Path, core: str, options: Sequence[str]) -> None:
    """Find the bug, and shrink it into bug.json."""
    for seed in range(1, MAX_SEEDS, BATCH):
        if capsize(home, "simulate", "--core", core, *options, f"--seed={seed}", f"--runs={BATCH}").returncode == 1:
            capsize(home, "shrink", "store/latest", "--out", "new.json", "--for", TIME_LIMIT).check_returncode()
            (home / "new.json").rename(home / "bug.json")
            return
    raise ValueError(f"{home.name} did not show in {MAX_SEEDS} runs")


def measure(name: str, bug: str, work: Path, done: Collection[str]) -> Iterator[dict[str, Any]]:
    """Yield the figures of each replay whose edit is not `done`."""
    home = work / f"{name}-{bug}"
    home.mkdir(parents=True, exist_ok=True)
    for edit in (*DRIVERS[name].edits, None):
        label = FIX if edit is None else " ".join(edit.new.splitlines()[0].split())
        if label in done:
            continue
        if not (home / "bug.json").exists():
            make_finding(home, install(name, bug, None, home), DRIVERS[name].options)
        finding = json.loads((home / "bug.json").read_text())
        install(name, None if edit is None else bug, edit, home)
        (answer,) = json.loads(capsize(home, "replay", "bug.json", "--for", TIME_LIMIT).stdout)["findings"]
        yield {
            "driver": name,
            "bug": bug,
            "edit": label,
            "rate": [finding["came_back"], finding["tries"]],
            **{key: answer[key] for key in ("valid", "anomaly", "came_back", "runs", "needed_runs")},
            "commit": commit(),
        }


def table(rows: Sequence[dict[str, Any]]) -> Iterator[str]:
    """Yield the lines of a Markdown table."""
    yield "| driver | edits that fix nothing | pass the shrunk trial | `VALID` | `UNKNOWN` | fixes confirmed |"
    yield "|---|---|---|---|---|---|"
    for name in DRIVERS:
        edits = [row for row in rows if row["driver"] == name and row["edit"] != FIX]
        fixes = [row["valid"] for row in rows if row["driver"] == name and row["edit"] == FIX]
        verdicts, passed = Counter(row["valid"] for row in edits), sum(row["runs"] > 1 for row in edits)
        confirmed = f"{fixes.count(True)} of {len(fixes)}"
        yield f"| {name} | {len(edits)} | {passed} | {verdicts[True]} | {verdicts['unknown']} | {confirmed} |"


def main() -> int:
    """Measure what is missing, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--driver", action="append", choices=DRIVERS)
    parser.add_argument("--table", action="store_true")
    parser.add_argument("--work", type=Path, help="keep builds, findings and runs in this folder")
    asked = parser.parse_args()
    rows = list(map(json.loads, asked.figures.read_text().splitlines())) if asked.figures.exists() else []
    bugs = [] if asked.table else [(name, bug) for name in asked.driver or DRIVERS for bug in DRIVERS[name].bugs]
    with tempfile.TemporaryDirectory(prefix="capsize-false-fixes-") as folder:
        for name, bug in bugs:
            done = {row["edit"] for row in rows if (row["driver"], row["bug"]) == (name, bug)}
            with OtherLoad() as load:
                for row in measure(name, bug, Path(asked.work or folder).resolve(), done):
                    rows.append(load.stamp(row))
                    add_row(asked.figures, rows[-1])
    print("\n".join(table(rows)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
