"""What watches a cluster while it runs, and records what it sees."""
