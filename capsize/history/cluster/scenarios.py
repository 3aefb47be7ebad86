"""The scenarios of a recorded run."""

from __future__ import annotations

EVERY_NODE = "every-node"
"""The name under which the history has the last act of a default run."""
