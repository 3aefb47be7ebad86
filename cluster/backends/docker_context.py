"""The engine of the docker command's current context.

docker-py reads contexts, too, but ignores $DOCKER_CONTEXT, and finds none while there is no config.json.
"""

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
    if _name() == NO_CONTEXT:
        return None
    address = _endpoint("Host")
    if os.environ.get("DOCKER_CONTEXT") and not address:
        raise BackendError(f"DOCKER_CONTEXT: unknown context {_name()!r}; see `docker context ls`")
    return address if isinstance(address, str) else None


def context_tls() -> tuple[Path, bool]:
    """Return the folder for the certificates of the current context, and whether it verifies the engine's."""
    return _folder("tls") / "docker", _endpoint("SkipTLSVerify") is not True


def config_folder() -> Path:
    """Return the folder with the settings of the docker command."""
    usual = os.path.expanduser("~/.docker")  # noqa: PTH111 (pathlib raises for a user without a home)
    return Path(os.environ.get("DOCKER_CONFIG") or usual)


def _name() -> str:
    return str(
        os.environ.get("DOCKER_CONTEXT") or _read(config_folder() / "config.json", "currentContext") or NO_CONTEXT
    )


def _folder(part: str) -> Path:
    return config_folder() / "contexts" / part / hashlib.sha256(os.fsencode(_name())).hexdigest()


def _endpoint(key: str) -> object:
    return _read(_folder("meta") / "meta.json", "Endpoints", "docker", key)


def _read(path: Path, *keys: str) -> object:
    """Return the value under these nested keys of a JSON file; None if the file or the value is missing."""
    try:
        value: Any = json.loads(path.read_bytes())
        for key in keys:
            value = value[key]
    except OSError, ValueError, LookupError, TypeError:
        return None
    return value
