"""Random histories: every checker against an oracle that shares no code with it, and against itself.

A failure prints the seed and the history. `bench/fuzz.py` runs a million.
"""

from collections import Counter

import pytest

from .fuzz import COSTLY, JUDGES, UNANSWERED, compare


@pytest.mark.slow
@pytest.mark.parametrize("name", JUDGES)
@pytest.mark.parametrize("times", [200, pytest.param(1_220, marks=pytest.mark.long)])
def test_a_checker_agrees_with_its_oracle(name: str, times: int) -> None:
    times = max(40, times // 10) if name in COSTLY else times
    seen = Counter(word for number in range(times) for word in compare(name, f"{name}/{number}"))
    assert seen["invalid"] > times // 50 - 3, seen
    assert seen["valid"] > times // 10, seen
    assert seen["undecided"] <= times // 50, seen
    assert seen[UNANSWERED] > times // 4 or name in ("polled", "dumped", "replicas"), seen
    assert seen["unique-values"] > times // 4 or "unique" not in name, seen
