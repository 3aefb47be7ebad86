"""Checks that only a simulation allows. They record facts, from which `analysis/simulation/` makes the verdict."""
