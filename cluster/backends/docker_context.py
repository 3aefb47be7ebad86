"""The engine of the docker command's current context.

docker-py reads contexts, too, but ignores $DOCKER_CONTEXT, and finds none while there is no config.json.
"""

from __future__ import annotations

import hashlib
import json
import os
from pathlib import Path
from typing import Any

from capsize.errors import BackendError

NO_CONTEXT = "default"
"""The context that stands for $DOCKER_HOST or the usual socket."""


def context_address() -> str | None:
    """Return the address in the context of $DOCKER_CONTEXT, else of `docker context use`; None without such a context.

    Raises BackendError if the variable names no context. A broken config.json is ignored.
    """
    usual = os.path.expanduser("~/.docker")  # noqa: PTH111 (pathlib raises for a user without a home)
    folder = Path(os.environ.get("DOCKER_CONFIG") or usual)
    chosen = os.environ.get("DOCKER_CONTEXT")
    name = chosen or _read_text(folder / "config.json", "currentContext")
    if not name or name == NO_CONTEXT:
        return None
    meta = folder / "contexts" / "meta" / hashlib.sha256(os.fsencode(name)).hexdigest() / "meta.json"
    address = _read_text(meta, "Endpoints", "docker", "Host")
    if chosen and not address:
        raise BackendError(f"DOCKER_CONTEXT: unknown context {name!r}; see `docker context ls`")
    return address


def _read_text(path: Path, *keys: str) -> str | None:
    """Return the text under these nested keys of a JSON file; None if the file or the text is missing."""
    try:
        value: Any = json.loads(path.read_bytes())
        for key in keys:
            value = value[key]
    except (OSError, ValueError, LookupError, TypeError):
        return None
    return value if isinstance(value, str) else None
