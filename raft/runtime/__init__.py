"""Run the core as a server: sockets, the disk's thread, the configuration file, the trace file, and a client."""
