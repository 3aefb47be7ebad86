"""Which libraries with known bugs a program embeds, according to the build information in Go programs."""

import contextlib
import mmap
import re
from collections.abc import Iterable
from functools import lru_cache
from pathlib import Path

from capsize.cluster.library_bugs import LIBRARY_BUGS
from capsize.test.origin.program_files import files_below

_MODULES = b"|".join(re.escape(library.encode()) for library in LIBRARY_BUGS)
_DEPENDENCY = re.compile(rb"\ndep\t(%b)\t(v[!-~]+)\t[!-~]*(?=\n(?!=>))" % _MODULES)
"""A line of `go version -m`. One with "=>" follows if the module was replaced, and then its code is unknown."""


def embedded_libraries(paths: Iterable[Path]) -> dict[str, str]:
    """Return library -> version, for the programs in these files and folders."""
    libraries: dict[str, str] = {}
    for file in sorted(file for path in paths for file in files_below(path)):
        with contextlib.suppress(OSError, ValueError):  # an empty file cannot be mapped
            libraries |= _libraries_in(file.absolute(), file.stat().st_ctime_ns)
    return libraries


@lru_cache(maxsize=4096)
def _libraries_in(path: Path, changed_ns: int) -> dict[str, str]:
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        return {library.decode(): version.decode() for library, version in _DEPENDENCY.findall(content)}
