"""Tar archives with one top entry, in which mounts travel between containers with their owners and modes."""

import copy
import hashlib
import io
import tarfile
from collections.abc import Iterable
from pathlib import PurePosixPath

from capsize.cluster.fetch.builds import digest


def archive_of(entries: Iterable[tuple[tarfile.TarInfo, bytes]]) -> bytes:
    """Return an archive of these entries, each with its content."""
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as tar:
        for entry, content in entries:
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))
    return file.getvalue()


def empty_folders(paths: Iterable[str], mode: int) -> bytes:
    """Return an archive with these folders, to unpack at "/"."""
    folders = [tarfile.TarInfo(path.strip("/")) for path in paths]
    for folder in folders:
        folder.type, folder.mode = tarfile.DIRTYPE, mode
    return archive_of((folder, b"") for folder in folders)


def overlaps(one: str | None, other: str | None) -> bool:
    """Return whether the sources of two mounts have files in common."""
    if one is None or other is None:
        return False
    return PurePosixPath(one).is_relative_to(other) or PurePosixPath(other).is_relative_to(one)


def moved(archive: bytes, target: str, *, source: str = "/", wanted: str = "/") -> bytes:
    """Return an archive to unpack at "/". `archive` holds the path `source`; its part in `wanted` goes to `target`."""
    file = io.BytesIO()
    with tarfile.open(fileobj=io.BytesIO(archive)) as old, tarfile.open(fileobj=file, mode="w") as new:
        for entry in old.getmembers():
            path = PurePosixPath(source, entry.name.partition("/")[2])
            if path.is_relative_to(wanted):
                original = old.getmember(entry.linkname) if entry.islnk() else entry
                renamed = copy.copy(original)
                renamed.name, renamed.pax_headers = str(target.lstrip("/") / path.relative_to(wanted)), {}
                new.addfile(renamed, old.extractfile(original) if original.isfile() else None)
    return file.getvalue()


def changed_since(archive: bytes, before: bytes) -> bytes:
    """Return `archive` without the files that `before` has with the same content, owner, mode and time."""
    with tarfile.open(fileobj=io.BytesIO(before)) as tar:
        known = {entry.name: (entry.get_info(), _content(tar, entry)) for entry in tar if entry.isfile()}
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        entries = [(entry, _content(tar, entry)) for entry in tar]
    linked = {entry.linkname for entry, _ in entries if entry.islnk()}
    return archive_of(
        (entry, content)
        for entry, content in entries
        if entry.name in linked or known.get(entry.name) != (entry.get_info(), content)
    )


def _content(tar: tarfile.TarFile, entry: tarfile.TarInfo) -> bytes:
    file = tar.extractfile(entry) if entry.isfile() else None
    return file.read() if file else b""


def content_digest(archive: bytes) -> str:
    """Return a digest of the names and contents in an archive, without times and owners."""
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        files = {entry.name.partition("/")[2]: entry for entry in tar if entry.isfile()}
        return digest({name: hashlib.sha256(_content(tar, entry)).hexdigest() for name, entry in files.items()})
