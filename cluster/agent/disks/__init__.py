"""The data disk of a node, and what faults do to it."""
