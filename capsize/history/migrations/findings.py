"""Translate the file of a finding."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def migrate_finding(stored: Mapping[str, Any]) -> dict[str, Any]:
    """Return a finding as today's release writes it."""
    finding = dict(stored)
    if finding.pop("aim", "") not in ("", "none"):  # its rate was measured under a load that is gone
        finding |= {"came_back": 0, "tries": 0}
    return finding
