"""Machine code of the hot loops, kept in files and run without Numba, whose import alone takes longer than most checks.

Numba compiles a loop once for the types of its arguments (`compiler`). Most results are *plain*: they run at any
address, and only need to be copied into executable memory. The others are loaded by llvmlite, on which Numba is built;
its import takes as long as the check of 10,000 operations. No result uses a library. The files stand beside the source,
as Python's own bytecode does, or in the user's cache folder if that folder is read-only.

Numba's own cache cannot replace this. Importing Numba and loading the first loop from its cache takes 0.5 s of
processor time and 110 MB, even for a loop of three lines: more than a whole check of 100,000 operations. A plain loop
loads here in 0.01 s.
"""

import ctypes
import mmap
import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import CodeType
from typing import Any

import numpy as np

INT = "int"
"""The type of every number and truth value among the arguments."""
LAYOUT = 3
"""The way to store code and to pass arguments. A change makes stored code useless."""
CHECKSUM = 16
"""Bytes of the checksum at the beginning of a file."""
PLAIN = b"plain machine code"
"""The beginning of code that runs at any address."""


def type_of(argument: Any) -> str:
    """Return the type of an argument as text; for a named tuple, its class and the type of each field.

    >>> type_of(np.zeros(3, dtype=np.int32)), type_of(7)
    ('i4C', 'int')
    """
    if isinstance(argument, np.ndarray):
        flags = argument.flags
        return _array_type(argument.dtype, flags.c_contiguous, flags.writeable)
    return _tuple_type(argument.__class__, *map(type_of, argument)) if isinstance(argument, tuple) else INT


@cache
def _array_type(element: np.dtype[Any], contiguous: bool, writeable: bool) -> str:
    return f"{element.str[1:]}{'C' if contiguous else 'A'}{'' if writeable else 'r'}"


@cache
def _tuple_type(group: Any, *types: str) -> str:
    return " ".join([f"{group.__module__}:{group.__name__}", *map("{}={}".format, group._fields, types)])


def flattened(arguments: Sequence[Any]) -> list[Any]:
    """Return the arguments with the fields of each named tuple in its place, as Numba passes them."""
    return [field for argument in arguments for field in (argument if isinstance(argument, tuple) else (argument,))]


class MachineCode:
    """A loaded loop, called with the arguments of the Python function. Other threads run meanwhile."""

    def __init__(self, address: int, name: str) -> None:
        self.name = name
        self._call: Any = ctypes.CFUNCTYPE(ctypes.c_int32)(address)

    def __call__(self, *arguments: Any) -> int:
        """Run the loop and return its number; 0 if it returns nothing. Raises ArithmeticError if it fails."""
        answer, problem = ctypes.c_int64(), ctypes.c_void_p()
        flat: list[Any] = [ctypes.byref(answer), ctypes.byref(problem)]
        for argument in flattened(arguments):
            if isinstance(argument, np.ndarray):  # as Numba passes arrays; it counts no references here
                size = ctypes.c_int64(argument.size)
                flat += (None, None, size, ctypes.c_int64(argument.itemsize))
                flat += (ctypes.c_void_p(argument.__array_interface__["data"][0]), size)
                flat.append(ctypes.c_int64(argument.strides[0]))
            else:
                flat.append(ctypes.c_int64(int(argument)))
        if self._call(*flat):
            raise ArithmeticError(f"the compiled {self.name} failed")
        return answer.value


def fingerprint(functions: Sequence[Callable[..., Any]]) -> str:
    """Return a fingerprint that changes with the code of the functions and with the numbers that it uses."""
    parts: list[Any] = [LAYOUT, sys.version_info[:2]]

    def add(code: CodeType, scope: dict[str, Any]) -> None:
        parts.append((code.co_code, code.co_varnames, code.co_names))
        for constant in code.co_consts:
            if isinstance(constant, CodeType):
                add(constant, scope)
            else:
                parts.append(repr(constant))
        parts.append(
            [(name, scope[name]) for name in code.co_names if isinstance(scope.get(name), int | float | tuple)]
        )

    for function in functions:
        add(function.__code__, function.__globals__)
    return _digest(parts)


def _digest(of: object) -> str:
    import hashlib

    return hashlib.blake2b(repr(of).encode(), digest_size=10).hexdigest()


def folders(source: str) -> Iterator[Path]:
    """Yield the folders that may hold the machine code of the module in the file `source`."""
    yield Path(source).parent / "__pycache__"
    with suppress(RuntimeError):  # there is no home
        yield Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "capsize"


def file_name(name: str, print_of_code: str, types: Sequence[str]) -> str:
    """Return the name of the file with the machine code of a loop for these types of arguments."""
    return f"{name}-{print_of_code}-{_processor()}-{_digest(tuple(types))}.o"


def stored(source: str, name: str) -> bytes | None:
    """Return the machine code in the file `name`; None if no folder has it whole.

    A damaged file, for example after a power loss, would crash the process that runs it.
    """
    for folder in folders(source):
        with suppress(OSError):
            checksum, code = (content := (folder / name).read_bytes())[:CHECKSUM], content[CHECKSUM:]
            if checksum == _checksum(code):
                return code
    return None


def _checksum(code: bytes) -> bytes:
    import hashlib

    return hashlib.blake2b(code, digest_size=CHECKSUM).digest()


