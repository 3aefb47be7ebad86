"""What is not a driver in WebAssembly is refused with the command that helps."""

from importlib.metadata import PackageNotFoundError

import pytest
from wasmtime import wat2wasm

from capsize.errors import UsageError
from capsize.simulator.drivers.core import Driver
from capsize.simulator.drivers.wasm import compiled

EMPTY = '(func (export "_initialize")) (memory (export "memory") 1)'


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (None, "No such file or directory; build it: GOOS=wasip1"),
        (b"\x7fELF", "is not WebAssembly; build it: GOOS=wasip1"),
        (b"\0asm\1\0\0\0\1\x50", "is damaged"),
        (wat2wasm('(module (func (export "_start")))'), "not built with -buildmode=c-shared"),
        (wat2wasm(f"(module {EMPTY})"), "lacks the package `live`"),
    ],
)
def test_a_wrong_file_is_refused(content, message, tmp_path):
    path = tmp_path / "driver.wasm"
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(UsageError, match=message):
        Driver(str(path))


def test_a_missing_wasmtime_is_named_with_the_command_that_installs_it(monkeypatch):
    def missing(name):
        raise PackageNotFoundError(name)

    monkeypatch.setattr(compiled, "version", missing)
    with pytest.raises(UsageError, match=r"needs wasmtime 51; install it: \S+ -m pip install 'wasmtime==51\.\*'"):
        Driver("driver.wasm")


def test_the_cache_keeps_the_modules_that_were_used_last(tmp_path, monkeypatch):
    monkeypatch.setattr(compiled, "MAX_CACHED", 2)
    for number in range(4):
        path = tmp_path / f"driver{number}.wasm"
        path.write_bytes(wat2wasm(f'(module {EMPTY} (func (export "room")) (func (export "step")))'))
        module = compiled.host_command(path)[-1]
    kept = list((tmp_path / "cache" / "capsize" / "wasm").glob("*/module"))
    assert len(kept) == 2
    assert module in map(str, kept)
