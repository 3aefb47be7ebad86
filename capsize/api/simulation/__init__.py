"""What `simulate` does: it chooses trials, runs them, and sums up their results."""