def stored_kind(source: str, name: str, print_of_code: str) -> str:
    """Return "plain", "linked" or "" for a loop: how its machine code for this processor is loaded, if it is stored."""
    begin = f"{name}-{print_of_code}-"
    for folder in folders(source):
        with suppress(OSError):
            for name in os.listdir(folder):  # noqa: PTH208
                if name.startswith(begin) and name.startswith(f"{begin}{_processor()}-"):  # the first test is quicker
                    with (folder / name).open("rb") as file:
                        return "plain" if file.read(CHECKSUM + len(PLAIN)).endswith(PLAIN) else "linked"
    return ""


def store(source: str, name: str, code: bytes) -> None:
    """Write a file with machine code to the first folder that takes it; none may."""
    for folder in folders(source):
        new = folder / f".{name}.{os.getpid()}"
        try:
            folder.mkdir(parents=True, exist_ok=True)
            new.write_bytes(_checksum(code) + code)
            new.replace(folder / name)
            return
        except OSError:
            with suppress(OSError):
                new.unlink(missing_ok=True)


def can_store(source: str) -> bool:
    """Return whether some folder probably takes a file."""
    return any(os.access(folder if folder.exists() else folder.parent, os.W_OK) for folder in folders(source))


@cache
def _processor() -> str:
    """Return a fingerprint of this processor and its features."""
    if _copies_code():
        with suppress(OSError), Path("/proc/cpuinfo").open("rb", buffering=0) as file:
            lines = file.read(8_192).partition(b"\n\n")[0].splitlines()
            if known := [line for line in lines if line.startswith((b"vendor_id", b"model", b"cpu family", b"flags"))]:
                return _digest(known)
    machine = _target_machine()
    return _digest((machine.triple, _host(), _llvm().llvm_version_info))


def _copies_code() -> bool:
    """Return whether a copy of machine code can run at once; other processors first have to forget what they cached."""
    return sys.platform == "linux" and os.uname().machine == "x86_64"


def _llvm() -> Any:
    from llvmlite import binding  # pyright: ignore[reportMissingTypeStubs]

    return binding


def _host() -> tuple[str, str]:
    return _llvm().get_host_cpu_name(), _llvm().get_host_cpu_features().flatten()


@cache
def _target_machine() -> Any:
    """Return llvmlite's description of this processor."""
    llvm, (cpu, features) = _llvm(), _host()
    llvm.initialize_native_target()
    llvm.initialize_native_asmprinter()
    target = llvm.Target.from_triple(llvm.get_process_triple())
    return target.create_target_machine(cpu=cpu, features=features, opt=3, jit=True)


def object_of(assembly: str, name: str, types: Sequence[str]) -> bytes:
    """Return the machine code for LLVM's `assembly`, whose function `name` is called "kernel" in it.

    Raises NotImplementedError if it calls a library, TypeError if `MachineCode` could not pass it arguments of `types`.
    """
    module = _llvm().parse_assembly(assembly)
    if any(each.is_declaration and not each.name.startswith("llvm.") for each in module.functions):
        raise NotImplementedError("the loop needs Numba's library when it runs")
    if len(list(module.get_function(name).arguments)) != 2 + sum(map(_machine_words, types)):
        raise TypeError("Numba's calling convention has changed")
    module.get_function(name).name = "kernel"
    code: bytes = _target_machine().emit_object(module)
    return _plain(code) if _copies_code() else code


def _machine_words(type_name: str) -> int:
    """Return how many values `MachineCode` passes for one argument."""
    _, *fields = type_name.split()
    if fields:
        return sum(_machine_words(field.partition("=")[2]) for field in fields)
    return 1 if type_name == INT else 7


def _plain(code: bytes) -> bytes:
    """Return the object file `code` as plain code if loading it changes nothing; else return it as it is."""
    address = _linked(code)
    for section in _llvm().ObjectFileRef.from_data(code).sections():
        text: bytes = section.data()
        if section.is_text() and text and ctypes.string_at(address, len(text)) == text:
            return PLAIN + text
    return code


_in_use: list[Any] = []
"""The owners of the memory with loaded code."""


def load(code: bytes, name: str) -> MachineCode:
    """Load machine code into this process. Raises OSError if the system allows no new code."""
    return MachineCode(_copied(code.removeprefix(PLAIN)) if code.startswith(PLAIN) else _linked(code), name)


def _copied(code: bytes) -> int:
    """Return the address of an executable copy of plain code."""
    memory = mmap.mmap(-1, len(code), flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    memory.write(code)
    address = ctypes.addressof(ctypes.c_char.from_buffer(memory))
    protect = ctypes.CDLL(None, use_errno=True).mprotect
    if protect(ctypes.c_void_p(address), ctypes.c_size_t(len(code)), mmap.PROT_READ | mmap.PROT_EXEC):
        raise OSError(ctypes.get_errno(), "cannot run machine code")
    _in_use.append(memory)
    return address


def _linked(code: bytes) -> int:
    """Return the address of the loaded object file `code`."""
    llvm = _llvm()
    engine = llvm.create_mcjit_compiler(llvm.parse_assembly(""), _target_machine())
    engine.add_object_file(llvm.ObjectFileRef.from_data(code))
    engine.finalize_object()
    _in_use.append(engine)
    return int(engine.get_function_address("kernel"))
