"""The pages of a campaign as files in the store, which open without a server, as from the artifact of a CI job."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

from capsize.history.output_files import Output
from capsize.history.store import CAMPAIGNS, INDEX, REPORT, write_text
from capsize.report.html.sources import compact
from capsize.report.serve.confined import Confined
from capsize.report.serve.pages import STATIC, html
from capsize.report.serve.run_list import Catalogue, RunRow


class CampaignPages:
    """Writes `campaigns/<name>.html`, and `index.html`, which shows the newest campaign and links the others."""

    def __init__(self, root: Path, name: str) -> None:
        self._root, self._name = root, name
        self._catalogue = Catalogue(Confined(root))

    def write(self) -> Path | None:
        """Write both pages, and return the one to show; None if the campaign has no file yet. Raises StoreError."""
        campaign = self._catalogue.campaign(self._name)
        if campaign is None:
            return None
        own = self._root / CAMPAIGNS / f"{self._name}.html"
        write_text(own, _page(campaign, store_url="../"))
        index = self._root / INDEX
        if index.is_symlink() or index.is_dir() or not Output.PAGE.may_replace(index):
            return own
        files = reversed(self._catalogue.store.names(CAMPAIGNS, folders=False))
        others = [name for name in files if name.endswith(".html") and name != own.name]
        write_text(index, _page(campaign, store_url="", others=others))
        return index


def _page(campaign: dict[str, Any], *, store_url: str, others: Sequence[str] = ()) -> str:
    """Return a page; `store_url` leads from its folder to the store, and `others` are files of other campaigns."""

    def url(*parts: str) -> str:
        return store_url + "/".join(quote(part, safe="", errors="surrogateescape") for part in parts)

    def url_of(row: RunRow) -> str:
        return url(*row.path, REPORT if row.has_report else "")

    sheets = [(folder / name).read_text(encoding="utf-8") for name, folder in STATIC.items() if name.endswith(".css")]
    return html(
        "campaign_file.html.j2",
        campaign=campaign,
        url_of=url_of,
        others=[(name.removesuffix(".html"), url(CAMPAIGNS, name)) for name in others],
        style=compact("\n".join(sheets)),
    )
