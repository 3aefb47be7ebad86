"""Many runs: campaigns, hunts, shrinking and bisecting."""

from __future__ import annotations

from capsize.campaign.matrix import RunOutcome, execute, matrix, where

__all__ = ["RunOutcome", "execute", "matrix", "where"]
