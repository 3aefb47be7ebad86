"""Faults at crash points: before or after a file operation that capsize's own disk sees."""
