"""Runs a Raft with goroutines as a core: a Go program, compiled to WebAssembly (docs/how-to/simulate-goroutines.md).

    compiled     checks and compiles `driver.wasm`, and returns the command that hosts it
    signals      removes its wait for signals, which would never sleep
    preemption   lets goroutines stop at the library's locks, atomic operations and channel operations
    binary       the module's format, for these two
    __main__     that command: speaks the protocol of a driver
    incarnation  one instance of the module: a node from its boot to its crash
    wasi.wat     its clock, randomness and idle wait
    file_calls   its files, on the simulated disk

Go's runtime has one thread there, and takes time and randomness from its host, so a run repeats exactly.
"""
