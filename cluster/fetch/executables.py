"""Reads from the header of a program or shared library whether it can run on a platform."""

import re
import struct
from pathlib import Path
from typing import BinaryIO

from capsize.cluster.fetch.platforms import Platform
from capsize.errors import AdapterError

ELF_64, MACH_O = b"\x7fELF\x02\x01", (b"\xcf\xfa\xed\xfe", b"\xca\xfe\xba\xbe")
ELF_MACHINES = {62: "amd64", 183: "arm64"}
SHT_DYNAMIC = 6
SECTION = struct.Struct("<4xI16xQQI20x")
"""Of a section header: its type, offset, size, and the number of the section with its strings."""


class UnfitProgram(AdapterError):
    """A program that was built here cannot run on the nodes."""


def why_unfit(file: Path, platform: Platform) -> str:
    """Return why `file` cannot run on `platform`, such as "is for macOS"; "" if it can, or if it is a script."""
    with file.open("rb") as opened:
        header = opened.read(64)
        if header.startswith(MACH_O) and platform.os != "darwin":
            return "is for macOS"
        if not header.startswith(ELF_64) or len(header) < 64:
            return ""
        arch = ELF_MACHINES.get(int.from_bytes(header[18:20], "little"), platform.arch)
        if platform.os == "darwin" or arch != platform.arch:
            return f"is for linux-{arch}"
        names = _dynamic_names(opened, header)
    if platform.glibc is None:
        return ""
    if b"\0libc.musl-" in names:
        return "needs the C library musl"
    needed = max((int(minor) for minor in re.findall(rb"\0GLIBC_2\.(\d+)", names)), default=0)
    return f"needs glibc 2.{needed}" if (2, needed) > platform.glibc else ""


def _dynamic_names(file: BinaryIO, header: bytes) -> bytes:
    """Return the names of the libraries and symbol versions that an ELF file needs; none if it is static."""
    offset, count = struct.unpack_from("<Q12xH", header, 40)
    try:
        file.seek(offset)
        sections = list(SECTION.iter_unpack(file.read(count * SECTION.size)))
        for kind, _, _, strings in sections:
            if kind == SHT_DYNAMIC:
                _, start, size, _ = sections[strings]
                file.seek(start)
                return file.read(min(size, 1 << 26))
    except struct.error, IndexError, OSError, ValueError:  # damaged: the node will report that
        pass
    return b""
