"""Compile a kernel to machine code with Numba."""

from collections.abc import Callable, Sequence
from pkgutil import resolve_name
from types import FunctionType
from typing import Any

import numpy as np

from capsize.checker.linearizability.jit import machine_code
from capsize.checker.linearizability.jit.machine_code import INT


def compile_loop(numba: Any, function: Callable[..., Any], helpers: Sequence[str], types: Sequence[str]) -> bytes:
    """Return the machine code of `function` for arguments of these types (`machine_code.type_of`)."""
    assert isinstance(function, FunctionType)
    # The loops allocate nothing, so they need no reference counts.
    options = {"_nrt": False, "nogil": True, "no_cpython_wrapper": True, "no_cfunc_wrapper": True}
    inlined: dict[str, Any] = {}
    for name in helpers:
        # Bound in order: a helper may call those before it.
        inlined[name] = numba.njit(forceinline=True, **options)(_calling(function.__globals__[name], inlined))
    compiled = numba.njit(**options)(_calling(function, inlined))
    signature = tuple(_numba_type(numba, type_name) for type_name in types)
    compiled.compile(signature)
    name = compiled.overloads[signature].fndesc.llvm_func_name
    return machine_code.object_of(compiled.inspect_llvm(signature), name, types)


def _numba_type(numba: Any, type_name: str) -> Any:
    if type_name == INT:
        return numba.types.int64
    group, *fields = type_name.split()
    if fields:
        types = [_numba_type(numba, field.partition("=")[2]) for field in fields]
        return numba.types.BaseTuple.from_types(types, resolve_name(group))
    readonly = type_name.endswith("r")
    element = numba.from_dtype(np.dtype(type_name.rstrip("r")[:-1]))
    return numba.types.Array(element, 1, type_name.rstrip("r")[-1], readonly=readonly)


def _calling(function: Any, helpers: dict[str, Any]) -> FunctionType:
    """Return a copy of `function` that calls these compiled helpers."""
    scope = function.__globals__ | helpers
    copy = FunctionType(function.__code__, scope, function.__name__, function.__defaults__, function.__closure__)
    copy.__module__ = function.__module__
    copy.__qualname__ = function.__qualname__
    return copy
