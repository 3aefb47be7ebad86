"""Logs with one row for each operation, or for each call and answer: CSV, other separators, JSON objects."""
