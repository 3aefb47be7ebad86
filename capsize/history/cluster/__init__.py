"""What a history records about the cluster rather than its clients: faults, polled status, upgrades and rollbacks."""
