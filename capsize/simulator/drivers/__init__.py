"""Raft libraries as the simulator sees them: a program, a WebAssembly module, or the reference Raft."""
