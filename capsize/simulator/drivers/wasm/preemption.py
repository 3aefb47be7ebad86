"""Adds preemption sites to a Go program in WebAssembly: its library's locks, atomic operations and channel operations.

Each call of such an operation goes through a guard, with the number of its site. If the package `live` has armed that
site, the guard first calls `preemptHere` (live/preempt.go), which blocks the goroutine. To Go's runtime it looks as if
the operation had made that call before its first instruction. So the collector finds the operation's arguments, and
the goroutine continues with the operation, as it does after its stack has grown.

The driver (the packages `main` and `live`) and Go's standard library get no sites.
"""

import re
import zlib
from itertools import count

from capsize.nemesis.faults.preemption import SITES
from capsize.simulator.drivers.wasm.binary import END, NO_LOCALS, RETURN, GoModule, read_number, signed, unsigned

PREEMPT, SHARE_TABLE = b"live.preemptHere", b"live.shareSites"
OPERATIONS = re.compile(
    rb"sync_atomic\.(__Value_\.)?(Load|Store|Swap|CompareAndSwap|Add|And|Or)\w*"
    rb"|(internal_)?sync\.__(RW)?Mutex_\.(Try)?R?Lock"
    rb"|runtime\.(chansend1|chanrecv[12]|closechan|selectgo|selectnbsend|selectnbrecv)"
)
"""An unlock is not among them: without a data race, a wait there has the same effect as one at the next operation."""
NOT_THE_LIBRARY = re.compile(
    rb"(go|type|wasm)_"
    rb"|(main|archive|bufio|bytes|cmp|compress|container|context|crypto|database|debug|embed|encoding"
    rb"|errors|expvar|flag|fmt|hash|html|image|index|internal|io|iter|log|maps|math|mime|net|os|path|plugin|reflect"
    rb"|regexp|runtime|slices|sort|strconv|strings|sync|syscall|testing|text|time|unicode|unique|vendor|weak)[._]"
)
CALL = re.compile(rb"\x37\x03\x00\x41\x00\x10([\x80-\xff]{0,3}[\x00-\x7f])")
"""A call in Go: store the return address; push 0, the block at which the function begins; call it."""
JUMP = re.compile(rb"\x01\x01\x7f\x23\x00\x21\x01\x41\x00\x10([\x80-\xff]{0,3}[\x00-\x7f])")
"""How a function begins that only jumps to another one, as most of sync/atomic do."""
FIRST_ADDRESS = 0x1000
"""The address of a Go function is (this + its number among those that are not imported) << 16."""


def with_preemption_sites(code: bytes) -> bytes:
    """Return the module with sites. One that is damaged, has no names or has an older `live` stays as it is."""
    if PREEMPT not in code:
        return code
    try:
        module = GoModule(code)
    except IndexError:  # the compiler will say what is damaged
        return code
    preempt, share_table = _find(module, PREEMPT), _find(module, SHARE_TABLE)
    if preempt is None or share_table is None:
        return code
    table = unsigned(module.add_global())
    module.bodies[share_table] = NO_LOCALS + bytes.fromhex("2300 280208 24") + table + RETURN + END  # its argument
    guards = {
        function: module.add_function(_guard(function, _address(module, function), preempt, table))
        for function, name in module.names.items()
        if OPERATIONS.fullmatch(name)
    }
    live = module.names[preempt].removesuffix(b"preemptHere")
    for function, name in module.names.items():
        if not NOT_THE_LIBRARY.match(name) and not name.startswith(live):
            module.bodies[function] = _with_guards(module.bodies[function], name, guards)
    return module.to_bytes()


def _find(module: GoModule, suffix: bytes) -> int | None:
    return next((function for function, name in module.names.items() if name.endswith(suffix)), None)


def _address(module: GoModule, operation: int) -> int:
    """Return where a goroutine continues with an operation. Not at a jump: the collector would miss its arguments."""
    if jump := JUMP.match(module.bodies[operation]):
        operation, _ = read_number(jump[1], 0)
    return (FIRST_ADDRESS + operation - module.imported) << 16


def _with_guards(body: bytes, name: bytes, guards: dict[int, int]) -> bytes:
    """Return a function that calls guards instead of operations.

    A site's number depends only on its function, so a stored trial finds it again after other code has changed.
    """
    ordinals = count()

    def guarded(call: re.Match[bytes]) -> bytes:
        operation, _ = read_number(call[1], 0)
        if operation not in guards:
            return call[0]
        site = zlib.crc32(b"%d %s" % (next(ordinals), name)) % SITES
        return b"\x37\x03\x00\x41" + signed(site) + b"\x10" + unsigned(guards[operation])

    return CALL.sub(guarded, body)


def _guard(operation: int, address: int, preempt: int, table: bytes) -> bytes:
    """Return the body of a guard. Its parameter is the site; the global `table` points to `sites` of `live`."""
    get_table, code = b"\x23" + table, bytes.fromhex
    return b"".join([
        NO_LOCALS,
        get_table + code("0440"),  # if the table was shared
        get_table + code("2000 6a 2d0004 0440"),  # and table.armed[site]:
        get_table + code("2000 360200"),  # table.reached = site
        code("2300 4108 6b 2400"),  # push the operation's address as the return address
        code("2300 42") + signed(address) + code("370300"),
        code("4100 10") + unsigned(preempt),
        code("0440 4101 0f") + END,  # if the goroutine blocked, unwind
        END + END,
        code("4100 10") + unsigned(operation) + END,
    ])  # fmt: skip
