"""Does the cluster serve? What it owes, the probes that ask for it, and how long capsize waits."""
