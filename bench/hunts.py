"""Measure hunts. Each result is added to FILE at once, so the same command continues after an interruption.

    python bench/hunts.py planted --figures FILE                    ten minutes for each bug that default runs missed
    python bench/hunts.py planted --figures FILE --command COMMAND  the same with another capsize; use another FILE
    python bench/hunts.py sound --figures FILE                      ten minutes and two seeds for each sound server
    python bench/hunts.py shipped --figures FILE                    published bugs of state machines; needs micromamba
    python bench/hunts.py levels --figures FILE --store FOLDER      two hours on Docker: memory, files, threads, store
    python bench/hunts.py speed --figures FILE --against COMMAND    runs in a hunt, beside those of another capsize

A hunt for a planted bug is ended at its first finding that counts. A release may have further bugs, so read the
findings of `shipped` before you count them. `levels` kills its hunt once, after a third of the time, and runs the
command of --restart-engine after two thirds. `speed` makes the same hunt with --command and --against, one after the
other, and needs an idle machine.
"""

from __future__ import annotations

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
from contextlib import suppress
from datetime import datetime
from itertools import pairwise
from pathlib import Path
from typing import Any

import psutil
from own_server import NO_BUG, NOT_FOUND, PLANTED, SERVERS, Figures, default_runs, planted_bugs

from capsize.cluster.backends.docker_engine import RUN_LABEL, connect, engine_answers
from capsize.cluster.backends.run_manifest import run_manifests
from capsize.history.store import write_text

