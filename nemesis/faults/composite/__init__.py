"""Faults that consist of several steps. Each provokes one specific state of Raft."""
