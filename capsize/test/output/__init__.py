"""What a test leaves for its user: its folder in the store, its results, and its progress."""
