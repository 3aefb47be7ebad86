"""Measure what capsize says of public Raft servers that are plugged in as a new user would (examples/survey).

    python bench/survey.py uhaha nomad --store store    # three default runs and a default campaign of each
    python bench/survey.py uhaha --runs 1               # only the first missing run
    python bench/survey.py                              # only print the table

Each run is added to FIGURES/SERVER.json, so the same command continues after an interruption. The campaign begins with
the first default run. Runs of several processes wait for each other. If a cluster that has started before is not
ready in time, that is recorded, too; any other error ends the command.

Three keys of these files are filled in afterwards. `minutes` is the time from the first look at the server to its
first verdict. An invalid run has `bugs`, the names of the findings that explain it, or else `false_alarm`, the reason.
An unknown run has `remedy`: whether the remedy that it names led to a verdict, and how.
"""

import argparse
import fcntl
import json
import sys
import tempfile
import time
import tomllib
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from default_runs import SEEDS, NoVerdict, campaign_of, make_run, record_of
from other_load import OtherLoad

from capsize.config import RunConfig

ROOT = Path(__file__).resolve().parent.parent
SURVEY = ROOT / "examples" / "survey"
FIGURES = ROOT / "bench" / "figures" / "survey"
LOCK = Path(tempfile.gettempdir()) / "capsize-survey.lock"
VERDICTS = {True: "valid", False: "invalid", "unknown": "unknown", None: "did not start"}


def default_runs(server: str) -> list[RunConfig]:
    """Return the runs of `capsize run` with the seeds 1 to 3."""
    return [RunConfig(seed=seed, system=str(SURVEY / server / "system.toml"), backend="local") for seed in SEEDS]


def campaign_runs(server: str) -> list[RunConfig]:
    """Return the runs of `capsize campaign --seed 1`."""
    return campaign_of(default_runs(server)[0])


def read(path: Path) -> dict[str, Any]:
    """Return the figures of a server."""
    figures: dict[str, Any] = json.loads(path.read_text()) if path.exists() else {"runs": []}
    return figures


def recorded(figures: dict[str, Any], configs: Sequence[RunConfig]) -> list[dict[str, Any]]:
    """Return the records of those of these runs that were made."""
    wanted = {(config.faults[0], config.seed) for config in configs}
    return [run for run in figures["runs"] if (run["faults"], run["seed"]) in wanted]


def measure(server: str, path: Path, store: Path, limit: int | None) -> None:
    """Make the runs that `path` lacks, at most `limit` of them."""
    configs = [*default_runs(server), *campaign_runs(server)[1:]]
    for config in [config for config in configs if not recorded(read(path), [config])][:limit]:
        with LOCK.open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            with OtherLoad() as others:
                began = time.monotonic()
                try:
                    run = make_run(config, server, store)
                except NoVerdict as failure:
                    if "was not ready" not in failure.reason or not read(path)["runs"]:
                        raise
                    run = {**record_of(config, None), "error": failure.reason}
                run = others.stamp({**run, "seconds": round(time.monotonic() - began)})
        figures = read(path)
        figures["runs"].append(run)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(json.dumps(figures, indent=1) + "\n")
        print(server, json.dumps(run), file=sys.stderr)
        time.sleep(1)  # a process that waits gets its turn


def lines_written(server: str) -> tuple[int, int]:
    """Count the lines of a server's TOML file and of its client."""
    clients = [path for path in (SURVEY / server).glob("[Cc]lient.*") if path.suffix != ".class"]
    toml, *client = (len(path.read_text().splitlines()) for path in [SURVEY / server / "system.toml", *clients])
    return toml, sum(client)


def verdicts(runs: Sequence[dict[str, Any]]) -> str:
    """Count the verdicts of some runs: "2 valid, 1 invalid"."""
    counts = {word: sum(run["valid"] == valid for run in runs) for valid, word in VERDICTS.items()}
    return ", ".join(f"{count} {word}" for word, count in counts.items() if count) or "not measured"


def row(server: str, about: dict[str, str], figures: dict[str, Any]) -> str:
    """Return a server's line of the table."""
    invalid = [run for run in figures["runs"] if run["valid"] is False]
    untraced = sum("bugs" not in run and "false_alarm" not in run for run in invalid)
    cells = [
        f"[{server}](https://github.com/{about['repository']}) {about['version']}",
        about["language"],
        "{}, {}".format(*lines_written(server)),
        verdicts(recorded(figures, default_runs(server))),
        verdicts(recorded(figures, campaign_runs(server))),
        str(len({bug for run in invalid for bug in run.get("bugs", ())})),
        str(sum("false_alarm" in run for run in invalid) + untraced),
    ]
    return f"| {' | '.join(cells)} |"


def table(servers: dict[str, dict[str, str]], folder: Path) -> Iterator[str]:
    """Yield a Markdown table of the servers that have runs. An invalid run that is not traced is a false alarm."""
    yield "| server | language | lines: TOML, client | default runs | campaign | bugs | false alarms |"
    yield "|---|---|---|---|---|---|---|"
    group = ""
    for server, about in servers.items():
        if (figures := read(folder / f"{server}.json"))["runs"]:
            if about["group"] != group:
                group = about["group"]
                yield f"| **{group}** | | | | | | |"
            yield row(server, about, figures)


def main() -> int:
    """Make the missing runs, and print the table."""
    servers = tomllib.loads((SURVEY / "servers.toml").read_text())
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("servers", nargs="*", metavar="SERVER")
    parser.add_argument("--figures", type=Path, default=FIGURES, metavar="FIGURES", help="a new folder starts anew")
    parser.add_argument("--runs", type=int, help="the maximum number of runs of each server")
    parser.add_argument("--store", type=Path, help="keep the runs in this folder")
    asked = parser.parse_args()
    if strangers := [server for server in asked.servers if server not in servers]:
        parser.error(f"servers.toml does not list {', '.join(strangers)}")
    if missing := [server for server in asked.servers if not (SURVEY / server / "system.toml").exists()]:
        parser.error(f"examples/survey has no system.toml for {', '.join(missing)}")
    with tempfile.TemporaryDirectory(prefix="capsize-survey-") as folder:
        for server in asked.servers:
            measure(server, asked.figures / f"{server}.json", asked.store or Path(folder), asked.runs)
    print("\n".join(table(servers, asked.figures)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
