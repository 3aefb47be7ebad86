"""Jepsen's histories, as EDN or as printed text."""
