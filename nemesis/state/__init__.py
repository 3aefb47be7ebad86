"""What the active faults currently do to nodes and links, and whether a quorum is left."""
