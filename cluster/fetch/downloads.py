"""Downloads files by URL, checks their SHA-256, and applies CAPSIZE_MIRROR to the addresses of makers."""

import base64
import hashlib
import os
import re
import shutil
import urllib.error
import urllib.request
from concurrent.futures import wait
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from capsize.cluster.client import in_background
from capsize.cluster.fetch.cache import FetchError
from capsize.errors import AdapterError, UsageError

MIRROR = "CAPSIZE_MIRROR"
ANSWER_S = 60.0
"""How long a server may be silent."""


class ChecksumError(AdapterError):
    """A download differs from what its checksum promises. No other source is tried: the user must know."""


def mirror_setting() -> str | None:
    """Return the value of CAPSIZE_MIRROR; None if capsize may contact the makers' hosts."""
    return os.environ.get(MIRROR, "").strip() or None


def makers_are_off() -> bool:
    """Return whether CAPSIZE_MIRROR is off: capsize then asks neither the makers' hosts nor a mirror of them."""
    return (mirror_setting() or "").lower() == "off"


def mirrored(url: str) -> str:
    """Return where to get one of the makers' URLs: there, or at MIRROR/host/path.

    Raises FetchError if such downloads are switched off, UsageError if the variable makes no sense.
    """
    mirror = mirror_setting()
    if mirror is None:
        return url
    if makers_are_off():
        raise FetchError(url, f"{MIRROR} is off")
    if not is_url(mirror) and not mirror.startswith("file://"):
        folder = Path(mirror).expanduser()
        if not folder.is_dir():
            raise UsageError(f"{MIRROR}: there is no folder {mirror}; expected a folder, an http(s):// URL, or off")
        mirror = folder.resolve().as_uri()
    return f"{mirror.rstrip('/')}/{url.partition('://')[2]}"


def is_url(text: str) -> bool:
    """Return whether `text` is the address of a file on a web server."""
    return text.lower().startswith(("http://", "https://"))


def without_secrets(url: str) -> str:
    """Return a URL for messages and records: without user, password and query.

    >>> without_secrets("https://me:secret@example.org/etcd.tar.gz?signature=1")
    'https://example.org/etcd.tar.gz'
    """
    return re.sub(r"(?<=://)[^/]*@", "", re.split(r"[?#]", url)[0], count=1)


def file_name(url: str) -> str:
    """Return the last part of a URL's path, as a safe name for a file."""
    name = unquote(without_secrets(url).rstrip("/").rpartition("/")[2])
    return re.sub(r"[^\w.+-]", "_", name, flags=re.ASCII)[-120:].lstrip(".") or "download"


def download(url: str, folder: Path, *, sha256: str | None = None, answer_s: float = ANSWER_S) -> Path:
    """Download a URL into `folder` and return the file; the answer must begin within `answer_s`.

    Raises FetchError if that fails, ChecksumError if the file has another `sha256`.
    """
    target, shown = folder / file_name(url), without_secrets(url)
    try:
        with _open(url, answer_s) as answer, target.open("wb") as file:
            if answer.headers.get_content_type() == "text/html":
                raise FetchError(shown, "it is a web page (text/html), not a file")
            shutil.copyfileobj(answer, file)
            wanted = answer.headers.get("Content-Length")
    except (OSError, ValueError, HTTPException) as error:
        reason = error.reason if type(error) is urllib.error.URLError else error
        raise FetchError(shown, str(reason)) from None
    size = target.stat().st_size
    if wanted is not None and wanted.isdigit() and size != int(wanted):  # urllib does not report an incomplete body
        raise FetchError(shown, f"the download ended after {size:,} of {int(wanted):,} bytes")
    if sha256 is not None and (actual := sha256_of(target)) != sha256.lower():
        raise ChecksumError(f"refused {shown}: its SHA-256 is {actual}, but should be {sha256}; nothing was kept")
    return target


def sha256_of(file: Path) -> str:
    """Return the SHA-256 of a file, in hexadecimal."""
    with file.open("rb") as opened:
        return hashlib.file_digest(opened, "sha256").hexdigest()


def _open(url: str, answer_s: float) -> Any:
    """Return the answer to a GET. A thread waits for it, because a socket's timeout does not cover a silent DNS."""
    request = urllib.request.Request(re.sub(r"^(\w+://)[^/]*@", r"\1", url))
    parts = urlsplit(url)
    if parts.username is not None:
        login = base64.b64encode(unquote(f"{parts.username}:{parts.password or ''}").encode()).decode()
        request.add_unredirected_header("Authorization", f"Basic {login}")
    answer = in_background("download", lambda: urllib.request.build_opener().open(request, timeout=ANSWER_S))
    if wait([answer], answer_s).not_done:
        raise TimeoutError(f"no answer within {answer_s:g} s")
    return answer.result()
