"""Repeat the known faults of released systems, or measure them and write the pages about them.

    python bench/rediscoveries.py --only antietcd-loses-writes             # repeats this one and records nothing
    python bench/rediscoveries.py --only antietcd-loses-writes --runs 0    # only prints its commands
    python bench/rediscoveries.py --only antietcd-loses-writes --runs 3    # measures it; the others keep their figures
    python bench/rediscoveries.py --runs 0                                 # only writes the pages

The commands are in findings/commands.json, the figures in figures.json beside it. They go to
docs/findings.md; the pages in docs/findings/ name the options of each fault. A run shows the fault if it reports one
of the anomalies in `finds`. Runs that could not start are counted apart. A fault with `"program": "simulate"` is one of
a library, and each of its runs is a hundred in virtual time, or as many as `runs` says. `build` is a command that
builds its driver.
"""

from __future__ import annotations

import argparse
import json
import re
import shlex
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
HERE = ROOT / "findings"
FIGURES = HERE / "figures.json"
PAGES = ROOT / "docs" / "findings"
SIMULATED = 100
WORDS = {True: "valid", False: "invalid", "unknown": "unknown"}
COMMAND = re.compile(r"^python bench/rediscoveries\.py --only ([a-z0-9-]+).*$", re.MULTILINE)
REFERENCES = (
    (re.compile(r"(?<![\[/\w.-])([\w.-]+/[\w.-]+)#(\d+)"), r"[\1#\2](https://github.com/\1/issues/\2)"),
    (re.compile(r"(?<![\[/\w.-])(ZOOKEEPER-\d+)"), r"[\1](https://issues.apache.org/jira/browse/\1)"),
)
HEAD = """# Faults that capsize finds in released systems

{published} of these faults were published before. We found no public report of {unreported}; for {unsearched} of them
the project's own tracker was not available, so they may be known. One command repeats a fault and then its control, a
version or setting without the fault:

```
$ python bench/rediscoveries.py --only antietcd-loses-writes
```
It prints the plain `capsize` commands; with `--runs 0` it does nothing else. Runs of a Raft library are simulated.

*Seen* counts the runs that showed the fault. A row claims what its runs showed, for this version and this schedule.
The rows are a regression suite: the options of each were chosen to show its bug, and capsize was developed with them.
They do not say how often a default run finds it. Counts on the linked pages that are not in this table come from
one-off experiments, which no command repeats.
A linked name leads to the cause, and to a way out if one is known.

## No public report found

The maintainers have not been informed yet, unless a row says so. Until then the details of some faults are withheld
([SECURITY.md](../SECURITY.md)).
"""
SEARCHED = """
Issues, pull requests and commit logs were searched in stored copies, by symptom and by cause. In
[commands.json](../findings/commands.json), `searched` has the words and the date of the newest thread
or commit seen, and `reported` the nearest public reports.
"""


Result = tuple[str, list[dict[str, Any]]]
"""The verdict on a run, and its anomalies."""


def simulate(item: Mapping[str, Any], side: str, seed: int) -> list[Result]:
    """Simulate one side of a fault of a library many times."""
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
    """Return the name of an anomaly without the last words of a crash."""
    return "crashed" if name.startswith("crashed-") else name


def execute(item: Mapping[str, Any], side: str, seed: int, store: Path) -> Result:
    """Run one side of a fault, and return the verdict and the anomalies."""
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


def page(items: list[dict[str, Any]], figures: Mapping[str, Any], details: Mapping[str, str]) -> Iterator[str]:
    """Write docs/findings.md: the faults without a public report, what was searched, and the other faults."""
    by_system = sorted(items, key=lambda item: str(item["says"]).lower())
    measured = [item for item in by_system if _counts(item, "broken", figures)]
    unreported = [item for item in measured if "searched" in item]
    published = [item for item in measured if "searched" not in item]
    unsearched = sum(item["searched"][-1] == "tracker not available" for item in unreported)
    yield HEAD.format(unreported=len(unreported), published=len(published), unsearched=unsearched)
    yield "| fault | seen | control |\n|---|---|---|"
    for item in unreported:
        informed = f". Maintainers informed {item['informed']}" if "informed" in item else ""
        yield f"| {_fault(item, details)}{informed} | {_figures(item, figures)} |"
    yield SEARCHED
    yield "## Published before\n\n| fault | seen | control | public report |\n|---|---|---|---|"
    for item in published:
        yield f"| {_fault(item, details)} | {_figures(item, figures)} | {item['reported']} |"


