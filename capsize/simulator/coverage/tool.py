"""Runs a program of Go or LLVM."""

import subprocess
from pathlib import Path

from capsize.errors import UsageError

TIMEOUT_S = 600
"""Go compiles `covdata` at its first use."""


def run_tool(*argv: str | Path, cwd: Path | None = None) -> str:
    """Return the program's output. Raises UsageError with the first line of its error."""
    try:
        done = subprocess.run(argv, capture_output=True, text=True, check=False, cwd=cwd, timeout=TIMEOUT_S)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise UsageError(f"--coverage: cannot run {argv[0]}: {error}") from None
    if done.returncode != 0:
        reason = done.stderr.strip().partition("\n")[0] or f"exit code {done.returncode}"
        raise UsageError(f"--coverage: {argv[0]} failed: {reason}")
    return done.stdout
