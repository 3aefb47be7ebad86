"""The hot loops of the engines. Each runs as plain Python or compiled."""
