"""One incarnation of a node: an instance of the driver's module. A crash drops it with all its goroutines.

An event is written into the instance's memory, and `step` of the package `live` executes it.
"""

import ctypes
import re
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, cast

import orjson
import wasmtime
from wasmtime import Config, Engine, Func, FuncType, ImportType, Instance, Module, Store, Trap, TrapCode, ValType

from capsize.simulator.drivers.wasm.file_calls import CALLS, FileCalls, Memory

EXPORTS = frozenset({"_initialize", "memory", "room", "step"})
ROOM = 1 << 16
ARGUMENTS = 9
"""Of the call of WASI that has the most."""
NOT_SUPPORTED = 52
MAX_CRASH_OUTPUT = 16_000
"""Characters of a panic that the answer `died` carries."""
PANIC = re.compile(r"^(panic: |fatal error: )", re.MULTILINE)
ffi: Any = sys.modules["wasmtime._ffi"]
"""A call through it takes 3 µs, one through `Func` 30. It is private, so pyproject.toml pins the version."""


class Ended(Exception):
    """The node's program ended; the text has its crash output."""

    def __init__(self, output: str, key: str = "died") -> None:
        super().__init__(output)
        self.key = key
        """The key of the answer: `died`, or `stopped`."""


class Spinning(Exception):
    """A goroutine never waits, so the event has no end."""


def new_engine() -> Engine:
    """Return an engine whose code can be interrupted."""
    config = Config()
    config.epoch_interruption = True
    return Engine(config)


class Program:
    """A compiled driver, and the two modules that connect it with its world.

    The calls of the world need the driver's memory, and the driver needs the calls. The `door` breaks this circle: its
    functions call those of a table, which the world fills later.
    """

    def __init__(self, compiled: Path) -> None:
        self.engine = new_engine()
        self.module = Module.deserialize_file(self.engine, str(compiled))
        self.imports = [str(item.name) for item in self.module.imports]
        calls = {str(item.name): item for item in self.module.imports}  # Go imports some twice
        self.door = Module(self.engine, _door(calls))
        self.world = Module(self.engine, _world(calls))


