"""Faults of several steps. Each is a function of `FaultSteps`, and provokes one state of Raft."""
