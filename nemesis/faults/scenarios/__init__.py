"""Faults of several steps that each aim at one moment of Raft."""
