"""Takes the loop that waits for signals out of a Go program in WebAssembly.

After `signal.Notify`, Go's runtime waits for a signal without ever sleeping (`notetsleepg` in lock_wasip1.go), so
virtual time could not pass. No signal comes there anyway. So the two functions that wait return at once instead.
"""

from __future__ import annotations

from collections.abc import Iterator

WAITING = frozenset({b"os_signal.loop", b"os_signal.signalWaitUntilIdle"})
RETURN = bytes.fromhex("00 2300 4108 6a 2400 4100 0f")
"""The body of an empty Go function: no locals; add 8 to the stack pointer, which is global 0; return 0."""
NOP, END = b"\x01", b"\x0b"
HEADER_BYTES = 8
CUSTOM_SECTION, IMPORT_SECTION, CODE_SECTION = 0, 2, 10
FUNCTION_NAMES = 1


def without_signal_loop(module: bytes) -> bytes:
    """Return the module with empty `WAITING` functions. One that is damaged, or has no names, stays as it is."""
    if not any(name in module for name in WAITING):
        return module
    try:
        return _patched(module)
    except IndexError:  # the compiler will say what is damaged
        return module


def _patched(module: bytes) -> bytes:
    sections = list(_sections(module, HEADER_BYTES, len(module)))
    waiting: set[int] = set()
    imported_functions = 0
    for kind, start, end in sections:
        if kind == IMPORT_SECTION:
            imported_functions, _ = _number(module, start)  # Go imports nothing else
        if kind == CUSTOM_SECTION and module.startswith(b"\x04name", start):
            waiting = _waiting_functions(module, start + len(b"\x04name"), end)
    patched = bytearray(module)
    for kind, start, _ in sections:
        if kind != CODE_SECTION or not waiting:
            continue
        count, at = _number(module, start)
        for function in range(imported_functions, imported_functions + count):
            size, at = _number(module, at)
            if function in waiting:
                patched[at : at + size] = RETURN.ljust(size - 1, NOP) + END
            at += size
    return bytes(patched)


def _waiting_functions(module: bytes, start: int, end: int) -> set[int]:
    """Return the numbers of the `WAITING` functions, from the section with names."""
    numbers: set[int] = set()
    for kind, at, _ in _sections(module, start, end):
        if kind != FUNCTION_NAMES:
            continue
        count, at = _number(module, at)
        for _ in range(count):
            function, at = _number(module, at)
            size, at = _number(module, at)
            if module[at : at + size] in WAITING:
                numbers.add(function)
            at += size
    return numbers


def _sections(module: bytes, at: int, end: int) -> Iterator[tuple[int, int, int]]:
    """Yield the kind of each section or subsection, and where its content starts and ends."""
    while at < end:
        size, start = _number(module, at + 1)
        yield module[at], start, start + size
        at = start + size


def _number(module: bytes, at: int) -> tuple[int, int]:
    """Return an unsigned LEB128 number, and the offset after it."""
    value = shift = 0
    while module[at] & 0x80:
        value |= (module[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
    return value | module[at] << shift, at + 1
