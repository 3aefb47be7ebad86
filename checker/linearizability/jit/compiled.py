"""Hot loops that run from the same source, either as plain Python or compiled by Numba.

A `Kernel` is a plain function over numbers, flat arrays, and named tuples of both. The plain form receives lists (three
times faster to index than arrays), the compiled form the arrays themselves. Machine code is stored, so that Numba is
imported only to compile.

Compiling takes seconds. Plain Python therefore checks the first long histories, and a process of low priority compiles
their loops after the verdict. Only for histories so long that plain Python would take longer, capsize compiles first.
If Numba does not work, plain Python does all the work.
"""

import atexit
import json
import logging
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from functools import cache, cached_property
from pathlib import Path
from typing import Any

import numpy as np

import capsize
from capsize.checker.linearizability.jit import machine_code
from capsize.errors import in_words

log = logging.getLogger(__name__)
_lock = threading.RLock()

UNCOMPILED_FACTOR = 100
"""A history this many times longer than the shortest one worth loading machine code for is worth compiling at once."""
AT_ONCE_FACTOR = 8
"""A history this many times shorter is worth loading machine code that needs no llvmlite."""
LOAD_AFTER_S = 0.05
"""Many short searches add up. After this much processor time in plain Python, loading machine code has paid."""


class Kernel:
    """A function over flat arrays, and the helper functions that it calls, each after those that it calls in turn.

    Uncompiled calls look the helpers up in the module each time, so that a test can replace one and check that the
    engine fails.
    """

    def __init__(self, function: Callable[..., Any], helpers: tuple[str, ...] = ()) -> None:
        self.function = function
        self.helpers = helpers
        self._loaded: dict[tuple[str, ...], Callable[..., Any] | None] = {}
        self._preferred = False
        self._wanted = False
        self._waits = True
        self._plain_s = 0.0

    @property
    def is_compiled(self) -> bool:
        """Whether this process has the compiled form."""
        return self._preferred or any(self._loaded.values())

    @property
    def is_stored(self) -> bool:
        """Whether machine code of this function is stored, so that loading it takes milliseconds."""
        return bool(self._stored_kind)

    @property
    def loads_at_once(self) -> bool:
        """Whether its stored machine code needs no llvmlite, or that is already imported."""
        return self._stored_kind == "plain" or "llvmlite" in sys.modules

    @cached_property
    def _stored_kind(self) -> str:
        try:
            return machine_code.stored_kind(self._source, self.function.__name__, self._print)
        except Exception as error:  # llvmlite is not installed, or not for this processor
            log.info("machine code cannot be loaded: %s", error)
            return ""

    def compile(self) -> None:
        """Make later calls prefer the compiled form, if Numba works."""
        self._preferred = self.is_stored or _working_numba() is not None

    def want(self) -> None:
        """Have this function compiled after the end of this process, for the arguments of its next call."""
        self._wanted = True

    def load_only(self) -> None:
        """Compile nothing for the next calls: without stored machine code for their arguments, run plain Python."""
        self._waits = False

    def __call__(self, compiled: bool, *arguments: Any) -> Any:
        """Run the function. Both forms write to the given arrays in place."""
        if compiled and (run := self._machine_code(arguments)) is not None:
            return run(*arguments)
        self.pass_over(*arguments)
        began_s = time.thread_time()
        lists = list(map(_as_lists, arguments))
        answer = self.function(*lists)
        for array, values in zip(machine_code.flattened(arguments), machine_code.flattened(lists), strict=True):
            if isinstance(array, np.ndarray) and array.flags.writeable:
                array[...] = values
        self._plain_s += time.thread_time() - began_s
        return answer

    def has_run_long(self) -> bool:
        """Return whether the calls so far make it worth loading machine code. Missing code is compiled later."""
        if self._plain_s < LOAD_AFTER_S or not compilation_allowed():
            return False
        if not self.is_stored:
            self.want()
        return self.is_stored

    def pass_over(self, *arguments: Any) -> None:
        """Note for which arguments `want` compiles, if other code did the work of this call."""
        if self._wanted:
            self._wanted = False
            _compile_later(self, arguments)

    @property
    def _source(self) -> str:
        return self.function.__code__.co_filename

    @cached_property
    def _print(self) -> str:
        scope = self.function.__globals__
        return machine_code.fingerprint([self.function, *(scope[name] for name in self.helpers)])

    def _machine_code(self, arguments: tuple[Any, ...]) -> Callable[..., Any] | None:
        """Return the compiled form for such arguments, compiled if necessary; None if Numba does not work."""
        types = tuple(map(machine_code.type_of, arguments))
        if types in self._loaded:
            return self._loaded[types]
        with _lock:
            if types not in self._loaded:
                name = self.function.__name__
                code = machine_code.stored(self._source, machine_code.file_name(name, self._print, types))
                if code is None and not self._waits:
                    self._wanted = True
                    return None
                if code is None:
                    numba = _working_numba()
                    if numba is None:
                        return None
                    try:
                        code = self.store(numba, types)
                    except Exception as error:  # `compiler.py` uses internals that any release of Numba may change
                        log.info("%s: %s", name, in_words(error))
                        _note_unusable(numba.__version__)
                        self._loaded[types] = None
                        return None
                try:
                    self._loaded[types] = machine_code.load(code, name)
                except OSError as error:
                    log.info("%s: %s", name, error)
                    self._loaded[types] = None
            return self._loaded[types]

    def store(self, numba: Any, types: tuple[str, ...]) -> bytes:
        """Compile the function for arguments of these types, store the machine code if possible, and return it."""
        from capsize.checker.linearizability.jit.compiler import compile_loop

        code = compile_loop(numba, self.function, self.helpers, types)
        machine_code.store(self._source, machine_code.file_name(self.function.__name__, self._print, types), code)
        return code


