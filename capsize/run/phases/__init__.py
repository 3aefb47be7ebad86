"""The phases of a run after its start: the load, and the steps of its end."""
