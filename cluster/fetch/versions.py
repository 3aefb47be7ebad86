"""Release numbers: reads the option `version`, compares releases, and refuses another release than the requested."""

import re
from collections.abc import Mapping
from itertools import zip_longest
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


def is_older(text: str, other: str) -> bool:
    """Return whether both are releases, and `text` is the older one. Suffixes such as -rc.1 are not compared.

    >>> is_older("3.5.21", "3.7.5"), is_older("3.10.0", "3.9.1"), is_older("2.0", "2.0.0"), is_older("3.5.1", "./etcd")
    (True, False, False, False)
    """
    if not (is_release(text) and is_release(other)):
        return False
    numbers = (release.partition("-")[0].split(".") for release in (text, other))
    pairs = [(int(mine), int(theirs)) for mine, theirs in zip_longest(*numbers, fillvalue="0")]
    return next((mine < theirs for mine, theirs in pairs if mine != theirs), False)


def require_at_least(version: str, oldest: str, needs: str) -> None:
    """Raise UsageError if `version` is a release before `oldest`, the first one that has what the run `needs`.

    >>> require_at_least("2.3.2", "2.4.0", "capsize needs the static seal")
    Traceback (most recent call last):
    capsize.errors.UsageError: --opt version=2.3.2: capsize needs the static seal; use 2.4.0 or later
    """
    if is_older(version, oldest):
        raise UsageError(f"--opt version={version}: {needs}; use {oldest} or later")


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
