"""Warns that runs on one machine may have caused each other's failure. capsize cannot see all that they share."""

from pathlib import Path

from capsize.report.stored_run import StoredRun
from capsize.test.plan.missing_hooks import is_users_own

PARALLEL_NOTE = "note      several runs ran at a time; if your servers share a fixed file or port, use --workers 1"


def may_have_shared(run: Path) -> bool:
    """Return whether a test that had company failed while the user's servers ran as local processes."""
    stored = StoredRun.read(run)
    is_local = stored.facts.child("backend").text("name") == "local"
    return stored.verdict.valid is False and is_local and is_users_own(stored.facts.child("config").text("system"))
