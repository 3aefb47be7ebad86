"""A system under test on real nodes.

cluster    starts the system on all nodes, finds its leader, heals and stops it
node       one host of the cluster; `link_quality` describes its links, `file_transfer` copies files
system     the base class of adapters; `client` is the base class of their clients

systems/   the adapters that come with capsize     loading/    finds, checks and wraps adapters
backends/  create nodes, and clean up              protocols/  building blocks for clients
agent/     the program that runs on each host      disk/       the FUSE disk of a node
network/   links between nodes                     fetch/      downloads and builds a system's programs
"""
