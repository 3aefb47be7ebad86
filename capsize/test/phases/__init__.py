"""The phases of a test after its start: the load, and the ending."""
