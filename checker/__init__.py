"""Checkers of histories, traces and clusters. They are pure: no clock, no randomness, no I/O (but for `jit`).

linearizability/  the engines; `models/` has the sequential specifications, `online` checks a history as it grows
sequential/       sequential consistency of registers
transactions/     isolation levels
workloads/        watches, logs, eventual consistency and revisions
invariants/       Raft's invariants, on traces
liveness/         a working majority must serve
cluster/          crashes, durability, replicas, and the health of a run
explain/          the smallest witness of an anomaly, and its name

`checker` is the interface of all of them, `budget` limits their work.
"""
