"""Write docs/findings.md, and the options beside each command in docs/findings/, from the files in findings/."""

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
FINDINGS = ROOT / "findings"
PAGES = ROOT / "docs" / "findings"
COMMAND = re.compile(r"^python bench/rediscoveries\.py --only ([a-z0-9-]+).*$", re.MULTILINE)
REFERENCES = (
    (re.compile(r"(?<![\[/\w.-])([\w.-]+/[\w.-]+)#(\d+)"), r"[\1#\2](https://github.com/\1/issues/\2)"),
    (re.compile(r"(?<![\[/\w.-])(ZOOKEEPER-\d+)"), r"[\1](https://issues.apache.org/jira/browse/\1)"),
)
HEAD = """# Bugs that capsize finds in released systems

{published} of these bugs were published before. We found no public report of {unreported}; for {unsearched} of them
the project's own tracker was not available, so they may be known. One command repeats a bug and then its control, a
version or setting without the bug:

```
$ python bench/rediscoveries.py --only antietcd-loses-writes
```
It prints the plain `capsize` commands; with `--runs 0` it does nothing else. Runs of a Raft library are simulated.

*Seen* counts the runs that showed the bug. A row claims what its runs showed, for this version and this schedule.
The rows are a regression suite: the options of each were chosen to show its bug, and capsize was developed with them.
They do not say how often a default run finds it. Commands with default faults were counted with all their scenarios
on one cluster, and not again with a cluster for each test; they may need other seeds. Counts on the linked pages that
are not in this table come from one-off experiments, which no command repeats.
A linked name leads to the cause, and to a way out if one is known.

## No public report found

The maintainers have not been informed yet, unless a row says so. Until then the details of some bugs are withheld
([SECURITY.md](../SECURITY.md)).
"""
SEARCHED = """
Issues, pull requests and commit logs were searched in stored copies, by symptom and by cause. In
[commands.json](../findings/commands.json), `searched` has the words and the date of the newest thread
or commit seen, and `reported` the nearest public reports.
"""


def page(items: list[dict[str, Any]], figures: Mapping[str, Any], details: Mapping[str, str]) -> Iterator[str]:
    """Write docs/findings.md: the faults without a public report, what was searched, and the other faults."""
    by_system = sorted(items, key=lambda item: str(item["says"]).lower())
    measured = [item for item in by_system if _counts(item, "broken", figures)]
    unreported = [item for item in measured if "searched" in item]
    published = [item for item in measured if "searched" not in item]
    unsearched = sum(item["searched"][-1] == "tracker not available" for item in unreported)
    yield HEAD.format(unreported=len(unreported), published=len(published), unsearched=unsearched)
    yield "| bug | seen | control |\n|---|---|---|"
    for item in unreported:
        informed = f". Maintainers informed {item['informed']}" if "informed" in item else ""
        yield f"| {_fault(item, details)}{informed} | {_figures(item, figures)} |"
    yield SEARCHED
    yield "## Published before\n\n| bug | seen | control | public report |\n|---|---|---|---|"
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


def render_pages(items: list[dict[str, Any]]) -> dict[Path, str]:
    """Return the text of docs/findings.md and of the pages in docs/findings/."""
    pages = {path: linked(with_options(path.read_text(encoding="utf-8"), items)) for path in sorted(PAGES.glob("*.md"))}
    figures = json.loads((FINDINGS / "figures.json").read_text(encoding="utf-8"))
    links = details({path.name: text for path, text in pages.items()})
    overview = "\n".join(page(items, figures, links)).rstrip() + "\n"
    return {ROOT / "docs" / "findings.md": linked(overview), **pages}


if __name__ == "__main__":
    for path, text in render_pages(json.loads((FINDINGS / "commands.json").read_text(encoding="utf-8"))).items():
        path.write_text(text, encoding="utf-8")
