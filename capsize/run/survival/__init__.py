"""At the end of a run: ask all nodes the same queries, and take steps that must not change their answers."""
