"""What runs the core as a server: sockets, the disk's thread, its configuration file, its trace, and a client."""
