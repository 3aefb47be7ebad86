"""Shrink a failing trial."""
