"""One anomaly: its operations as bars, its cycle, and the difference as a table."""
