"""Checks a simulated run from its facts, which come from the simulator's memory or from the run's folder."""
