"""The result of one run or one checked history, for JUnit files and CI summaries."""

from collections.abc import Sequence
from dataclasses import dataclass

from capsize.diagnosis.root_cause import find_root_cause
from capsize.history.verdict import Verdict, validity_name
from capsize.report.text import anomaly_line, problems
from capsize.text.formatting import visible

MAX_EXPLAINED = 20


@dataclass(frozen=True, slots=True)
class Result:
    """One run or history: its verdict, or the error if there is none. Writers must escape the texts."""

    suite: str
    name: str
    verdict: Verdict | None = None
    error: str = ""
    seconds: float = 0.0
    repeat: str = ""
    folder: str = ""
    report: str = ""
    facts: Sequence[tuple[str, str]] = ()
    """Words for the table: seed, operations, faults …"""
    ignored: bool = False
    """Whether `--ignore` lets this invalid run pass."""
    skipped: str | None = None
    """Why a test proves nothing: it was skipped, missed, or played without evidence."""
    problem: str | None = None
    """What is wrong with a test, in one line."""
    anomaly: str | None = None
    rule: str | None = None
    """The rule of Raft that a failed test is for."""
    other_tries: Sequence[str] = ()
    """The result and the reason of each try of a test that does not count."""
    tests: Sequence[Result] = ()
    """The result of each test of a run."""

    @property
    def word(self) -> str:
        """valid, invalid, ignored, unknown, skipped or error."""
        if self.skipped is not None:
            return "skipped"
        if self.ignored:
            return "ignored"
        return "error" if self.verdict is None else validity_name(self.verdict.valid)

    @property
    def headline(self) -> str:
        """The first problem in one line, or ""."""
        if (own := self.skipped or self.problem) is not None:
            return visible(own, 600)
        if self.verdict is None or self.verdict.valid is not False or not self.verdict.anomalies:
            return visible(next(iter(self.reasons()), ""), 600)
        root_cause, others = find_root_cause(self.verdict), len(self.verdict.anomalies) - 1
        return visible(
            anomaly_line(root_cause.order[0], root_cause.sentence) + (f" (and {others} more)" if others else ""), 600
        )

    def reasons(self) -> list[str]:
        """Return all problems in lines, the most severe first."""
        if self.skipped is not None:
            return []
        lines = [self.error] if self.verdict is None else problems(self.verdict, in_full=MAX_EXPLAINED, rest="")
        rule = [] if self.rule is None else [f"rule: {self.rule}"]
        return [visible(line, 2000) for line in (*lines, *rule)]
