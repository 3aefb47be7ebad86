"""Scenarios: plain functions of a `Session` that arrange one situation, and then look at the node that it has hit."""
