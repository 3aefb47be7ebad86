"""Repeat the known bugs of released systems, or measure how often they show.

    python bench/rediscoveries.py --only antietcd-loses-writes             # repeats this one and records nothing
    python bench/rediscoveries.py --only antietcd-loses-writes --runs 0    # only prints its commands
    python bench/rediscoveries.py --only antietcd-loses-writes --runs 3    # measures it; the others keep their figures

The commands are in findings/commands.json, the figures in figures.json beside it. `make pages` copies them to
docs/findings.md. findings/README.md explains the keys. Runs that could not start are counted apart. For a simulated
library, one run here is a hundred in virtual time, or as many as the entry's `runs`.
"""

import argparse
import json
import shlex
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from other_load import OtherLoad

ROOT = Path(__file__).resolve().parents[1]
HERE = ROOT / "findings"
FIGURES = HERE / "figures.json"
SIMULATED = 100
WORDS = {True: "valid", False: "invalid", "unknown": "unknown"}


Result = tuple[str, list[dict[str, Any]]]
"""The verdict on a run, and its anomalies."""


def simulate(item: Mapping[str, Any], side: str, seed: int) -> list[Result]:
    """Simulate one side of a bug of a library many times."""
    runs = item.get("runs", SIMULATED)
    number = ["--seed", str(runs * seed), "--runs", str(runs), "--json"]
    if "build" in item:
        subprocess.run(item["build"], shell=True, cwd=ROOT / item["folder"], check=True)
    argv = [sys.executable, "-m", "capsize", "simulate", *words(item, side, str(HERE)), *number]
    try:
        done = subprocess.run(
            argv, cwd=ROOT / item["folder"], capture_output=True, text=True, timeout=1800, check=False
        )
        answer = json.loads(done.stdout)
    except (subprocess.TimeoutExpired, ValueError) as error:
        return [(f"could not run ({type(error).__name__})", [])]
    suspects = [(WORDS[one["valid"]], [{"name": _kind(name)} for name in one["alarms"]]) for one in answer["found"]]
    return [*suspects, *[("valid", [])] * (answer["runs"] - len(suspects))]


def _kind(name: str) -> str:
    """Return the name of an anomaly without the output of a crash."""
    return "crashed" if name.startswith("crashed-") else name


def execute(item: Mapping[str, Any], side: str, seed: int, store: Path) -> Result:
    """Run one side of a bug, and return the verdict and the anomalies."""
    output = ["--seed", str(seed), "--store", str(store), "--name", f"{item['name']}-{side}"]
    answer = ask(["run", *words(item, side, str(HERE)), *output], folder=ROOT / item.get("folder", "."))
    return WORDS.get(answer.get("valid", ""), answer.get("error", "could not run")), findings(answer)


def ask(argv: Sequence[str], *, folder: Path = ROOT, timeout_s: float = 900) -> dict[str, Any]:
    """Return the JSON answer of a command of capsize, or only an `error` if it gave none."""
    command = [sys.executable, "-m", "capsize", *argv, "--json"]
    try:
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=timeout_s, check=False)
        answer: dict[str, Any] = json.loads(done.stdout)
    except (subprocess.TimeoutExpired, ValueError) as error:
        return {"error": f"could not run ({type(error).__name__})"}
    return answer


def findings(answer: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the anomalies in the answer for a run; a system that did not recover is one, too."""
    liveness = answer.get("axes", {}).get("liveness", {})
    silence = [{"name": "liveness", "because": liveness["because"]}] if liveness.get("valid") is False else []
    return [*answer.get("anomalies", []), *silence]


def words(item: Mapping[str, Any], side: str, here: str) -> list[str]:
    """Return the arguments of `capsize run` or `capsize simulate`."""
    return [str(word).replace("{here}", here) for word in (*item["command"], *item[side])]


def install(item: Mapping[str, Any]) -> bool:
    """Return whether the server of a bug is in place. If it is missing and has a build command, run that."""
    folder = ROOT / item.get("folder", ".")
    if "needs" not in item or (folder / item["needs"]).exists():
        return True
    if "build" in item:
        subprocess.run(item["build"], shell=True, cwd=folder, check=True)
    return "build" in item


def measure(item: Mapping[str, Any], side: str, runs: int, store: Path) -> dict[str, Any]:
    """Return the figures of one side."""
    verdicts, names, found = Counter[str](), Counter[str](), 0
    for seed in range(1, runs + 1):
        simulated = item.get("program") == "simulate"
        for verdict, anomalies in simulate(item, side, seed) if simulated else [execute(item, side, seed, store)]:
            verdicts[verdict] += 1
            names.update({anomaly["name"] for anomaly in anomalies})
            found += any(anomaly["name"] in item["finds"] for anomaly in anomalies)
    return {
        "measured": f"{datetime.now(UTC):%Y-%m-%d}",
        "runs": sum(verdicts[word] for word in WORDS.values()),
        "found": found,
        "verdicts": dict(sorted(verdicts.items())),
        "anomalies": dict(sorted(names.items())),
    }


def main() -> None:
    """Repeat the chosen bugs; with a number of runs, record the figures."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, help="measure and record this many runs; without it, one run is printed")
    parser.add_argument("--only", default="", help="names, separated by commas")
    parser.add_argument("--store", type=Path, default=Path(tempfile.gettempdir()) / "capsize-rediscoveries")
    chosen = parser.parse_args()
    items: list[dict[str, Any]] = json.loads((HERE / "commands.json").read_text(encoding="utf-8"))
    wanted = [name for name in chosen.only.split(",") if name]
    if unknown := set(wanted) - {item["name"] for item in items if not item.get("withheld")}:
        parser.error(f"--only: unknown bug {', '.join(sorted(unknown))}; docs/findings.md lists the names")
    for item in items:
        for side in ("broken", "sound"):
            if item.get(side) is None or (wanted and item["name"] not in wanted):
                continue
            command = shlex.join(["capsize", item.get("program", "run"), *words(item, side, str(HERE))])
            print("; ".join(filter(None, [f"cd {item.get('folder', '.')}", item.get("build"), command])), flush=True)
            if chosen.runs == 0:
                continue
            if not install(item):
                print(f"{item['name']} skipped: {item['folder']}/{item['needs']} is missing; see system.toml there")
                break
            with OtherLoad() as others:
                measured = measure(item, side, chosen.runs or 1, chosen.store)
                print(item["name"], side, json.dumps(measured), flush=True)
                if not chosen.runs:
                    continue
                measured = others.stamp(measured)
            figures = json.loads(FIGURES.read_text(encoding="utf-8"))
            figures.setdefault(item["name"], {})[side] = measured
            FIGURES.write_text(json.dumps(figures, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
