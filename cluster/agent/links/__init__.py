"""The network of a node: cut links, probes, and the relay."""
