"""Refuse a log whose verdict depends on a reading that the user has not settled."""
