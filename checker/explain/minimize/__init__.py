"""Reduce an impossible history to a small witness."""
