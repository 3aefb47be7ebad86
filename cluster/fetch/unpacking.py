"""Unpacks untrusted archives: no file can land outside the target folder.

Python 3.11.4 and newer have such a filter for tar. Debian 12 has 3.11.2, so this module checks by the same rules.
"""

from __future__ import annotations

import lzma
import os
import shutil
import stat
import subprocess
import tarfile
import tempfile
import zipfile
import zlib
from pathlib import Path

from capsize.errors import AdapterError


def is_archive(path: Path) -> bool:
    """Return whether `unpack_file` unpacks this file."""
    return path.suffix in (".whl", ".zip", ".deb") or tarfile.is_tarfile(path)


def unpack_file(path: Path, work: Path) -> None:
    """Unpack an archive into `work`; copy any other file there."""
    try:
        work.mkdir(exist_ok=True)
        if path.suffix in (".whl", ".zip"):
            with zipfile.ZipFile(path) as archive:
                archive.extractall(work)
                for entry in archive.infolist():  # extractall loses the executable bit
                    if entry.external_attr >> 16 & stat.S_IXUSR and not entry.is_dir():
                        (work / entry.filename).chmod(0o755)
        elif path.suffix == ".deb":
            _unpack_deb(path, work)
        elif tarfile.is_tarfile(path):
            with tarfile.open(path) as tar:
                unpack(tar, work)
        elif path.parent != work:
            shutil.copy(path, work)
    except (zipfile.BadZipFile, tarfile.TarError, OSError, EOFError, zlib.error, lzma.LZMAError) as error:
        reason = str(error).partition("\n")[0].rstrip(":")
        raise AdapterError(f"cannot unpack {path.name}: {reason}") from None


def _unpack_deb(path: Path, work: Path) -> None:
    """Unpack a .deb: an `ar` archive with a 60-byte header before each member; data.tar.* has the files."""
    with path.open("rb") as file, tempfile.TemporaryFile(dir=work) as data:
        if file.read(8) != b"!<arch>\n":
            raise tarfile.ReadError("not a Debian package")
        while len(header := file.read(60)) == 60 and header[48:58].strip().isdigit():
            name, size = header[:16].strip().rstrip(b"/"), int(header[48:58])
            if not name.startswith(b"data.tar"):
                file.seek(size + size % 2, os.SEEK_CUR)
                continue
            if name.endswith(b".zst") and shutil.which("dpkg-deb"):  # Ubuntu's; Python reads zstd only from 3.14 on
                argv = ["dpkg-deb", "--fsys-tarfile", str(path.absolute())]
                done = subprocess.run(argv, stdout=data, stderr=subprocess.PIPE, text=True, check=False)
                if done.returncode:
                    raise tarfile.ReadError(done.stderr)
            elif name.endswith(b".zst") and not hasattr(tarfile.TarFile, "zstopen"):
                raise tarfile.ReadError("it is packed with zstd, which needs dpkg-deb or Python 3.14")
            else:
                data.write(file.read(size))
            data.seek(0)
            with tarfile.open(fileobj=data) as tar:
                unpack(tar, work, leave_out=True)  # skip the links to absolute paths
            return
    raise tarfile.ReadError("no data in the Debian package")


def unpack(tar: tarfile.TarFile, target: Path, *, leave_out: bool = False) -> None:
    """Extract files, folders and links into `target`, owned by this user and without special modes.

    Devices, pipes and members that point outside raise tarfile.TarError, or are skipped with `leave_out`.
    """
    if hasattr(tarfile, "data_filter"):
        tar.extractall(target, filter=_within if leave_out else "data")
        return
    for member in tar:  # check each member after extracting the one before: it may be a link
        problem = _problem(member, target)
        if not problem:
            tar.extract(_as_ours(member), target)
        elif not leave_out:
            raise tarfile.ExtractError(f"{member.name!r} {problem}")


def _within(member: tarfile.TarInfo, path: str) -> tarfile.TarInfo | None:
    try:
        return tarfile.data_filter(member, path)
    except tarfile.FilterError:
        return None


def _holds(folder: Path, path: Path) -> bool:
    """Return whether `path` is inside `folder` after resolving links."""
    return path.resolve().is_relative_to(folder.resolve())


def _problem(member: tarfile.TarInfo, target: Path) -> str:
    """Return why a member must not be extracted; "" if it may."""
    if not (member.isfile() or member.isdir() or member.issym() or member.islnk()):
        return "is not a file, folder or link"
    if Path(member.name).is_absolute() or not _holds(target, target / member.name):
        return "would land outside the folder"
    if member.issym() or member.islnk():
        beside = (target / member.name).parent if member.issym() else target
        if Path(member.linkname).is_absolute() or not _holds(target, beside / member.linkname):
            return "is a link to a path outside the folder"
    if member.islnk() and not (target / member.linkname).is_file():
        return "is a hard link to a missing file"
    return ""


def _as_ours(member: tarfile.TarInfo) -> tarfile.TarInfo:
    """Return the member owned by and accessible to this user, without set-user-ID and similar bits."""
    runs = member.isdir() or bool(member.mode & 0o100)
    member.mode = (member.mode & (0o755 if runs else 0o644)) | (0o700 if runs else 0o600)
    member.uid, member.gid, member.uname, member.gname = os.getuid(), os.getgid(), "", ""
    return member
