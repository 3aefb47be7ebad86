"""Gives a program that has just been loaded its node's clocks.

Every runtime, also Go and the C library of a static program, reads the time through the vDSO: a small library that the
kernel maps into each process. Before the program's first instruction, its own copy of that library's symbols is pointed
at the functions of `clock_functions.s`. No code changes afterwards, and forked processes inherit it all.
"""

from __future__ import annotations

import ctypes
import errno
import struct
from functools import lru_cache
from typing import NamedTuple

from capsize.cluster.agent.clocks.offsets import PAGE
from capsize.cluster.agent.clocks.tracee import Tracee, read_memory
from capsize.cluster.agent.host import read_text

CODE = bytes.fromhex(
    "83ff0b770ab8f30b00000fa3f87206ff25eb0f000053415441554189fc4989f5488b1dd91f00004489e74c89eeff15cd0f000085c0757749"
    "694d0000ca9a3b49034d0889d883e001c1e0054c8d05ce1f00004901c0490308b821090000440fa3e0731b4889c8492b401049f76818480f"
    "acd018490340084801c1790231c9483b1d7b1f00007599483b1d7a0f0000740748891d710f00004889c831d2b900ca9a3b48f7f149894500"
    "4989550831c0415d415c5bc3cccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccccc"
    "4885f6740748c706000000004885ff741e574889fe31ffe804ffffff5f488b470831d2b9e803000048f7f14889470831c0c3cccccccccccc"
    "cccccccccccccccc574883ec104889e631ffe8d1feffff585a5f4885ff7403488907c3"
)
FUNCTIONS = {"clock_gettime": 0x0, "gettimeofday": 0xE0, "time": 0x120}
"""Where each function begins in `CODE`."""
JUMP = struct.Struct("=6sQ2x")
JUMP_TO_NEXT_WORD = bytes.fromhex("ff2500000000")
SYSTEM_CALL = bytes.fromhex("0f05")
MMAP, MPROTECT, SHMAT = 9, 10, 30
READ_WRITE, READ_EXECUTE, PRIVATE_ANONYMOUS = 0x3, 0x5, 0x22
READ_ONLY_IN_PLACE = 0o10000 | 0o40000
CODE_SEGMENT_64 = 0x33
PT_LOAD, SHT_DYNSYM = 1, 11
WORD = struct.Struct("=Q")
UNKNOWN_LAYOUT = "this kernel's vDSO has an unknown layout"


class Layout(NamedTuple):
    """Offsets in the vDSO, which is the same for all processes of a kernel."""

    size: int
    symbols: list[tuple[int, str]]
    """The value of each symbol to change, and its function."""
    clock_gettime: int
    system_call: int
    segment_sizes: int
    jumps: int
    """Unused space at the end. Some runtimes refuse a symbol outside the library, so each function gets a jump here."""


@lru_cache(maxsize=None)  # noqa: UP033 (Python 3.8)
def layout() -> Layout:
    """Read this process's vDSO. Raises OSError if there is none, or it cannot be changed."""
    start, end = _find_vdso("self")
    image = ctypes.string_at(start, end - start)
    segments_at, sections_at, _, _, segment_size, segments, section_size, count = struct.unpack_from(
        "=QQI5H", image, 32
    )
    sections = [struct.unpack_from("=4xI16xQQI", image, sections_at + index * section_size) for index in range(count)]
    symbols: list[tuple[int, str]] = []
    for kind, table, size, names in sections:
        for symbol in range(table, table + size, 24) if kind == SHT_DYNSYM else ():
            name_at = sections[names][1] + struct.unpack_from("=I", image, symbol)[0]
            name = image[name_at : image.index(0, name_at)].decode().replace("__vdso_", "")
            if name in FUNCTIONS:
                symbols.append((symbol + 8, name))
    headers = range(segments_at, segments_at + segments * segment_size, segment_size)
    loaded = [header for header in headers if struct.unpack_from("=I4xQQ", image, header) == (PT_LOAD, 0, 0)]
    values = {name: WORD.unpack_from(image, value_at)[0] for value_at, name in symbols}
    jumps = len(image) - JUMP.size * len(FUNCTIONS)
    has_room = jumps >= sections_at + count * section_size and not any(image[jumps:])
    if values.keys() != FUNCTIONS.keys() or len(loaded) != 1 or not has_room or SYSTEM_CALL not in image:
        raise OSError(errno.ENOEXEC, UNKNOWN_LAYOUT)
    return Layout(len(image), symbols, values["clock_gettime"], image.index(SYSTEM_CALL), loaded[0] + 32, jumps)


def install(tracee: Tracee, shared_id: int) -> None:
    """Give the clocks of the shared memory `shared_id` to a process that is stopped at the end of `execve`."""
    if tracee.registers().cs != CODE_SEGMENT_64:
        raise OSError(errno.ENOEXEC, "it is a 32-bit program")
    vdso, where = _find_vdso(tracee.thread)[0], layout()
    instruction = vdso + where.system_call
    pages = tracee.call(instruction, MMAP, 0, 3 * PAGE, READ_WRITE, PRIVATE_ANONYMOUS, -1, 0)
    tracee.write(pages, CODE + bytes(-len(CODE) % WORD.size))
    tracee.write(pages + PAGE, WORD.pack(vdso + where.clock_gettime))
    tracee.call(instruction, MPROTECT, pages, PAGE, READ_EXECUTE)
    tracee.call(instruction, SHMAT, shared_id, pages + 2 * PAGE, READ_ONLY_IN_PLACE)
    jumps = {name: where.jumps + JUMP.size * index for index, name in enumerate(FUNCTIONS)}
    for name, jump in jumps.items():
        tracee.write(vdso + jump, JUMP.pack(JUMP_TO_NEXT_WORD, pages + FUNCTIONS[name]))
    tracee.write(vdso + where.segment_sizes, WORD.pack(where.size) * 2)
    for value_at, name in where.symbols:
        tracee.write(vdso + value_at, WORD.pack(jumps[name]))


def find_pages(pid: int, shared_id: int) -> int | None:
    """Return where `install` has put its pages into a process; None if it has not. Raises OSError."""
    lines = read_text(f"/proc/{pid}/maps").splitlines()
    if not lines:
        raise ProcessLookupError
    for fields in (line.split() for line in lines if "/SYSV" in line):
        if int(fields[4]) == shared_id:
            return int(fields[0].partition("-")[0], 16) - 2 * PAGE
    return None


def seen_version(pid: int, pages: int) -> int:
    """Return the version of the offsets with which a process has last read a clock. Raises OSError."""
    return int(WORD.unpack(read_memory(pid, pages + PAGE + WORD.size, WORD.size))[0])


def _find_vdso(pid: int | str) -> tuple[int, int]:
    for line in read_text(f"/proc/{pid}/maps").splitlines():
        if line.endswith("[vdso]"):
            start, _, end = line.split()[0].partition("-")
            return int(start, 16), int(end, 16)
    raise OSError(errno.ENOENT, "this kernel gives programs no vDSO")
