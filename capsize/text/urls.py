"""Removes credentials from URLs before they are stored or printed."""

from __future__ import annotations

import re

_LOGIN = re.compile(r"""(?P<ssh>ssh)?://(?P<login>[^\s/?#"<>\\]*)@""", re.IGNORECASE)


def without_credentials(text: str) -> str:
    """Return `text` without the user and password of each URL in it.

    The user goes too, because it is often a token. Only an ssh URL keeps its user: there, the secret is a key.

    >>> without_credentials("--opt version=https://me:secret@example.org/etcd.tar.gz")
    '--opt version=https://example.org/etcd.tar.gz'
    >>> without_credentials("ssh://git:secret@example.org/capsize@main")
    'ssh://git@example.org/capsize@main'
    """
    if "://" not in text:
        return text
    return _LOGIN.sub(_without_login, text)


def _without_login(match: re.Match[str]) -> str:
    if match["ssh"]:
        return f"{match['ssh']}://{match['login'].partition(':')[0]}@"
    return "://"
