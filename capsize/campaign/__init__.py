"""Many runs: campaigns, hunts, shrinking and bisecting."""

from __future__ import annotations

from capsize.campaign.matrix import LIBRARY_MODULE, RunOutcome, execute, matrix, where

__all__ = ["LIBRARY_MODULE", "RunOutcome", "execute", "matrix", "where"]
