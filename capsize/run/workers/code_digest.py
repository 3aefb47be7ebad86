"""A digest of capsize's own code: the same for a clone, a ZIP file and a wheel of one commit."""

import hashlib
from functools import cache
from pathlib import Path

from capsize import version

TOP_FOLDERS = ("checker", "cluster", "nemesis", "raft", "workloads")
"""Subpackages that are folders in a wheel, links in a clone, and text files in a ZIP file."""


@cache
def digest() -> str:
    """Return a digest of all code of this capsize."""
    return digest_of(Path(version.__file__).parent)


def digest_of(package: Path) -> str:
    """Return a digest of the names and texts of the modules in the folder `package`."""
    modules = {path.relative_to(package).as_posix(): path for path in package.rglob("*.py")}
    for name in TOP_FOLDERS:
        parent = package if (package / name).is_dir() else package.parent
        modules |= {path.relative_to(parent).as_posix(): path for path in (parent / name).rglob("*.py")}
    code = hashlib.sha256()
    for name in sorted(modules):
        code.update(name.encode() + modules[name].read_bytes().replace(b"\r\n", b"\n"))
    return code.hexdigest()[:12]
