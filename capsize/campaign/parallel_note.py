"""Warns that runs on one machine may have caused each other's failure. capsize cannot see all that they share."""

from __future__ import annotations

from pathlib import Path

from capsize.report.stored_run import StoredRun
from capsize.run.plan.missing_hooks import is_users_own

PARALLEL_NOTE = "note      several runs ran at a time; if your servers share a fixed file or port, use --workers 1"


def may_have_shared(run: Path, workers: int) -> bool:
    """Return whether the user's servers ran as processes of this machine, beside those of other runs."""
    if workers <= 1:
        return False
    facts = StoredRun.read(run).facts
    return facts.child("backend").text("name") == "local" and is_users_own(facts.child("config").text("system"))
