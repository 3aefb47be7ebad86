"""Keeps the credentials in the user's URLs out of what capsize stores and prints.

Adapters and workers need the whole URL, so options keep it. capsize instead notes the credentials when it reads an
option, and masks them where text leaves the process. Other URLs, such as values in a history, stay as they are.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

_LOGIN = re.compile(r"""(?P<ssh>ssh)?://(?P<login>[^\s/?#"<>\\]*)@(?!sha256:)""", re.IGNORECASE)
_PARAMETER = re.compile(
    r"""([?&][\w.-]*(?:token|secret|password|credential|signature|\bsig|api_?key)=)[^\s&#"']+""", re.IGNORECASE
)

_noted: dict[str, str] = {}
"""A part of a URL with credentials -> the same part without them."""


def without_credentials(text: str) -> str:
    """Return `text` without the logins and the secret query parameters of its URLs.

    The user name goes too, because it is often a token. Only an ssh URL keeps it: there, the secret is a key.

    >>> without_credentials("version=https://me:secret@example.org/etcd.tar.gz?arch=arm&private_token=1")
    'version=https://example.org/etcd.tar.gz?arch=arm&private_token='
    >>> without_credentials("ssh://git:secret@example.org/capsize@main docker://etcd:3@sha256:ab")
    'ssh://git@example.org/capsize@main docker://etcd:3@sha256:ab'
    """
    return _PARAMETER.sub(r"\1", _LOGIN.sub(_without_login, text))


def note_credentials(arguments: Iterable[object]) -> None:
    """Have `masked` remove the credentials of the URLs in these arguments."""
    for text in map(str, arguments):
        if "://" in text:
            for match in (*_LOGIN.finditer(text), *_PARAMETER.finditer(text)):
                part, rest = match[0], without_credentials(match[0])
                _noted[part] = rest
                _noted[part.replace("'", "'\"'\"'")] = rest  # as quoted in a command


def masked(text: str) -> str:
    """Return `text` without the credentials that were noted."""
    for part in sorted(_noted, key=len, reverse=True):
        text = text.replace(part, _noted[part])
    return text


def _without_login(match: re.Match[str]) -> str:
    if match["ssh"]:
        return f"{match['ssh']}://{match['login'].partition(':')[0]}@"
    return "://"
