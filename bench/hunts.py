"""Measure hunts. Each result is added to FILE at once, so the same command continues after an interruption.

    python bench/hunts.py planted --figures FILE                    ten minutes for each bug that default runs missed
    python bench/hunts.py planted --figures FILE --command COMMAND  the same with another capsize; use another FILE
    python bench/hunts.py planted --figures FILE --set second       ten minutes for each bug of the second set
    python bench/hunts.py sound --figures FILE                      ten minutes and two seeds for each sound server
    python bench/hunts.py shipped --figures FILE                    published bugs of state machines; needs micromamba

A hunt for a planted bug is ended at its first finding that counts. A release or a Raft library may have further bugs,
so read the findings before you count them. With `--whole`, a hunt goes on to its time limit. It continues where it was
ended if you delete its line in FILE, and give the same `--store`.
"""

import argparse
import json
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from other_load import OtherLoad, add_row
from own_server import NO_BUG, NOT_FOUND, PLANTED, SERVERS, Figures, default_runs, planted_bugs

from capsize.test.origin.provenance import commit

END_S = 900.0
"""How long a hunt may take beyond its time limit."""
SOUND = {
    "reference": (),
    **{server: (f"--system={PLANTED / server / 'system.toml'}", f"--opt=bug={NO_BUG}") for server in SERVERS},
    "etcd": ("--system=etcd",),
    "etcd-expiry": ("--system=etcd", "--workload=etcd-expiry"),
    "nats-expiry": ("--system=nats", "--workload=nats-expiry"),
    "raft-boltdb": (
        f"--system={PLANTED.parents[1] / 'examples/servers/hashicorp-raft/hashicorp-raft.toml'}",
        "--opt=reads=barrier",
        "--skip-faults=remove-member",  # the library can lose its leader for good in a change of members
    ),
}
"""Servers without a planted bug, with the options of their hunts."""
SHIPPED = {
    "etcd-11651": ("etcd", "etcd-auth", "3.4.7", "3.4.9"),
    "etcd-14239": ("etcd", "etcd-leases", "3.4.16", "3.4"),  # Debian's 3.4.23
    "nats-8413": ("nats", "nats-streams", "2.14.3", "2.14.4"),
    **dict.fromkeys(("nats-6776", "nats-6758", "nats-7052"), ("nats", "nats-expiry", "2.11.1", "2.11.15")),
}
"""A published bug -> the system, the workload, a release with the bug, and one with its fix."""
SKIPPED = {"nats-6758": "put,subscribe", "nats-7052": "put,publish"}
"""The operations that would show another bug of the same release first."""


def read_rows(path: Path) -> list[dict[str, Any]]:
    """Return the recorded lines."""
    return list(map(json.loads, path.read_text().splitlines())) if path.exists() else []


def read_state(folder: Path) -> dict[str, Any]:
    """Return a hunt's hunt.json, also before there is one."""
    path = folder / "hunt.json"
    return {"seconds": 0.0, "runs": 0, "status": "", **(json.loads(path.read_text()) if path.exists() else {})}


