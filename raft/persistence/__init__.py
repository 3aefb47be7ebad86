"""Stable storage: metadata, log segments and snapshots."""
