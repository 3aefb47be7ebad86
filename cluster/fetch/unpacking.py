"""Unpacks untrusted archives: no file can land outside the target folder."""

import lzma
import os
import shutil
import stat
import sys
import tarfile
import tempfile
import zipfile
import zlib
from pathlib import Path

from capsize.errors import AdapterError


def is_archive(path: Path) -> bool:
    """Return whether `unpack_file` unpacks this file."""
    return path.name.endswith((".whl", ".zip", ".deb", ".tar.zst", ".tzst")) or tarfile.is_tarfile(path)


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
        elif is_archive(path):
            with tarfile.open(path) as tar:
                unpack(tar, work)
        elif path.parent != work:
            shutil.copy(path, work)
    except _archive_errors() as error:
        reason = str(error).partition("\n")[0].rstrip(":")
        if "zstd module is not available" in str(error):
            reason += "; if it is packed with zstd, use a Python that has the module compression.zstd"
        raise AdapterError(f"cannot unpack {path.name}: {reason}") from None


def _archive_errors() -> tuple[type[Exception], ...]:
    """Return what a damaged archive raises, or one whose compression this Python lacks."""
    errors = [zipfile.BadZipFile, tarfile.TarError, OSError, EOFError, RuntimeError, zlib.error, lzma.LZMAError]
    if zstd := sys.modules.get("compression.zstd"):  # optional in Python; tarfile imports it for such an archive
        errors.append(zstd.ZstdError)
    return tuple(errors)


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
    tar.extractall(target, filter=_within if leave_out else "data")


def _within(member: tarfile.TarInfo, path: str) -> tarfile.TarInfo | None:
    try:
        return tarfile.data_filter(member, path)
    except tarfile.FilterError:
        return None
