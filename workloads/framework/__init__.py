"""What workloads are built from: the base class, objects on top of a map, shared values for `cas`, and loading."""
