"""The timeline of the whole run: faults, nodes and operations."""
