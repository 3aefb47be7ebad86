"""The version that each kind of file states. A file of a newer version is refused."""

from collections.abc import Mapping
from typing import Any

from capsize.errors import StoreError

FIRST = 1
"""The version of a file that states none, and of every kind that `VERSIONS` does not list."""
VERSIONS = {"finding.json": 7, "history.jsonl": 9, "hunt.json": 2, "run.json": 2, "trial.json": 4}
"""By the name of a file, the version that capsize writes. Raise it if a reader of that version would misjudge a new
file; a key that a reader may ignore needs no new version."""


def check_version(data: Mapping[str, Any], where: str, *, name: str | None = None) -> None:
    """Raise StoreError if a newer capsize wrote `data`.

    `where` is the path of the file. `name` is the usual name of such a file, if the path may end in another.

    >>> check_version({"version": 3}, "run.json")
    Traceback (most recent call last):
    capsize.errors.StoreError: run.json: version 3 is newer than this capsize reads (2); install a newer capsize
    """
    newest = VERSIONS.get(name or where.rpartition("/")[2], FIRST)
    version = data.get("version", FIRST)
    if isinstance(version, bool) or not isinstance(version, int) or version < FIRST:
        raise StoreError(f"{where}: version is {version!r}; expected a whole number from 1 to {newest}")
    if version > newest:
        raise StoreError(
            f"{where}: version {version} is newer than this capsize reads ({newest}); install a newer capsize"
        )
