"""Keeps the credentials in the user's URLs out of what capsize stores and prints.

Adapters and workers need the whole URL, so options keep it. capsize instead notes the credentials when it reads an
option, and masks them where text leaves the process. Other URLs, such as values in a history, stay as they are.

The mask stays visible, so that a stored option says that it is incomplete.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from typing import Any

from capsize.errors import UsageError

MASK = "***"
_LOGIN = re.compile(r"""(?P<ssh>ssh)?://(?P<login>[^\s/?#"<>\\]*)@(?!sha256:)""", re.IGNORECASE)
_PARAMETER = re.compile(
    r"""([?&][\w.-]*(?:token|secret|password|credential|signature|\bsig|api_?key)=)[^\s&#"']+""", re.IGNORECASE
)

_noted: dict[str, str] = {}
"""A part of a URL with credentials -> the same part with the mask."""
_whole: dict[str, str] = {}
"""An option as capsize stores it -> the latest option that the user gave for it."""


def without_credentials(text: str) -> str:
    """Return `text` without the logins and the secret query parameters of its URLs.

    The user name goes too, because it is often a token. Only an ssh URL keeps it: there, the secret is a key.

    >>> without_credentials("version=https://me:secret@example.org/etcd.tar.gz?arch=arm&private_token=1")
    'version=https://example.org/etcd.tar.gz?arch=arm&private_token='
    >>> without_credentials("ssh://git:secret@example.org/capsize@main docker://etcd:3@sha256:ab")
    'ssh://git@example.org/capsize@main docker://etcd:3@sha256:ab'
    """
    return _PARAMETER.sub(r"\1", _LOGIN.sub(_without_login, text))


def with_mask(text: str) -> str:
    """Return `text` with the mask in the place of each part that `without_credentials` removes.

    >>> with_mask("db://app@local?token=1 ssh://git:secret@example.org ssh://git@example.org")
    'db://***@local?token=*** ssh://git:***@example.org ssh://git@example.org'
    """
    return _PARAMETER.sub(rf"\1{MASK}", _LOGIN.sub(_masked_login, text))


def is_masked(text: str) -> bool:
    """Return whether a URL in `text` has the mask in the place of its credentials."""
    parts = (match[0] for match in (*_LOGIN.finditer(text), *_PARAMETER.finditer(text)))
    return "://" in text and any(MASK in part and with_mask(part) == part for part in parts)


def is_stored_as(given: str, stored: object) -> bool:
    """Return whether `stored` is what some release has stored of the option `given`. Release 0.7 left no mask."""
    return stored in (given, with_mask(given), without_credentials(given))


def refuse_masked(options: Mapping[str, object], advice: str = "pass the whole URL with --opt {name}=…") -> None:
    """Raise UsageError for an option that lacks its credentials: without them, a run tests something else.

    The URL of a `version` only names a download, which the cache may have.
    """
    for name, value in options.items():
        if name != "version" and is_masked(str(value)):
            problem = f"the option {name} is {value}, because capsize stores no credentials"
            raise UsageError(f"{problem}; {advice.format(name=name)}")


def note_credentials(arguments: Iterable[object]) -> None:
    """Have `masked` hide the credentials of the URLs in these arguments."""
    for text in map(str, arguments):
        if "://" in text and not is_masked(text):
            _whole.update(dict.fromkeys((with_mask(text), without_credentials(text)), text))
            for match in (*_LOGIN.finditer(text), *_PARAMETER.finditer(text)):
                part, rest = match[0], with_mask(match[0])
                _noted[part] = rest
                _noted[part.replace("'", "'\"'\"'")] = rest  # as quoted in a command


def masked(text: str) -> str:
    """Return `text` without the credentials that were noted."""
    for part in sorted(_noted, key=len, reverse=True):
        text = text.replace(part, _noted[part])
    return text


def unmasked_data(data: Any) -> Any:
    """Return `unmasked` for parsed JSON."""
    return json.loads(unmasked(json.dumps(data)))


def unmasked(json_text: str) -> str:
    """Return stored JSON with the credentials of those options that the user has given again."""
    for stored, whole in _whole.items():
        for is_ascii in (True, False):
            json_text = json_text.replace(json.dumps(stored, ensure_ascii=is_ascii), json.dumps(whole))
    return json_text


def _masked_login(match: re.Match[str]) -> str:
    if not match["ssh"]:
        return f"://{MASK}@"
    user, has_password, _ = match["login"].partition(":")
    return f"{match['ssh']}://{user}:{MASK}@" if has_password else match[0]


def _without_login(match: re.Match[str]) -> str:
    if match["ssh"]:
        return f"{match['ssh']}://{match['login'].partition(':')[0]}@"
    return "://"
