"""Translate what earlier releases stored into today's form.

Only the loaders import this package; a contract in pyproject.toml lists them. A migration takes the JSON that was read,
and returns the JSON that capsize would write today. It never changes a file. tests/stored has files of every release.
"""
