"""Generates the tests of `hunt` and `run --for`. `turns.py` is the entry."""
