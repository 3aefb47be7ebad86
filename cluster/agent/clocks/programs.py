"""What a program is written in decides which of its clocks can be changed."""
# ruff: noqa: PTH115, PTH119, PTH123 (paths are strings here)

from __future__ import annotations

import contextlib
import os
import re
import shutil
import struct

from capsize.cluster.agent.host import read_text
from capsize.cluster.agent.process_table import open_paths

PT_INTERP, WRITABLE = 3, 2
OTHER_RUNTIMES = {
    "JavaScript": r"node|nodejs|libnode|deno|bun",
    "Erlang": r"beam",
    ".NET": r"dotnet|libcoreclr|mono|libmono\w*",
    "Ruby": r"ruby|libruby",
    "PHP": r"php|libphp",
    "Perl": r"perl|libperl",
    "Lua": r"lua|luajit|tarantool",
    "Julia": r"julia|libjulia",
    "Haskell": r"libHSrts",
}
"""Runtimes whose timers were never tried under a skip, and the names of their programs and libraries."""


def why_no_skip(pid: int) -> str:
    """Return why a running process might oversleep a skip; "" if nothing speaks for that, or it has ended."""
    try:
        name = os.path.basename(os.readlink(f"/proc/{pid}/exe"))
        files = {os.path.basename(line) for line in read_text(f"/proc/{pid}/maps").splitlines() if " r-xp " in line}
        if "anon_inode:[io_uring]" in open_paths(pid):
            return f"{name} uses io_uring, whose timeouts cannot be shortened"
    except PermissionError:
        return f"process {pid} does not let capsize read its memory, which needs root"
    except OSError:
        return ""
    for runtime, names in OTHER_RUNTIMES.items():
        if any(re.fullmatch(f"({names})[0-9]*([.-](so|smp|fpm|sgen|[0-9]).*)?", file) for file in files):
            return f"{name} runs {runtime}; timers are known to follow a skip in Go, C, Rust, the JVM and Python"
    with contextlib.suppress(OSError):
        if read_text(f"/proc/{pid}/timers"):
            return f"{name} uses timer_create, whose timers cannot be shortened"
    return ""


def why_not_preloaded(program: str, path: str) -> str:
    """Return why LD_PRELOAD does not change a program's clock; "" if it does.

    A statically linked program has no loader, and a Go program reads the clock without the C library.
    """
    executable = shutil.which(program, path=path)
    if executable is None:
        return ""
    with open(executable, "rb") as file:
        head = file.read(1 << 16)
        if head.startswith(b"#!"):
            words = head[2:].split(b"\n", 1)[0].decode(errors="replace").split()
            if not words:
                return ""
            inner = words[1] if words[0].endswith("/env") and len(words) > 1 else words[0]
            return why_not_preloaded(inner, path)
        if not head.startswith(b"\x7fELF"):
            return f"{program} is not an ELF program"
        wide, order = head[4] == 2, "<" if head[5] == 1 else ">"
        at, size, count = struct.unpack_from(order + ("32xQ14xHH" if wide else "28xI10xHH"), head)
        layout = struct.Struct(order + ("IIQ16xQ" if wide else "II8xI4xI"))
        entries = [layout.unpack_from(head, at + size * index) for index in range(count)]
        segments = entries if wide else [(kind, flags, offset, length) for kind, offset, length, flags in entries]
        if all(kind != PT_INTERP for kind, *_ in segments):
            return f"{os.path.basename(program)} is linked statically, so no library can be loaded into it"
        data = (os.pread(file.fileno(), length, offset) for _, flags, offset, length in segments if flags & WRITABLE)
        if any(b"\xff Go buildinf:" in segment for segment in data):  # the code and the symbols are many times larger
            return f"{os.path.basename(program)} is a Go program, which reads the clock without the C library"
    return ""
