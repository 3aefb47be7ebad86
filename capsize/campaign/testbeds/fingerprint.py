"""What a simulated finding was found with. Its trial repeats exactly, so if it passes later, something has changed."""

from __future__ import annotations

import hashlib
import shlex
import shutil
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from capsize.campaign.trial import TrialResult
from capsize.campaign.workers import digest

Fingerprint = Mapping[str, str]
GONE = "gone since the driver changed"


def fingerprint_of(command: str) -> Fingerprint:
    """Return digests of capsize and of the files that a driver's command line names: ./driver, core.py, driver.wasm."""
    files = hashlib.sha256()
    for index, argument in enumerate(shlex.split(command)):
        path = Path((shutil.which(argument) if index == 0 else None) or argument)
        with suppress(OSError):  # most arguments are not files
            if path.is_file():
                files.update(path.read_bytes())
    return {"driver": files.hexdigest()[:12], "capsize": digest()}


def why_gone(name: str, result: TrialResult, then: Fingerprint, now: Fingerprint) -> str | None:
    """Return why the repeated trial of the finding `name` passes; None if it does not.

    With the same capsize it must be the driver, also if only a file changed that the driver loads. Another capsize
    may call the same anomaly by another name.
    """
    if name in result.names:
        return None
    if then and (then.get("driver") != now["driver"] or then.get("capsize") == now["capsize"]):
        return GONE
    return None if result.alarms else "gone since capsize or the driver changed"
