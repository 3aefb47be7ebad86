"""Download or build the programs of a system, and keep them in a cache."""
