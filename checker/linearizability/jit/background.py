"""The program that compiles and stores kernels after a check has ended.

Its argument is a JSON list of jobs, each of the form `[module, function, helpers, argument types]`.
"""

import json
import os
import sys
from contextlib import suppress
from importlib import import_module

from capsize.checker.linearizability.jit import machine_code
from capsize.checker.linearizability.jit.compiled import Kernel

MAX_CPU_S = 300
"""Processor time after which the program gives up."""


def main() -> None:
    """Compile loops at the lowest priority, unless another process does so already."""
    import fcntl
    import resource

    import numba

    os.nice(19)
    with suppress(ValueError, OSError):
        resource.setrlimit(resource.RLIMIT_CPU, (MAX_CPU_S, MAX_CPU_S))
    with open(machine_code.__file__, "rb") as lock:  # noqa: PTH123 (any file serves)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            return
        for module, name, helpers, types in json.loads(sys.argv[1]):
            Kernel(getattr(import_module(module), name), tuple(helpers)).store(numba, tuple(types))


if __name__ == "__main__":
    main()
