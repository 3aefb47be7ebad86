"""Simulates anybody's Raft library in virtual time (docs/simulate.md): time, disks, network, clients and faults.

    core       the interface to a core: events in, effects out; `Driver` speaks it with a program
    reference  the reference Raft as a core in this process
    wasm       the host of a core with goroutines, compiled to WebAssembly
    run        one run: the loop that carries out events and effects in virtual time
    node       what the simulator knows about a node: its clock, and what waits for it
    disk       keeps what nodes write, and loses what they did not sync
    files      files on such a disk, for a core that brings its own storage
    network    loses, delays, doubles and reorders messages; cuts links
    clients    send requests and record a history
    nemesis    carries out a schedule
    orders     the operator: changes of members, snapshots, transfers
    successes  counts which kinds of requests succeeded
    drawing    draws a run from its seed
    script     the text of a script; `scripted` plays it, with one of the `single_faults`
    judge      the verdict on a finished run
    crash_output names a crash
    many       carries out many runs side by side in one driver

A seed repeats exactly: no code here reads a clock, and every draw comes from a named stream of the seed.
"""