class Incarnation:
    """One running node."""

    def __init__(self, program: Program, now_us: int, boot: Mapping[str, Any]) -> None:
        disk: Mapping[str, Any] = boot.get("disk", {})
        self.keys = {key: data for key, data in disk.items() if key.startswith("key ")}
        """What the node wrote through `live`; the rest of its disk is its files."""
        self._name, self._now_us = f"n{boot.get('name', 0)}", now_us
        self._exit_code: int | None = None
        self._output = self._line = b""
        """What it wrote to stdout and stderr lately, and the unfinished line of that."""
        self._failed = False
        """Whether this event says that a sync failed. Then it may end itself."""
        self._store = store = Store(program.engine)
        store.set_epoch_deadline(1)
        door = Instance(store, program.door, []).exports(store)
        exports: Any = Instance(store, program.module, [door[name] for name in program.imports]).exports(store)
        self._exports: dict[str, Any] = {name: exports[name] for name in EXPORTS}
        memory = self._exports["memory"]
        self._base = ctypes.addressof(memory.data_ptr(store).contents)  # it stays: 4 GiB are reserved
        self._memory = Memory(self._base, lambda: memory.data_len(store))
        self._files = FileCalls({key: disk[key] for key in disk if key not in self.keys}, self._memory, self._print)
        self._file_steps: list[tuple[int, list[list[Any]]]] = []
        """What its files did during this event, each after so many steps of `live`."""
        call = Func(
            store, FuncType([ValType.i32(), *[ValType.i64() for _ in range(ARGUMENTS)]], [ValType.i32()]), self._call
        )
        leave = Func(store, FuncType([ValType.i32()], []), self._exit)
        world: Any = Instance(store, program.world, [memory, door["table"], call, leave]).exports(store)
        world["begin"](store, now_us, boot.get("seed", 0))
        self._started = world["started"]
        self._room = 0
        self._lines: Any = [0] * 5
        """`lines` of `live`: address and size of the event, address and size of the answer, steps so far."""
        self._size = ffi.wasmtime_val_t(kind=ffi.WASMTIME_I32)
        self._trap: Any = ctypes.POINTER(cast("type[ctypes.Structure]", ffi.wasm_trap_t))()
        context, step = store._context(), self._exports["step"]._func  # pyright: ignore[reportPrivateUsage]
        self._step = context, step, self._size, 1, None, 0, ctypes.byref(self._trap)

    def start(self) -> None:
        """Start Go's runtime and the packages. Raises Ended or Spinning."""
        try:
            self._exports["_initialize"](self._store)
        except (Trap, wasmtime.WasmtimeError) as error:
            raise self._end(error) from None
        self._started(self._store, self._now_us)

    def step(self, event: Sequence[Any]) -> bytes:
        """Handle an event; return the answer. Raises Ended or Spinning."""
        line = orjson.dumps(event)
        self._now_us, self._failed = event[1], event[2] == "failed"
        if len(line) > self._room:
            self._room = max(ROOM, 2 * len(line))
            self._lines = (ctypes.c_uint32 * 5).from_address(
                self._base + self._exports["room"](self._store, self._room)
            )
        ctypes.memmove(self._base + self._lines[0], line, len(line))
        self._size.of.i32 = len(line)
        if error := ffi.wasmtime_func_call(*self._step):
            raise self._end(wasmtime.WasmtimeError._from_ptr(error))  # pyright: ignore[reportPrivateUsage]
        if self._trap:
            raise self._end(Trap._from_ptr(self._trap))  # pyright: ignore[reportPrivateUsage]
        answer = ctypes.string_at(self._base + self._lines[2], self._lines[3])
        return self._with_files(answer) if self._file_steps else answer

    def close(self) -> None:
        """Free its memory now. Python's collector would let gigabytes wait."""
        self._store.close()

    def _with_files(self, line: bytes) -> bytes:
        """Return the answer with the steps of the files, each at its index among the others."""
        answer = orjson.loads(line)
        steps = answer.get("do", [])
        for index, between in reversed(self._file_steps):
            steps[index:index] = between
        self._file_steps.clear()
        return orjson.dumps(answer)

    def _call(self, number: int, *arguments: int) -> int:
        code = self._files.call(CALLS[number], arguments)
        if steps := self._files.take():
            self._file_steps.append((self._lines[4], steps))
        return code

    def _print(self, text: bytes) -> None:
        """Keep what the node prints, and copy whole lines to stderr with its name and time."""
        self._output = self._output[-16 * MAX_CRASH_OUTPUT :] + text
        *lines, self._line = (self._line + text).split(b"\n")
        begin = f"{self._now_us / 1e6:7.3f} s {self._name}: ".encode()
        sys.stderr.buffer.write(b"".join(begin + line + b"\n" for line in lines))
        sys.stderr.buffer.flush()

    def _exit(self, code: int) -> None:
        self._exit_code = code  # the call traps next

    def _end(self, error: Exception) -> Exception:
        """Return what a trap means."""
        if isinstance(error, Trap) and error.trap_code == TrapCode.INTERRUPT:
            names = [frame.func_name for frame in error.frames if frame.func_name]
            own = [name for name in names if not name.startswith(("runtime.", "wasm_", "sync.", "internal_", "time."))]
            return Spinning(
                f"A goroutine loops without waiting{f', in {own[0]}' if own else ''}. The clock stands still until all "
                "goroutines wait, so each loop needs a sleep, a timer, a channel or a condition."
            )
        output = self._output.decode(errors="replace")
        if panic := PANIC.search(output):
            output = output[panic.start() :][:MAX_CRASH_OUTPUT].strip()
        else:
            how = str(error) if self._exit_code is None else f"The program ended with exit code {self._exit_code}."
            output = f"{output[-MAX_CRASH_OUTPUT // 2 :].strip()}\n{how}".strip()
        return Ended(output, "stopped" if self._failed or self._exit_code == 0 else "died")


def _types(call: ImportType) -> tuple[list[str], str]:
    """Return the types of an imported function's parameters, and its whole signature as text."""
    kind: Any = call.type
    params = [str(param) for param in kind.params]
    return params, f"(param {' '.join(params)}) (result {' '.join(map(str, kind.results))})"


def _door(calls: Mapping[str, ImportType]) -> str:
    """Return a module with the functions that a driver imports; each calls its index in a table."""
    functions = ""
    for index, (name, call) in enumerate(calls.items()):
        params, signature = _types(call)
        gets = " ".join(f"(local.get {number})" for number in range(len(params)))
        functions += f'(func (export "{name}") {signature} (call_indirect {signature} {gets} (i32.const {index})))\n'
    return f'(module (table (export "table") {len(calls)} funcref)\n{functions})'


def _world(calls: Mapping[str, ImportType]) -> str:
    """Return `wasi.wat` with what it lacks: calls that go on to `FileCalls` or are refused, and the table."""
    text = Path(__file__).with_name("wasi.wat").read_text(encoding="utf-8")
    known = set(re.findall(r"\(func \$(\w+)", text))
    for index, (name, call) in enumerate(calls.items()):
        params, signature = _types(call)
        if name not in known and name in CALLS:
            gets = [
                f"(local.get {n})" if kind == "i64" else f"(i64.extend_i32_u (local.get {n}))"
                for n, kind in enumerate(params)
            ]
            gets += ["(i64.const 0)"] * (ARGUMENTS - len(gets))
            text += f"(func ${name} {signature} (call $host (i32.const {CALLS.index(name)}) {' '.join(gets)}))\n"
        elif name not in known:
            text += f"(func ${name} {signature} (i32.const {NOT_SUPPORTED}))\n"
        text += f"(elem (i32.const {index}) ${name})\n"
    return text + ")"
