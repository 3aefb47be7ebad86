"""The nodes' own events: their format, their order and clocks, and the replay of each node's state."""
