"""Whether queries answer the same on every node, and after steps that must not change the state."""