def details(pages: Mapping[str, str]) -> dict[str, str]:
    """Return for each fault the section that has its command."""
    links: dict[str, str] = {}
    for name, text in pages.items():
        for section in re.split(r"^## ", text, flags=re.MULTILINE)[1:]:
            heading = re.sub(r"[^\w\s-]", "", section.partition("\n")[0]).strip().lower().replace(" ", "-")
            links |= dict.fromkeys(COMMAND.findall(section), f"findings/{name}#{heading}")
    return links


def with_options(text: str, items: list[dict[str, Any]]) -> str:
    """Return a page in which each command is followed by the options of the fault and of its control."""
    named = {item["name"]: item for item in items}
    return COMMAND.sub(lambda line: f"python bench/rediscoveries.py --only {line[1]}{_options(named[line[1]])}", text)


def linked(text: str) -> str:
    """Return a text in which each `owner/repository#1` and `ZOOKEEPER-1` is a link."""
    for reference, link in REFERENCES:
        text = reference.sub(link, text)
    return text


def _options(item: Mapping[str, Any]) -> str:
    """Return a comment with the values of options that tell a fault from its control."""
    if not item["sound"]:
        return ""
    sides = (" ".join(map(str, item[side])) for side in ("broken", "sound"))
    faulty, control = (re.sub(r"--[a-z-]+ |[^ ]*/(?=[\w-]+\.json)", "", side) for side in sides)
    return f"  # {faulty}; control: {control}"


def _fault(item: Mapping[str, Any], details: Mapping[str, str]) -> str:
    name, withheld = item["name"], ". Details withheld" if item.get("withheld") else ""
    code = f"[`{name}`]({details[name]})" if name in details else f"`{name}`"
    return f"{code}<br>{item['says']}{withheld}"


def _counts(item: Mapping[str, Any], side: str, figures: Mapping[str, Any]) -> str:
    measured = figures.get(item["name"], {}).get(side)
    return f"{measured['found']} of {measured['runs']}" if measured else ""


def _figures(item: Mapping[str, Any], figures: Mapping[str, Any]) -> str:
    control = _counts(item, "sound", figures) or ("not run" if item.get("sound") else "none")
    return f"{_counts(item, 'broken', figures)} | {control}"


def write_pages(items: list[dict[str, Any]]) -> dict[Path, str]:
    """Return the text of docs/findings.md and of the pages in docs/findings/."""
    pages = {path: linked(with_options(path.read_text(encoding="utf-8"), items)) for path in sorted(PAGES.glob("*.md"))}
    figures = json.loads(FIGURES.read_text(encoding="utf-8"))
    links = details({path.name: text for path, text in pages.items()})
    overview = "\n".join(page(items, figures, links)).rstrip() + "\n"
    return {ROOT / "docs" / "findings.md": linked(overview), **pages}


def main() -> None:
    """Repeat the chosen faults; with a number of runs, keep the figures and write the pages."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, help="measure and record this many runs; without it, one run is printed")
    parser.add_argument("--only", default="", help="names, separated by commas")
    parser.add_argument("--store", type=Path, default=Path(tempfile.gettempdir()) / "capsize-rediscoveries")
    chosen = parser.parse_args()
    items: list[dict[str, Any]] = json.loads((HERE / "commands.json").read_text(encoding="utf-8"))
    wanted = [name for name in chosen.only.split(",") if name]
    if unknown := set(wanted) - {item["name"] for item in items if not item.get("withheld")}:
        parser.error(f"--only: unknown fault {', '.join(sorted(unknown))}; docs/findings.md lists the names")
    for item in items if wanted or chosen.runs != 0 else ():
        for side in ("broken", "sound"):
            if item.get(side) is None or (wanted and item["name"] not in wanted):
                continue
            command = shlex.join(["capsize", item.get("program", "run"), *words(item, side, str(HERE))])
            print("; ".join(filter(None, [f"cd {item.get('folder', '.')}", item.get("build"), command])), flush=True)
            if chosen.runs == 0:
                continue
            measured = measure(item, side, chosen.runs or 1, chosen.store)
            print(item["name"], side, json.dumps(measured), flush=True)
            if chosen.runs:
                figures = json.loads(FIGURES.read_text(encoding="utf-8"))
                figures.setdefault(item["name"], {})[side] = measured
                FIGURES.write_text(json.dumps(figures, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")
    if chosen.runs is None or (wanted and not chosen.runs):
        return
    for path, text in write_pages(items).items():
        path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
