"""What a generated workflow installs: this capsize, from its repository and at its commit."""

import json
import re
from pathlib import Path
from urllib.parse import unquote

from capsize.credentials import without_credentials
from capsize.test.origin.checkout import ask_git

FILL_IN = "https://WHERE-CAPSIZE-IS/capsize"
"""Stands for an unknown repository. The name alone will not do: on PyPI, that could be a stranger's package."""
UNKNOWN_COMMIT = "COMMIT"


def requirement() -> str:
    """Return pip's requirement for this capsize. It pins the commit, because a later one may change verdicts."""
    url, commit = _installed_from()
    url = re.sub(r"^git@([^:]+):", r"https://\1/", url or "")
    url = without_credentials(re.split(r"[?#]", url)[0])
    if not url.startswith(("https://", "ssh://")):
        url = FILL_IN
    return f"capsize @ git+{url}@{commit or UNKNOWN_COMMIT}"


def what_to_fill_in(pinned: str) -> list[str]:
    """Return the edits that a result of `requirement` still needs."""
    edits: list[str] = []
    if FILL_IN in pinned:
        edits.append(f"replace {FILL_IN} with the URL of your capsize repository")
    if pinned.endswith(f"@{UNKNOWN_COMMIT}"):
        edits.append(f"replace {UNKNOWN_COMMIT} with the commit of capsize that you use")
    return edits


def _installed_from() -> tuple[str | None, str | None]:
    """Return the repository and the commit, as far as pip's record (PEP 610) leads to them."""
    from importlib.metadata import distribution

    record = json.loads(distribution("capsize").read_text("direct_url.json") or "{}")
    url: str = record.get("url", "")
    commit: str | None = record.get("vcs_info", {}).get("commit_id")
    if not url.startswith("file://"):
        return (url, commit) if commit else (None, None)  # without a commit, it is an archive
    checkout = Path(unquote(url.removeprefix("file://")))
    if not (checkout / ".git").exists():  # git would answer for a repository around it
        return None, commit
    return ask_git(checkout, "config", "remote.origin.url"), commit or ask_git(checkout, "rev-parse", "HEAD")