SAMPLE_S = 10.0
PEAKS_S = 600
END_S = 900.0
"""How long a hunt may take beyond its time limit."""
LEVELS = ("memory_mb", "open_files", "threads", "processes", "store_mb")
SPEED_HUNT = "--system=nats --workload=nats-streams"
PARTS = ("start", "load", "recover", "final", "survival", "check")
"""`final` has the final reads and what follows them; `check` also has the logs, the report and the removal."""
SOUND = {
    **{server: (f"--system={PLANTED / server / 'system.toml'}", f"--opt=bug={NO_BUG}") for server in SERVERS},
    "etcd": ("--system=etcd",),
    "etcd-expiry": ("--system=etcd", "--workload=etcd-expiry"),
    "nats-expiry": ("--system=nats", "--workload=nats-expiry"),
    "raft-boltdb": (
        f"--system={PLANTED.parents[1] / 'examples/servers/hashicorp-raft/hashicorp-raft.toml'}",
        "--opt=reads=barrier",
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


def add_row(path: Path, row: dict[str, Any]) -> None:
    """Record a line."""
    with path.open("a") as lines:
        lines.write(json.dumps(row) + "\n")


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
def chosen_bugs(only: str | None) -> Iterator[tuple[str, str]]:
    """Yield servers and bugs: the named ones, or those that three default runs missed when they were first measured."""
    for server in SERVERS:
        first = Figures(PLANTED / "figures" / f"{server}-first.jsonl", Path())
        names = [bug["name"] for bug in planted_bugs(server)]
        if only is None:
            yield from ((server, name) for name in names if first.cell(default_runs(server, name)) == NOT_FOUND)
        else:
            yield from ((server, name) for name in (*names, NO_BUG) if only == "all" or name in only.split(","))


def record_hunt(asked: argparse.Namespace, store: Path, row: dict[str, Any], *options: str) -> None:
    """Make the hunt for the `server`, `bug` and `seed` of a row, unless it is recorded."""
    if any(row.items() <= recorded.items() for recorded in read_rows(asked.figures)):
        return
    seconds = 60 * (asked.minutes or 10)
    folder = store / f"{asked.figures.stem}-{row['server']}-{row['bug']}-{row['seed']}"
    options += f"--seed={row['seed']}", f"--backend={asked.backend or 'local'}"
    hunt = start_hunt(asked.command, folder, seconds, *options)
    for _ in watch(hunt, seconds, 1.0):
        if row["bug"] != NO_BUG and re.search(r"\b[1-9]\d* finding", read_state(folder)["status"]):
            break
    answer = end_hunt(hunt)
    figures = {"runs": answer["runs"], "seconds": answer["seconds"]}
    figures["unknown"] = read_state(folder)["verdicts"].get("unknown", 0)
    add_row(asked.figures, row | figures | {"findings": [finding["name"] for finding in answer["findings"]]})


def planted(asked: argparse.Namespace, store: Path) -> int:
    """Make the missing hunts for planted bugs, and print all."""
    for server, bug in chosen_bugs(asked.only):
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


# -- a long hunt ---------------------------------------------------------------------------------------------------
def sample_levels(pid: int, folder: Path) -> dict[str, float]:
    """Return what the largest of the hunt and its workers uses now, and the size of the hunt's folder."""
    hunt = psutil.Process(pid)
    own = [hunt, *(child for child in hunt.children() if "campaign.workers" in " ".join(child.cmdline()))]
    return {
        "memory_mb": max(process.memory_info().rss for process in own) // 10**6,
        "open_files": max(process.num_fds() for process in own),
        "threads": max(process.num_threads() for process in own),
        "processes": len(hunt.children(recursive=True)),
        "store_mb": sum(path.lstat().st_size for path in folder.rglob("*") if not path.is_dir()) // 10**6,
    }


def labels_in_use() -> set[str]:
    """Return the labels of all runs with a manifest, a process, a container or a network."""
    labels = {run.label for run in run_manifests()}
    labels |= {(process.info["environ"] or {}).get("CAPSIZE_RUN", "") for process in psutil.process_iter(["environ"])}
    if engine_answers()[0]:
        api: Any = connect().api
        ours = {"label": RUN_LABEL}
        things = api.containers(all=True, filters=ours) + api.networks(filters=ours)
        labels |= {thing["Labels"][RUN_LABEL] for thing in things}
    return labels - {""}


def levels(asked: argparse.Namespace, store: Path) -> int:
    """Hunt in a sound system, and print its levels; return 1 for a finding, a lost run or a leftover."""
    seconds, folder = 60 * (asked.minutes or 120), store / "levels"
    options = f"--system={asked.system}", f"--backend={asked.backend or 'docker'}", f"--keep={asked.keep}"
    events = {row.get("event") for row in read_rows(asked.figures)}
    others = labels_in_use()

    def note(event: str, **facts: Any) -> None:
        events.add(event)
        add_row(asked.figures, {"event": event, "runs": read_state(folder)["runs"], **facts})

    while "ended" not in events:  # twice at most
        hunt = start_hunt(asked.command, folder, seconds, *options, f"--seed={asked.seed}")
        for _ in watch(hunt, seconds, SAMPLE_S):
            state = read_state(folder)
            with suppress(psutil.Error, FileNotFoundError):  # a process or a run went meanwhile
                progress = {"seconds": state["seconds"], "runs": state["runs"]}
                add_row(asked.figures, progress | sample_levels(hunt.pid, folder))
            if state["seconds"] > seconds / 3 and "killed" not in events:
                hunt.kill()
                hunt.communicate()
                note("killed")
                break
            if state["seconds"] > 2 * seconds / 3 and asked.restart_engine and "engine restarted" not in events:
                code = subprocess.run(asked.restart_engine, shell=True, timeout=END_S, check=False).returncode
                note("engine restarted", exit_code=code)
        else:
            answer, state = end_hunt(hunt), read_state(folder)
            left = sorted(labels_in_use() - others)
            facts = {"verdicts": state["verdicts"], "failed": state["failed"], "left_behind": left}
            note("ended", exit_code=answer["exit_code"], why=answer["ended"], **facts)
    rows = reduce_to_peaks(read_rows(asked.figures))
    write_text(asked.figures, "".join(json.dumps(row) + "\n" for row in rows))
    return print_levels(rows)


def reduce_to_peaks(rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the events, and between them one row with the peaks of every ten minutes.

    A sample with fewer runs than the one before starts a new row, so that a lost run stays visible.
    """
    reduced: list[dict[str, Any]] = []
    for row in rows:
        last = reduced[-1] if reduced else None
        if (
            last is None
            or "event" in last
            or "event" in row
            or row["runs"] < last["runs"]
            or row["seconds"] // PEAKS_S != last["seconds"] // PEAKS_S
        ):
            reduced.append(row)
        else:
            reduced[-1] = {name: max(value, last[name]) for name, value in row.items()}
    return reduced


def print_levels(rows: list[dict[str, Any]]) -> int:
    """Print the peaks and the events of the hunt; return the exit code of `levels`."""
    print(f"| until minute | runs | {' | '.join(LEVELS)} |\n" + "|---" * (2 + len(LEVELS)) + "|")
    for row in rows:
        if "event" not in row:
            print(f"| {row['seconds'] / 60:.0f} | {row['runs']} | {' | '.join(str(row[level]) for level in LEVELS)} |")
    print("\n".join(json.dumps(row) for row in rows if "event" in row))
    runs = [row["runs"] for row in rows]
    print("no finished run was lost" if runs == sorted(runs) else "FINISHED RUNS WERE LOST")
    return int(bool(rows[-1]["exit_code"] or rows[-1]["left_behind"] or runs != sorted(runs)))


# -- speed ---------------------------------------------------------------------------------------------------------
def seconds_by_part(run: Path) -> dict[str, float] | None:
    """Return where the time of a stored run went; None if it did not end as planned."""
    began = {
        line["value"]["phase"]: line["time_ns"] / 1e9
        for line in read_rows(run / "history.jsonl")
        if line.get("f") == "phase" and line.get("process") == "nemesis"
    }
    log = (run / "capsize.log").read_text().splitlines()
    times = {line[24:]: datetime.fromisoformat(line[:23]) for line in log if re.match(r"\d{4}-\d\d-\d\d ", line)}
    ready = next((time for text, time in times.items() if " ready after " in text), None)
    if ready is None or not began.keys() >= {"recover", "final", "done"}:
        return None
    survival = began.get("survival", began["done"])
    after_s = (max(times.values()) - ready).total_seconds()
    marks = [(min(times.values()) - ready).total_seconds(), 0, began["recover"], began["final"], survival]
    return {
        part: end - start for part, (start, end) in zip(PARTS, pairwise([*marks, began["done"], after_s]), strict=True)
    }


def _is_real_run(folder: Path) -> bool:
    return not folder.is_symlink() and (folder / "capsize.log").exists()


def timed_hunt(asked: argparse.Namespace, command: Sequence[str], folder: Path) -> dict[str, Any]:
    """Make a new hunt, and return its figures. Its `runs` are all that it made, also those that shrink a finding."""
    shutil.rmtree(folder, ignore_errors=True)
    seconds, began_s = 60 * (asked.minutes or 10), time.monotonic()
    options = *shlex.split(asked.hunt), f"--seed={asked.seed}", f"--backend={asked.backend or 'local'}"
    hunt = start_hunt(command, folder, seconds, *options)
    for _ in watch(hunt, seconds, 1.0):
        pass
    answer, wall_s = end_hunt(hunt), time.monotonic() - began_s
    runs = [path.parent for path in folder.glob("*/history.jsonl") if _is_real_run(path.parent)]
    parts = list(filter(None, map(seconds_by_part, runs)))
    return {
        "command": shlex.join(command),
        "seconds": round(wall_s),
        "runs": len(runs),
        "new_trials": answer["runs"],
        "unknown": read_state(folder)["verdicts"].get("unknown", 0),
        "findings": [finding["name"] for finding in answer["findings"]],
        **{part: round(sum(each[part] for each in parts) / max(1, len(parts)), 1) for part in PARTS},
    }


def speed(asked: argparse.Namespace, store: Path) -> int:
    """Make one hunt with each of two commands; print the mean seconds of each part of a run, and the ratio of runs."""
    if asked.against is None:
        raise SystemExit("speed needs --against COMMAND, such as OTHER/bin/capsize")
    old = timed_hunt(asked, asked.against, store / "speed-against")
    new = timed_hunt(asked, asked.command, store / "speed")
    print(f"| {' | '.join(old)} |\n" + "|---" * len(old) + "|")
    for row in (old, new):
        add_row(asked.figures, {name: value for name, value in row.items() if name != "command"})
        print(f"| {' | '.join(map(str, row.values()))} |")
    print(f"{new['runs'] / new['seconds'] / (old['runs'] / old['seconds']):.2f} times as many runs in the same time")
    return 0


def as_command(text: str) -> list[str]:
    """Return the words of a command that also works in another folder."""
    program, *arguments = shlex.split(text)
    return [str(Path(shutil.which(program) or program).absolute()), *arguments]


def main() -> int:
    """Measure one part."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parts = {"planted": planted, "sound": sound, "shipped": shipped, "levels": levels, "speed": speed}
    parser.add_argument("part", choices=parts)
    parser.add_argument("--figures", type=Path, required=True, metavar="FILE")
    parser.add_argument("--store", type=Path, default=Path(tempfile.gettempdir()) / "capsize-hunts")
    parser.add_argument("--command", type=as_command, default=[sys.executable, "-m", "capsize"], help="a capsize")
    parser.add_argument("--against", type=as_command, metavar="COMMAND", help="speed: the other capsize")
    parser.add_argument("--hunt", default=SPEED_HUNT, metavar="OPTIONS", help=f"speed: by default '{SPEED_HUNT}'")
    parser.add_argument("--minutes", type=float)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=2, help="sound: how many hunts for each server")
    parser.add_argument("--backend")
    parser.add_argument("--only", metavar="NAMES", help="with commas; planted: bugs, `none` or `all`; sound: servers")
    parser.add_argument("--system", default="raft", help="levels: a name or a full path")
    parser.add_argument("--keep", default="200MB", help="levels: the hunt's --keep")
    parser.add_argument("--restart-engine", metavar="COMMAND", help="levels: such as 'systemctl restart docker'")
    asked = parser.parse_args()
    return parts[asked.part](asked, asked.store.absolute())


if __name__ == "__main__":
    sys.exit(main())
