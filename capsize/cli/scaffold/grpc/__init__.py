"""What `capsize init` writes for a gRPC server: a client, and a class without bodies."""
