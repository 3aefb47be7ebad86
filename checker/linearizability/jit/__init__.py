"""Compiles the kernels with Numba, and caches their machine code. The only part of the checkers that uses files."""
