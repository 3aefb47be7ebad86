"""What `capsize check` does with its paths, and what it prints."""
