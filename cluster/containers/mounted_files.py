"""Reads the configuration that a container mounts: through the engine if it exists, else from this machine."""

import contextlib
import io
import os
import posixpath
import sys
import tarfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, ClassVar

import docker.errors

from capsize.cluster.containers.facts import Facts
from capsize.credentials import note_archive
from capsize.errors import AdapterError

FOLDER = 1 << 31
"""The bit for folders in file modes from Docker (Go's os.ModeDir)."""
BY_PRODUCTS = (".git", "__pycache__")


@dataclass(frozen=True, slots=True)
class ContainerFiles:
    """The files of a container that exists. They are only read."""

    has_volumes: ClassVar[bool] = True
    api: Any
    container: str

    def is_file(self, path: str) -> bool:
        """Return whether this path of the container is a file."""
        try:
            stream, status = self.api.get_archive(self.container, path)
        except docker.errors.NotFound:
            return False
        stream.close()
        return not status["mode"] & FOLDER

    def archive(self, target: str) -> bytes:
        """Return a tar archive with one file or folder: what is mounted at `target`."""
        try:
            parts, status = self.api.get_archive(self.container, target)
            if status.get("linkTarget"):
                parts, _ = self.api.get_archive(self.container, status["linkTarget"])
        except docker.errors.APIError as error:
            raise AdapterError(f"{self.container}: cannot copy {target}: {error.explanation}") from None
        archive = b"".join(parts)
        note_archive(archive, target)
        return archive


@dataclass(frozen=True, slots=True)
class HostFiles:
    """The files that a container would mount. A mount has a `Source` on this machine, or its own `Content`."""

    has_volumes: ClassVar[bool] = False
    mounts: Sequence[Facts]
    description: Path | None = None
    """The folder of the TOML file. Its findings are no part of a mounted checkout."""

    def is_file(self, path: str) -> bool:
        """Return whether this path of the container would be a file of the host."""
        return any(
            os.path.isfile(Path(mount["Source"], Path(path).relative_to(mount["Destination"])))  # noqa: PTH113 (long names)
            for mount in self.mounts
            if mount.get("Source") and Path(path).is_relative_to(mount["Destination"])
        )

    def archive(self, target: str) -> bytes:
        """Return a tar archive with what is mounted at `target`; it is empty if the host has no such path."""
        mount = next(mount for mount in self.mounts if posixpath.normpath(mount["Destination"]) == target)
        file = io.BytesIO()
        with tarfile.open(fileobj=file, mode="w") as tar:
            if "Content" in mount:
                content, entry = mount["Content"].encode(), tarfile.TarInfo("top")
                entry.size, entry.mode, entry.uid, entry.gid = len(content), mount["Mode"], mount["Uid"], mount["Gid"]
                tar.addfile(entry, io.BytesIO(content))
            else:
                source = Path(mount["Source"]).resolve()
                try:
                    with contextlib.suppress(FileNotFoundError):
                        tar.add(source, "top", filter=lambda entry: self._as_mounted(entry, source))
                except OSError as error:
                    raise AdapterError(f"cannot copy {error.filename} to {target}: {error.strerror}") from None
        note_archive(file.getvalue(), target)
        return file.getvalue()

    def _as_mounted(self, entry: tarfile.TarInfo, source: Path) -> tarfile.TarInfo | None:
        path = source / entry.name.partition("/")[2]
        is_store = path.name == "store" and any(path.glob("*/*/run.json"))
        if path.name in BY_PRODUCTS or is_store or (path.name, path.parent) == ("findings", self.description):
            return None
        if sys.platform != "linux":  # Docker Desktop lets every user of a container do what the owner may
            entry.mode |= (entry.mode & 0o700) >> 6
        return entry


MountedFiles = ContainerFiles | HostFiles
