"""Deterministic simulation of any Raft library: virtual time, disks, network, clients and faults.

See docs/how-to/simulate-a-library.md.

Each group imports only from the groups below it.

    generator  generates the settings and the schedule of a run from its seed
    determinism  checks that a core gives the same answers to the same events
    batch      executes many runs side by side in one core
    scripts/   runs that follow a script, with at most one fault

    run        connects the parts of one run, and leads it through its phases
    nemesis/   injects and heals faults, and sends admin requests
    clients    send requests, and record the history

    world      the event queue and the nodes; executes the effects that cores return
    recorder   turns what cores report into trace events
    network    loses, delays, duplicates and reorders messages; cuts links
    node       the state of one node: its clock, its inbox, its failpoints
    disk       keeps what a node writes, and loses what it did not sync
    files      files on such a disk, for a core that brings its own storage
    settings   the parameters of a run

`checks/` watches a run while it lasts, and hands its facts to the checkers in `analysis/`.
`drivers/` connects Raft libraries to the simulator: a program, a WebAssembly module, or the reference Raft.

A seed repeats exactly within one release: no code here reads a clock, and every random number comes from a named
stream of the seed.
"""
