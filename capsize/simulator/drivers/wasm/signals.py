"""Takes the loop that waits for signals out of a Go program in WebAssembly.

After `signal.Notify`, Go's runtime waits for a signal without ever sleeping (`notetsleepg` in lock_wasip1.go), so
virtual time could not pass. No signal comes there anyway. So the two functions that wait return at once instead.
"""

from capsize.simulator.drivers.wasm.binary import END, NO_LOCALS, RETURN, GoModule

WAITING = frozenset({b"os_signal.loop", b"os_signal.signalWaitUntilIdle"})


def without_signal_loop(code: bytes) -> bytes:
    """Return the module with empty `WAITING` functions. One that is damaged, or has no names, stays as it is."""
    if not any(name in code for name in WAITING):
        return code
    try:
        module = GoModule(code)
    except IndexError:  # the compiler will say what is damaged
        return code
    waiting = [function for function, name in module.names.items() if name in WAITING]
    for function in waiting:
        module.bodies[function] = NO_LOCALS + RETURN + END
    return module.to_bytes() if waiting else code
