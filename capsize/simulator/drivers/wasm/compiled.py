"""Check a driver in WebAssembly and compile it to machine code. That takes seconds, so the cache keeps the result."""

import contextlib
import hashlib
import os
import platform
import shutil
import sys
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

from capsize.cluster.fetch.cache import once
from capsize.errors import UsageError
from capsize.simulator.drivers.wasm.preemption import with_preemption_sites
from capsize.simulator.drivers.wasm.signals import without_signal_loop

BUILD = "GOOS=wasip1 GOARCH=wasm go build -buildmode=c-shared -o driver.wasm ."
WASMTIME = "51"
"""The major version of wasmtime whose private interface `incarnation` calls."""
MAX_CACHED = 12
"""Compiled modules in the cache. Each has tens of megabytes, and each build of a driver makes a new one."""
MODULE = "module"


def host_command(path: Path) -> list[str]:
    """Return the command that runs this module as a driver. Raises UsageError if it is not one."""
    try:
        installed = version("wasmtime")
    except PackageNotFoundError:
        installed = ""
    if installed.partition(".")[0] != WASMTIME:
        found = f", not {installed}" if installed else ""
        install = f"{sys.executable} -m pip install 'wasmtime=={WASMTIME}.*'"
        raise UsageError(f"--core: {path} needs wasmtime {WASMTIME}{found}; install it: {install}")
    try:
        code = path.read_bytes()
    except OSError as error:
        raise UsageError(f"--core: {path}: {error.strerror}; build it: {BUILD}") from None
    if not code.startswith(b"\0asm"):
        raise UsageError(f"--core: {path} is not WebAssembly; build it: {BUILD}")
    code = with_preemption_sites(without_signal_loop(code))
    digest = hashlib.sha256(f"{installed} {platform.node()} ".encode() + code).hexdigest()[:16]  # for this processor
    folder = once(f"wasm/{path.stem}-{digest}", lambda work: _compile(code, path, work / MODULE))
    _forget_old(folder)
    return [sys.executable, "-P", "-m", "capsize.simulator.drivers.wasm", str(folder / MODULE)]


def _compile(code: bytes, path: Path, to: Path) -> None:
    from wasmtime import Module, WasmtimeError

    from capsize.simulator.drivers.wasm.incarnation import EXPORTS, new_engine

    try:
        module = Module(new_engine(), code)
    except WasmtimeError as error:
        raise UsageError(f"--core: {path} is damaged ({str(error).splitlines()[0]}); build it: {BUILD}") from None
    exports = {item.name for item in module.exports}
    if "_initialize" not in exports:
        raise UsageError(f"--core: {path} was not built with -buildmode=c-shared for wasip1; build it: {BUILD}")
    if not exports >= EXPORTS:
        raise UsageError(f"--core: {path} lacks the package `live`; `capsize init --core --goroutines` writes it")
    to.write_bytes(module.serialize())


def _forget_old(used: Path) -> None:
    """Remove the modules that were not used for the longest time. A host that has opened one can go on."""
    with contextlib.suppress(OSError):  # another process may do the same
        os.utime(used)
        for folder in sorted(used.parent.iterdir(), key=lambda folder: folder.stat().st_mtime)[:-MAX_CACHED]:
            shutil.rmtree(folder)
