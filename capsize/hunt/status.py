"""The status line of a hunt."""

from collections import Counter
from collections.abc import Sequence

from capsize.analysis.coverage_point import CoveragePoint
from capsize.hunt.state import CurvePoint
from capsize.text.formatting import count

MIN_RUNS_FOR_ESTIMATE = 20
RECENT_RUNS = 100


def status_line(
    runs: int,
    findings: int,
    situations: Counter[CoveragePoint],
    curve: Sequence[CurvePoint],
    covered: str | None = None,
) -> str:
    """Return the progress in one line, with an estimate of when the next new situation comes.

    `situations` has the number of runs that reached each situation. `covered` is the coverage of the generated
    scenarios.

    >>> status_line(30, 1, Counter(a=30, b=1, c=1), [])
    '30 runs · 1 finding · 3 situations · the next new one in about 15 runs'
    """
    coverage = count(len(situations), "situation")
    earlier = [point for point in curve if point.runs <= runs - RECENT_RUNS]
    if earlier:
        coverage += f", {len(situations) - earlier[-1].situations} new in the last {RECENT_RUNS} runs"
    parts = [count(runs, "run"), count(findings, "finding"), *([covered] if covered else []), coverage]
    if runs >= MIN_RUNS_FOR_ESTIMATE:
        seen_once = list(situations.values()).count(1)  # Good-Turing estimate of unseen situations
        after = round(runs / seen_once) if seen_once else runs
        parts.append("a new one in each run" if after <= 1 else f"the next new one in about {after:,} runs")
    return " · ".join(parts)
