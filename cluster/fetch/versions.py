"""Release numbers: reads the option `version`, compares releases, and refuses another release than the requested."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from capsize.errors import UsageError

ANOTHER_DEBIAN = "the release of Debian that has it"
RELEASE = re.compile(r"\d+(?:\.\d+)+(?:-[\w.]+)?")


def version_option(options: Mapping[str, Any], default: str) -> str:
    """Return the option `version`; of a release, only its number.

    >>> version_option({"version": "v3.6.17"}, "3.7.5"), version_option({"version": "vendor/etcd"}, "3.7.5")
    ('3.6.17', 'vendor/etcd')
    """
    text = str(options.get("version", default)).strip()
    return text[1:] if text.startswith(("v", "V")) and is_release(text[1:]) else text


def is_release(text: str) -> bool:
    """Return whether `text` is a release number, not a path or a URL.

    >>> is_release("3.5.1"), is_release("3.8.0-alpha.0"), is_release("./etcd"), is_release("3")
    (True, True, False, False)
    """
    return RELEASE.fullmatch(text) is not None


def is_before(text: str, *numbers: int) -> bool:
    """Return whether `text` is a release before this one. A path or a URL is not.

    >>> is_before("3.5.1", 3, 5, 8), is_before("3.5", 3, 5, 8), is_before("3.10.0", 3, 5), is_before("./etcd", 3, 5)
    (True, True, False, False)
    """
    return is_release(text) and tuple(map(int, re.findall(r"\d+", text)[: len(numbers)])) < numbers


def require_release(
    wanted: str, actual: str, origin: str, otherwise: str = "version=PATH or URL of its binary"
) -> None:
    """Raise UsageError unless `actual` is the release `wanted`, or belongs to its series, as 3.4.23 to 3.4.

    >>> require_release("3.4", "3.4.23", "Debian's etcd-server")
    >>> require_release("3.4.30", "3.4.23", "Debian's etcd-server")
    Traceback (most recent call last):
    capsize.errors.UsageError: --opt version=3.4.30: Debian's etcd-server is 3.4.23 here; use version=3.4.23, or \
for 3.4.30 version=PATH or URL of its binary
    """
    if actual != wanted and not actual.startswith(f"{wanted}."):
        raise UsageError(
            f"--opt version={wanted}: {origin} is {actual} here; use version={actual}, or for {wanted} {otherwise}"
        )
