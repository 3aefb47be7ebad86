"""The result of one check of `capsize doctor`."""

from dataclasses import dataclass
from typing import Literal

Grade = Literal["good", "bad", "note", "skipped"]


@dataclass(frozen=True, slots=True)
class CheckResult:
    """One sentence from one check. Bad means that the adapter must change."""

    check: str
    verdict: Grade
    message: str
    lines: tuple[str, ...] = ()
    """Shown below the message, such as a sequence of operations."""


def good(check: str, message: str) -> CheckResult:
    """Return the result of a check that passed."""
    return CheckResult(check, "good", message)


def bad(check: str, message: str) -> CheckResult:
    """Return a mistake of the adapter; `message` tells what to do."""
    return CheckResult(check, "bad", message)


def note(check: str, message: str) -> CheckResult:
    """Return something worth knowing that is not a mistake of the adapter."""
    return CheckResult(check, "note", message)


def skipped(check: str, message: str) -> CheckResult:
    """Return why a check was skipped."""
    return CheckResult(check, "skipped", message)
