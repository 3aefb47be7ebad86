"""Asks all nodes the same queries, and records their answers. `experiments/state.py` takes the steps in between."""
