"""Write the HTML report of a history or run that `capsize check` judged."""

from __future__ import annotations

import json
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.analysis.analyze import write_verdict
from capsize.history.store import REPORT, RUN, SCHEDULE, VERDICT, explained
from capsize.report.html import page as html
from capsize.report.issue import write_issue

if TYPE_CHECKING:
    from capsize.cli.checking.path_result import PathResult

UNTIMED = "This history has no times: its events are drawn evenly apart, in their order."


def page_path(target: Path, judgement: PathResult, *, alone: bool) -> Path:
    """Return the path of the report: `target` itself if it is an HTML file, else a file in that folder."""
    if target.suffix.lower() in (".html", ".htm"):
        return target
    if alone:
        return target / f"{judgement.path.resolve().name}.html"
    # Histories in different folders may have the same file name.
    parts = [part for part in judgement.path.parts if part not in ("/", "..", ".")]
    return target / ("-".join(parts[-3:]) + ".html")


def write_page(judgement: PathResult, path: Path) -> None:
    """Write the report to `path`. Raises StoreError if that fails."""
    assert judgement.verdict is not None
    folder = (judgement.run or judgement.path).resolve()
    made: dict[str, object] = {VERDICT: judgement.verdict.to_json()}
    if judgement.history is not None:  # a single history stands in for a run
        made[SCHEDULE] = []
        made[RUN] = {
            "config": {"workload": judgement.model, "history": str(judgement.path)},
            "argv": ["capsize", "check", str(judgement.path), *judgement.options],
            "notes": [] if judgement.history.timed else [UNTIMED],
        }

    def files(name: str) -> bytes:
        return json.dumps(made[name], default=str).encode() if name in made else (folder / name).read_bytes()

    page = html.render(folder, files, judgement.history)
    with explained(path, "write the report"):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(page, encoding="utf-8", errors="backslashreplace")


def write_run(judgement: PathResult) -> Path:
    """Write verdict.json, issue.md and report.html of a run into its folder; return the report's path."""
    assert judgement.verdict is not None
    assert judgement.run is not None
    with explained(judgement.run, "write the verdict"):
        write_verdict(judgement.run, judgement.verdict)
        write_issue(judgement.run)
    with explained(judgement.run / REPORT, "write the report"):
        return html.write_html(judgement.run)
