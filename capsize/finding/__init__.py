"""A finding: a failure, the way to cause it, and how often that works."""
