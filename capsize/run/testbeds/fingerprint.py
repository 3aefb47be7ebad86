"""What a simulated finding was found with. Its trial repeats exactly, so if it passes later, something has changed."""

from collections.abc import Mapping

from capsize.run.trial import TrialResult
from capsize.run.workers import digest
from capsize.test.origin.fingerprint import fingerprint_of_command

Fingerprint = Mapping[str, str]
GONE = "gone since the driver changed"


def fingerprint_of(command: str) -> Fingerprint:
    """Return digests of capsize, and of the driver that a command line starts."""
    return {"program": fingerprint_of_command(command), "capsize": digest()}


def has_other_driver(then: Fingerprint, now: Fingerprint) -> bool:
    """Return whether the driver is known to have changed since the stored fingerprint `then`."""
    return then.get("program") not in (None, now.get("program"))


def why_gone(name: str, result: TrialResult, then: Fingerprint, now: Fingerprint) -> str | None:
    """Return why the repeated trial of the finding `name` passes; None if it does not.

    With the same capsize it must be the driver, also if only a file changed that the driver loads. Another capsize
    may call the same anomaly by another name.
    """
    if name in result.names:
        return None
    if then and (has_other_driver(then, now) or then.get("capsize") == now["capsize"]):
        return GONE
    return None if result.alarms else "gone since capsize or the driver changed"