def _as_lists(argument: Any) -> Any:
    if isinstance(argument, tuple):
        group: Any = argument.__class__
        return group._make(map(_as_lists, argument))
    return argument.tolist() if isinstance(argument, np.ndarray) else argument


def worth_compiling(kernel: Kernel, size: int, min_size: int, others: tuple[Kernel, ...] = ()) -> bool:
    """Return whether to run compiled: the kernel is loaded already, or loading or compiling it pays for this `size`.

    `min_size` is the size from which on it pays to load stored machine code. The answer holds for `others`, too.
    """
    if not compilation_allowed():
        return False
    if kernel.is_compiled:
        return True
    is_long = size >= UNCOMPILED_FACTOR * min_size
    is_short = size < min_size and (size * AT_ONCE_FACTOR < min_size or not kernel.loads_at_once)
    if is_short and not kernel.has_run_long():
        return False
    if is_long:
        return kernel.is_stored or _working_numba() is not None
    for each in (kernel, *others):
        if kernel.is_stored:
            each.load_only()
        else:
            each.want()
    return kernel.is_stored


def compilation_allowed() -> bool:
    """Return False if CAPSIZE_COMPILE=0 demands plain Python, or NUMBA_DISABLE_JIT switches Numba off."""
    return os.environ.get("CAPSIZE_COMPILE", "1") != "0" and os.environ.get("NUMBA_DISABLE_JIT", "0") in ("", "0")


def in_threads[T, R](function: Callable[[T], R], items: Sequence[T], threads: int) -> Iterator[R]:
    """Yield the result for each item, in order. Threads pay only for compiled kernels, which release the GIL."""
    if min(threads, len(items)) < 2:
        yield from map(function, items)
        return
    from concurrent.futures import ThreadPoolExecutor

    with ThreadPoolExecutor(threads) as pool:
        yield from pool.map(function, items)


def sealed(array: np.ndarray) -> np.ndarray:
    """Return a contiguous, read-only view, so that a kernel is compiled for one array type, and copies nothing back."""
    view = np.ascontiguousarray(array)[:]
    view.flags.writeable = False
    return view


@cache
def _working_numba() -> Any:
    """Import Numba. Return None if that fails (logged once) or if NUMBA_DISABLE_JIT switches it off."""
    try:
        import numba
    except Exception as error:  # not installed, or not for this NumPy, Python or processor: each raises its own
        log.warning("Numba cannot be imported (%s); checking runs in plain Python, which is slower", error)
        return None
    module: Any = numba
    return None if module.config.DISABLE_JIT else module


@cache
def _note_unusable(release: str) -> None:
    """Log once that this release of Numba cannot compile the kernels."""
    log.warning("Numba %s cannot compile capsize's search; checking runs in plain Python, which is slower", release)


_later: list[tuple[str, str, tuple[str, ...], tuple[str, ...]]] = []
"""What to compile after the end of this process: module, function, its helpers, the types of its arguments."""


def _compile_later(kernel: Kernel, arguments: tuple[Any, ...]) -> None:
    function = kernel.function
    if function.__module__ == "__main__" or not machine_code.can_store(function.__code__.co_filename):
        return
    if not _later:
        atexit.register(compile_in_background)
    types = tuple(map(machine_code.type_of, arguments))
    if (job := (function.__module__, function.__name__, kernel.helpers, types)) not in _later:
        _later.append(job)


def compile_in_background() -> None:
    """Start a process that compiles what this one would have needed. It ends by itself, within a minute."""
    if not _later:
        return
    import subprocess

    root = str(Path(capsize.__file__).parents[1])
    paths = os.pathsep.join([root, *filter(None, [os.environ.get("PYTHONPATH")])])
    argv = [sys.executable, "-P", "-m", "capsize.checker.linearizability.jit.background", json.dumps(_later)]
    _later.clear()
    try:
        subprocess.Popen(
            argv,
            env={**os.environ, "PYTHONPATH": paths},
            start_new_session=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
    except OSError as error:
        log.info("the loops are not compiled: %s", error)