def start_hunt(capsize: Sequence[str], folder: Path, seconds: float, *options: str) -> subprocess.Popen[bytes]:
    """Start or continue the hunt in `folder` with this command; its progress goes to a file beside that."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    argv = [*capsize, "hunt", "--json", "--store", ".", "--name", folder.name, "--for", f"{seconds}s"]
    with folder.with_name(f"{folder.name}.log").open("a") as log:
        return subprocess.Popen([*argv, *options], cwd=folder.parent, stdout=subprocess.PIPE, stderr=log)


def watch(hunt: subprocess.Popen[bytes], seconds: float, every_s: float) -> Iterator[None]:
    """Yield regularly until the hunt ends, or is overdue."""
    deadline = time.monotonic() + seconds + END_S
    while hunt.poll() is None and time.monotonic() < deadline:
        yield
        time.sleep(every_s)


def end_hunt(hunt: subprocess.Popen[bytes]) -> dict[str, Any]:
    """End a hunt that still runs, and return its answer."""
    hunt.terminate()
    output, _ = hunt.communicate(timeout=END_S)
    if not output:
        raise SystemExit(f"the hunt failed with exit code {hunt.returncode}; its log is in --store")
    answer: dict[str, Any] = json.loads(output)
    return answer


# -- planted bugs --------------------------------------------------------------------------------------------------
def chosen_bugs(bug_set: str, only: str | None) -> Iterator[tuple[str, str]]:
    """Yield servers and the named bugs.

    Without names, these are all bugs of a later set, or those of the first that three default runs missed.
    """
    for server in SERVERS:
        names = [bug["name"] for bug in planted_bugs(server, bug_set)]
        if only is not None:
            names = [name for name in (*names, NO_BUG) if only == "all" or name in only.split(",")]
        elif bug_set == "first":
            first = Figures(PLANTED / "figures" / f"{server}-first.jsonl", Path())
            names = [name for name in names if first.cell(default_runs(server, name)) == NOT_FOUND]
        yield from ((server, name) for name in names)


def record_hunt(asked: argparse.Namespace, store: Path, row: dict[str, Any], *options: str) -> None:
    """Make the hunt for the `server`, `bug` and `seed` of a row, unless it is recorded."""
    if any(row.items() <= recorded.items() for recorded in read_rows(asked.figures)):
        return
    seconds = 60 * (asked.minutes or 10)
    folder = store / f"{asked.figures.stem}-{row['server']}-{row['bug']}-{row['seed']}"
    options += f"--seed={row['seed']}", f"--backend={asked.backend or 'local'}"
    with OtherLoad() as load:
        hunt = start_hunt(asked.command, folder, seconds, *options)
        for _ in watch(hunt, seconds, 1.0):
            has_finding = re.search(r"\b[1-9]\d* finding", read_state(folder)["status"])
            if has_finding and row["bug"] != NO_BUG and not asked.whole:
                break
        answer = end_hunt(hunt)
        figures = {"runs": answer["runs"], "seconds": answer["seconds"]}
        figures["unknown"] = read_state(folder)["verdicts"].get("unknown", 0)
        figures["commit"] = commit()
        figures["findings"] = [finding["name"] for finding in answer["findings"]]
        add_row(asked.figures, load.stamp(row | figures))


def planted(asked: argparse.Namespace, store: Path) -> int:
    """Make the missing hunts for planted bugs, and print all."""
    for server, bug in chosen_bugs(asked.set, asked.only):
        options = f"--system={PLANTED / server / 'system.toml'}", f"--opt=bug={bug}"
        record_hunt(asked, store, {"server": server, "bug": bug, "seed": asked.seed}, *options)
    return print_hunts(read_rows(asked.figures))


def sound(asked: argparse.Namespace, store: Path) -> int:
    """Make the missing hunts of sound servers, and print all."""
    for seed in range(asked.seed, asked.seed + asked.seeds):
        for server, options in SOUND.items():
            if asked.only is None or server in asked.only.split(","):
                record_hunt(asked, store, {"server": server, "bug": NO_BUG, "seed": seed}, *options)
    return print_hunts(read_rows(asked.figures))


def shipped(asked: argparse.Namespace, store: Path) -> int:
    """Make the missing hunts of releases with and without a published bug, and print all."""
    for name, (system, workload, broken, fixed) in SHIPPED.items():
        if asked.only is not None and name not in asked.only.split(","):
            continue
        for bug, release in ((name, broken), (NO_BUG, fixed)):
            version = old_etcd(release, store) if system == "etcd" and release.startswith("3.4.") else release
            options = f"--system={system}", f"--workload={workload}", f"--opt=version={version}"
            skipped = [f"--skip-operations={SKIPPED[bug]}"] if bug in SKIPPED else []
            record_hunt(
                asked, store, {"server": f"{system}-{release}", "bug": bug, "seed": asked.seed}, *options, *skipped
            )
    return print_hunts(read_rows(asked.figures))


def old_etcd(release: str, store: Path) -> Path:
    """Return conda-forge's build of a release that has no Go module."""
    folder = store / f"etcd-{release}"
    if not folder.exists():
        argv = ["micromamba", "create", "-qy", "-p", str(folder), "-c", "conda-forge", "--no-deps", f"etcd={release}"]
        subprocess.run(argv, check=True, timeout=END_S)
    return folder / "bin" / "etcd"


def print_hunts(rows: list[dict[str, Any]]) -> int:
    """Print a table of hunts; return 1 if a sound server had a finding."""
    print("| server | bug | findings | seconds | runs | unknown |\n|---|---|---|---|---|---|")
    for row in rows:
        cells = (
            row["server"],
            row["bug"],
            ", ".join(row["findings"]),
            round(row["seconds"]),
            row["runs"],
            row["unknown"],
        )
        print(f"| {' | '.join(map(str, cells))} |")
    if bugs := [row for row in rows if row["bug"] != NO_BUG]:
        print(f"{sum(bool(row['findings']) for row in bugs)} of {len(bugs)} hunts had a finding; it may be another bug")
    return int(any(row["findings"] for row in rows if row["bug"] == NO_BUG))


def as_command(text: str) -> list[str]:
    """Return the words of a command that also works in another folder."""
    program, *arguments = shlex.split(text)
    return [str(Path(shutil.which(program) or program).absolute()), *arguments]


def main() -> int:
    """Measure one part."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parts = {"planted": planted, "sound": sound, "shipped": shipped}
    parser.add_argument("part", choices=parts)
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--store", type=Path, default=Path(tempfile.gettempdir()) / "capsize-hunts")
    parser.add_argument("--command", type=as_command, default=[sys.executable, "-m", "capsize"], help="a capsize")
    parser.add_argument("--minutes", type=float)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=2, help="sound: how many hunts for each server")
    parser.add_argument("--backend")
    parser.add_argument("--whole", action="store_true", help="do not end a hunt at its first finding")
    parser.add_argument("--set", choices=("first", "second", "third"), default="first", help="planted: which bugs")
    parser.add_argument("--only", metavar="NAMES", help="with commas; planted: bugs, `none` or `all`; sound: servers")
    asked = parser.parse_args()
    return parts[asked.part](asked, asked.store.absolute())


if __name__ == "__main__":
    sys.exit(main())
