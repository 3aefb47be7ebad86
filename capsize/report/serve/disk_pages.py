"""The pages that are files in the store. They open without a server, as from the artifact of a CI job."""

import shlex
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any

from capsize.errors import StoreError
from capsize.history.output_files import Output
from capsize.history.store import CAMPAIGNS, INDEX, REPORT, SUITES, write_text
from capsize.history.suite_record import SuiteRecord
from capsize.report.html.sources import joined_sources, script_hash
from capsize.report.serve.confined import Confined
from capsize.report.serve.pages import html, inline_style
from capsize.report.serve.run_list import Catalogue, record_row
from capsize.report.stored_run import StoredRun
from capsize.text.paths import relative

MAX_LISTED = 30
"""Runs and campaigns in index.html. The limit keeps its cost the same in a store of any size."""


@dataclass(frozen=True, slots=True)
class Disk:
    """What a page needs to know as a file. `store_url` leads from its folder to the store."""

    store_url: str
    style: str
    script: str
    script_hash: str


def write_run_page(root: Path, record: SuiteRecord) -> Path:
    """Write `suites/<name>.html`, and return it; when the run begins or ends, also the index. Raises StoreError."""
    path, row = root / SUITES / f"{record.name}.html", record_row(record, goes_on=True)
    reported = {test.folder for test in record.tests if test.folder and (root / test.folder / REPORT).is_file()}
    store = relative(root)

    def write_command(folder: str) -> str:
        own = ["--checker", record.workload] if ":" in record.workload else []  # `check` runs no code unasked
        return shlex.join(["capsize", "check", str(store / folder), *own, "--write"])

    write_text(path, _page("suite", "../", row=row, reported=reported, write_command=write_command))
    if record.exit_code is not None or not any(test.tries for test in record.tests):
        write_index(root)
    return path


def link_report(folder: Path) -> None:
    """Let the pages in the store link to the report that a test has got later. The report stands if that fails."""
    root, suite = folder.resolve().parent.parent, StoredRun.read(folder).facts.text("suite")
    row = _catalogue(root).suite(suite) if suite else None
    if row is not None and row.record is not None and not row.goes_on:
        with suppress(StoreError):
            write_run_page(root, row.record)


def write_campaign_page(root: Path, name: str) -> Path:
    """Write `campaigns/<name>.html` and the index, and return the former. Raises StoreError."""
    path = root / CAMPAIGNS / f"{name}.html"
    write_text(path, _page("campaign", "../", campaign=_catalogue(root.resolve()).campaign(name)))
    write_index(root)
    return path


def write_index(root: Path) -> None:
    """Write `index.html`, unless the user has a file of that name. Raises StoreError."""
    path, catalogue = root / INDEX, _catalogue(root.resolve())
    if path.is_symlink() or path.is_dir() or not Output.PAGE.may_replace(path):
        return
    rows = catalogue.rows(MAX_LISTED + 1)
    campaigns = [name for name in reversed(catalogue.store.names(CAMPAIGNS, folders=False)) if name.endswith(".html")]
    has_more = len(rows) > MAX_LISTED
    write_text(path, _page("index_file", "", rows=rows[:MAX_LISTED], has_more=has_more, files=campaigns[:MAX_LISTED]))


def refresh_index(root: Path) -> None:
    """Write `index.html` after a command that may have added runs. The command's result stands if that fails."""
    with suppress(StoreError):
        if root.is_dir():
            write_index(root)


@lru_cache(maxsize=1)
def _catalogue(root: Path) -> Catalogue:
    return Catalogue(Confined(root))


def _page(template: str, store_url: str, **facts: Any) -> str:
    script = joined_sources(("theme.js", "copy.js"))
    return html(f"{template}.html.j2", disk=Disk(store_url, inline_style(), script, script_hash(script)), **facts)
