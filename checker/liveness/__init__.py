"""A majority that works must serve."""
