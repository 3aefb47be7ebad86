"""Why a program that exists cannot start. The system's own errors mislead: "No such file", "Permission denied"."""
# ruff: noqa: PTH110, PTH113, PTH117, PTH118, PTH123 (paths are strings here)

from __future__ import annotations

import codecs
import os

NOEXEC = "its file system is mounted noexec; for local nodes, set TMPDIR to a folder on another one"
MAX_FIRST_LINE = 4096


def is_noexec(path: str) -> bool:
    """Return whether the file system of `path` forbids programs; only Linux tells."""
    return os.path.exists(path) and bool(os.statvfs(path).f_flag & getattr(os, "ST_NOEXEC", 0))


def why_not_startable(program: str, cwd: str | os.PathLike[str] | None = None) -> str | None:
    """Return why the program at this path is certain to fail; None if it may start, or is not given by a path."""
    path = os.path.join(cwd or "", program)
    if "/" not in program or not os.path.isfile(path):
        return None
    if is_noexec(path):
        return NOEXEC
    if not os.access(path, os.X_OK):
        return "the file is not executable (chmod +x)"
    try:
        with open(path, "rb") as file:
            return _first_line_problem(file.readline(MAX_FIRST_LINE))
    except OSError:  # a binary need not be readable
        return None


def _first_line_problem(line: bytes) -> str | None:
    if line.startswith((codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "a byte order mark hides its #! line; save it as UTF-8 without a BOM"
    words = os.fsdecode(line[2:]).split() if line.startswith(b"#!") else []
    if not words:
        return None
    interpreter = words[0]
    ends_with_program = len(words) == 1 or (len(words) == 2 and interpreter.endswith("/env"))
    if ends_with_program and line.endswith(b"\r\n"):
        return "it has Windows line ends, so the interpreter of its #! line is not found; save it with LF line ends"
    if os.path.isabs(interpreter) and not os.path.exists(interpreter):
        return f"the interpreter of its #! line, {interpreter}, does not exist"
    return None
