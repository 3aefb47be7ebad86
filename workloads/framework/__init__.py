"""The base class of workloads, what they share, and how one is found by its name."""
