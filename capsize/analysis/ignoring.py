"""`--ignore`: the names by which a user can call a finding, and what is left of a verdict without it.

Hunts and simulations have many runs, so they pass over each run that shows an ignored finding. A single run, or one of
a campaign, passes only if all its anomalies are ignored: it must still fail for a new bug beside the known one.
"""

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from capsize.checker.cluster.expectations import EXPECTATION_FAILED, is_expectation
from capsize.history.verdict import Anomaly, Axis, Finding, Verdict

DID_NOT_RECOVER = "did-not-recover"
"""The name of broken liveness that no anomaly stands for."""
MAX_NAME = 255
"""A hunt makes a folder of each finding's name."""


def finding_name(anomaly: Anomaly) -> str:
    """Return the name that groups equal anomalies: crashes are equal if the servers' innermost errors are."""
    if anomaly.name == "violation" and "rule" in anomaly.details:
        return f"violation-{anomaly.details['rule']}"
    signature = anomaly.details.get("signature")
    if signature:
        words = re.findall(r"[A-Za-z]{3,}", str(signature))[:5]
        return f"{anomaly.name}-{'-'.join(words).lower()}"[:MAX_NAME].rstrip("-")
    return str(anomaly.details.get("invariant", anomaly.name))


def names_of(*anomalies: Anomaly) -> tuple[str, ...]:
    """Return all names for these anomalies: their own, those of their findings, and those of the known bugs."""
    known_bugs = (anomaly.known_bug.name for anomaly in anomalies if anomaly.known_bug is not None)
    own = [anomaly.name for anomaly in anomalies]
    own += [EXPECTATION_FAILED for anomaly in anomalies if is_expectation(anomaly)]
    return tuple(dict.fromkeys([*known_bugs, *map(finding_name, anomalies), *own]))


def first_ignored(ignore: Iterable[str], names: Iterable[str]) -> str | None:
    """Return the first word of `ignore` that is one of `names`, in any letter case.

    >>> first_ignored(["crashed", "i19"], ["I19", "unsafe-read"])
    'i19'
    """
    known = {name.casefold() for name in names}
    return next((word for word in ignore if word.casefold() in known), None)


@dataclass(frozen=True, slots=True)
class Ignored:
    """What `--ignore` makes of the verdict on one run. The verdict itself stays as it is."""

    names: tuple[str, ...]
    """The words of `--ignore` that the run showed."""
    left: tuple[str, ...]
    """The names of its other problems."""
    exit_code: int

    def __str__(self) -> str:
        """Return what was ignored and what follows from it; "" if nothing was."""
        if not self.names:
            return ""
        names = ", ".join(self.names)
        if self.left:
            return f"{names}, but not {', '.join(self.left)}: exit code {self.exit_code}"
        rest = {0: "nothing else is wrong", 2: "the rest is unknown"}.get(self.exit_code, "the rest is invalid")
        return f"{names}; {rest}: exit code {self.exit_code}"

    @classmethod
    def of(cls, verdict: Verdict, ignore: Sequence[str], *, excused: Collection[str] = ()) -> Ignored:
        """Return the result for `verdict`. If nothing else is wrong, the other checks decide: valid or unknown.

        `excused` names the checkers whose doubts about the coverage do not count.
        """
        if verdict.valid is not False:
            return cls((), (), verdict.exit_code)
        rest = {axis: Finding(verdict.apart_from_anomalies(axis)) for axis in verdict.axes}
        if excused and all(checker in excused for _, checker in verdict.reasons(Axis.COVERAGE)):
            rest[Axis.COVERAGE] = Finding(True)
        problems = [(anomaly.name, names_of(anomaly)) for anomaly in verdict.anomalies]
        if Axis.LIVENESS in rest and rest[Axis.LIVENESS].valid is False:
            problems.append((DID_NOT_RECOVER, (DID_NOT_RECOVER,)))
            rest[Axis.LIVENESS] = Finding(True)
        words = [(name, first_ignored(ignore, names)) for name, names in problems]
        ignored = tuple(dict.fromkeys(word for _, word in words if word is not None))
        left = tuple(dict.fromkeys(name for name, word in words if word is None))
        return cls(ignored, left, verdict.exit_code if left else Verdict(verdict.checker, rest).exit_code)
