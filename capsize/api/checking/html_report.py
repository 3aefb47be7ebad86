"""Write the HTML report of a history or run that `capsize check` checked."""

import json
from pathlib import Path
from typing import TYPE_CHECKING

from capsize.analysis.analyze import write_verdict
from capsize.errors import StoreError
from capsize.history.output_files import Output
from capsize.history.store import REPORT, RUN, SCHEDULE, VERDICT, read_json, store_errors
from capsize.history.verdict import validity_name
from capsize.report.html import page as html
from capsize.report.issue import write_issue
from capsize.report.serve.disk_pages import link_report

if TYPE_CHECKING:
    from capsize.api.checking.path_result import PathResult

UNTIMED = "This history has no times: its events are drawn evenly apart, in their order."


def page_path(target: Path, result: PathResult, *, alone: bool) -> Path:
    """Return the path of the report: `target` itself if it is an HTML file, else a file in that folder."""
    if target.suffix.lower() in (".html", ".htm"):
        return target
    if alone:
        return target / f"{result.path.resolve().name}.html"
    # Histories in different folders may have the same file name.
    parts = [part for part in result.path.parts if part not in ("/", "..", ".")]
    return target / ("-".join(parts[-3:]) + ".html")


def write_page(result: PathResult, path: Path) -> None:
    """Write the report to `path`. Raises CapsizeError if that fails."""
    assert result.verdict is not None
    folder = (result.run or result.path).resolve()
    made: dict[str, object] = {VERDICT: result.verdict.to_json()}
    if result.history is not None:  # a single history stands in for a run
        made[SCHEDULE] = []
        made[RUN] = {
            "config": {"workload": result.model, "history": str(result.path)},
            "argv": ["capsize", "check", str(result.path), *result.options],
            "notes": [] if result.history.timed else [UNTIMED],
        }

    def files(name: str) -> bytes:
        return json.dumps(made[name], default=str).encode() if name in made else (folder / name).read_bytes()

    Output.PAGE.write(path, html.render(folder, files, result.history), "--report")


def write_run(result: PathResult) -> Path:
    """Write verdict.json, issue.md and report.html of a run into its folder; return the report's path.

    Raises StoreError if that fails, or if "unknown" would replace a stored verdict that is valid or invalid.
    """
    assert result.verdict is not None
    assert result.run is not None
    stored = _stored_validity(result.run)
    if result.verdict.valid == "unknown" and stored in ("valid", "invalid"):
        raise StoreError(
            f"--write: {result.run} keeps its verdict {stored.upper()}, because this check decided less; to store "
            f"UNKNOWN, delete {result.run / VERDICT} first"
        )
    with store_errors(result.run, "write the verdict"):
        write_verdict(result.run, result.verdict)
        write_issue(result.run)
    with store_errors(result.run / REPORT, "write the report"):
        report = html.write_html(result.run)
    link_report(result.run)
    return report


def _stored_validity(run: Path) -> str | None:
    """Return "valid", "invalid" or "unknown" as verdict.json has it; None if that file is missing or damaged."""
    try:
        return validity_name(read_json(run / VERDICT).get("valid")) or None
    except StoreError:
        return None
