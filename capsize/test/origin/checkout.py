"""Asks git about the checkout from which this capsize runs."""

import subprocess
from pathlib import Path


def ask_git(checkout: Path, *words: str) -> str | None:
    """Return the output of a git command in `checkout`; None if it fails, or if there is no git.

    git distrusts the checkout of another user, as under sudo. We trust it, because its code is what runs here.
    """
    argv = ["git", "-c", f"safe.directory={checkout.resolve()}", "-C", str(checkout), *words]
    try:
        return subprocess.run(argv, capture_output=True, text=True, timeout=5, check=True).stdout.strip()
    except OSError, subprocess.SubprocessError:
        return None
