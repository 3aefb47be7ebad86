"""The status line of a hunt."""

from collections import Counter
from collections.abc import Sequence

from capsize.analysis.coverage_point import CoveragePoint
from capsize.hunt.state import CurvePoint
from capsize.text.formatting import count

MIN_TESTS_FOR_ESTIMATE = 20
RECENT_TESTS = 100


def status_line(
    tests: int,
    findings: int,
    situations: Counter[CoveragePoint],
    curve: Sequence[CurvePoint],
    covered: str | None = None,
) -> str:
    """Return the progress in one line, with an estimate of when the next new situation comes.

    `situations` has the number of tests that reached each situation. `covered` is the coverage of the generated
    scenarios.

    >>> status_line(30, 1, Counter(a=30, b=1, c=1), [])
    '30 tests · 1 finding · 3 situations · the next new one in about 15 tests'
    """
    coverage = count(len(situations), "situation")
    earlier = [point for point in curve if point.runs <= tests - RECENT_TESTS]
    if earlier:
        coverage += f", {len(situations) - earlier[-1].situations} new in the last {RECENT_TESTS} tests"
    parts = [count(tests, "test"), count(findings, "finding"), *([covered] if covered else []), coverage]
    if tests >= MIN_TESTS_FOR_ESTIMATE:
        seen_once = list(situations.values()).count(1)  # Good-Turing estimate of unseen situations
        after = round(tests / seen_once) if seen_once else tests
        parts.append("a new one in each test" if after <= 1 else f"the next new one in about {after:,} tests")
    return " · ".join(parts)
