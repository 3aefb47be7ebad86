"""Reads and writes the parts of WebAssembly that the host changes. A damaged module raises IndexError."""

from collections.abc import Iterable, Iterator

HEADER_BYTES = 8
CUSTOM_SECTION, IMPORT_SECTION, FUNCTION_SECTION, GLOBAL_SECTION, CODE_SECTION = 0, 2, 3, 6, 10
NAME_SECTION = b"\x04name"
FUNCTION_NAMES = 1
RETURN = bytes.fromhex("2300 4108 6a 2400 4100 0f")
"""How a Go function without a frame returns: add 8 to the stack pointer, which is global 0; return 0."""
NO_LOCALS, END = b"\x00", b"\x0b"


class GoModule:
    """A module that Go has linked, with functions and globals that can be changed and added."""

    def __init__(self, module: bytes) -> None:
        self._header = module[:HEADER_BYTES]
        self._sections = list(_sections(module[HEADER_BYTES:]))
        self._content = dict(self._sections)
        self.imported, _ = read_number(self._content.get(IMPORT_SECTION, b"\0"), 0)
        """The number of imported functions; Go imports nothing else."""
        self.bodies = dict(enumerate(_bodies(self._content.get(CODE_SECTION, b"\0")), self.imported))
        """The code of the other functions, by number."""
        self.names: dict[int, bytes] = {}
        """By number. Go writes "_" for each character that is neither a letter, a digit nor a dot."""
        for kind, content in self._sections:
            if kind == CUSTOM_SECTION and content.startswith(NAME_SECTION):
                self.names = dict(_function_names(content[len(NAME_SECTION) :]))

    def add_function(self, body: bytes) -> int:
        """Add a function with the type of all Go functions, and return its number."""
        self._append(FUNCTION_SECTION, b"\0")
        function = self.imported + len(self.bodies)
        self.bodies[function] = body
        return function

    def add_global(self) -> int:
        """Add a variable of 32 bits that starts as 0, and return its number."""
        return self._append(GLOBAL_SECTION, bytes.fromhex("7f 01 4100") + END)

    def _append(self, section: int, item: bytes) -> int:
        content = self._content.get(section, b"")
        count, at = read_number(content, 0)
        self._content[section] = unsigned(count + 1) + content[at:] + item
        return count

    def to_bytes(self) -> bytes:
        """Return the module with all changes."""
        changed = self._content | {CODE_SECTION: unsigned(len(self.bodies)) + _with_sizes(self.bodies.values())}
        return self._header + b"".join(
            bytes([kind]) + _with_sizes([content if kind == CUSTOM_SECTION else changed[kind]])
            for kind, content in self._sections
        )


def _with_sizes(items: Iterable[bytes]) -> bytes:
    return b"".join(unsigned(len(item)) + item for item in items)


def _sections(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the kind and the content of each section or subsection."""
    at = 0
    while at < len(data):
        kind = data[at]
        content, at = _read_sized(data, at + 1)
        yield kind, content


def _bodies(section: bytes) -> Iterator[bytes]:
    count, at = read_number(section, 0)
    for _ in range(count):
        body, at = _read_sized(section, at)
        yield body


def _function_names(section: bytes) -> Iterator[tuple[int, bytes]]:
    names = dict(_sections(section)).get(FUNCTION_NAMES, b"\0")
    count, at = read_number(names, 0)
    for _ in range(count):
        function, at = read_number(names, at)
        name, at = _read_sized(names, at)
        yield function, name


def _read_sized(data: bytes, at: int) -> tuple[bytes, int]:
    """Return the bytes that follow their length, and the offset after them."""
    size, start = read_number(data, at)
    if start + size > len(data):
        raise IndexError("the module ends too early")
    return data[start : start + size], start + size


def read_number(data: bytes, at: int) -> tuple[int, int]:
    """Return an unsigned LEB128 number, and the offset after it."""
    value = shift = 0
    while data[at] & 0x80:
        value |= (data[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
    return value | data[at] << shift, at + 1


def unsigned(value: int) -> bytes:
    """Return a number as unsigned LEB128."""
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + unsigned(value >> 7)


def signed(value: int) -> bytes:
    """Return a number that is not negative as signed LEB128."""
    return bytes([value]) if value < 0x40 else bytes([value & 0x7F | 0x80]) + signed(value >> 7)
