"""Histories of others and of their tests, with the levels that they are known to have."""

import random
from dataclasses import replace

import pytest
from others import DATA, needs_histories

from capsize.checker.transactions import Level, check_transactions, parse_level
from capsize.history import History
from capsize.history.formats import read_history
from capsize.history.operation import Operation

STRONGEST = {
    "elle/huge-scc.edn": ["strong-session-serializable", "strong-monotonic-read-committed"],
    "elle/si-without-g-single.edn": ["strong-session-snapshot-isolation", "strong-monotonic-read-committed"],
    "elle/paper-example.edn": ["prefix", "strong-monotonic-read-committed"],
    "elle-cli/list-append-gh-30.edn": ["strong-snapshot-isolation"],
}
AWDIT = {
    "none": [False, False, False], "read-committed": [True, False, False], "read-atomic": [True, True, False],
    "causal": [True, True, True],
}  # fmt: skip
"""Its folders, and whether the three levels hold that it knows."""


@pytest.mark.slow
@needs_histories
def test_histories_of_registers_have_the_levels_that_another_checker_found() -> None:
    paths = sorted((DATA / "awdit").rglob("*.txt"))
    assert paths
    names = ("monotonic-read-committed", "read-atomic", "causal")
    for path in paths:
        levels = check_transactions(read_history(path)).figures["levels"]
        known = AWDIT[path.relative_to(DATA / "awdit").parts[0]]
        assert [levels[str(Level(name, "session"))] for name in names] == known, path


@pytest.mark.slow
@pytest.mark.parametrize("name", STRONGEST)
@needs_histories
def test_the_strongest_levels_of_histories_that_others_test_with(name: str) -> None:
    assert check_transactions(read_history(DATA / name)).figures["strongest"] == STRONGEST[name]


@pytest.mark.long
@pytest.mark.slow
@needs_histories
def test_one_stale_read_is_all_that_is_wrong_with_ten_thousand_transactions() -> None:
    verdict = check_transactions(read_history(DATA / "elle/huge-scc.edn"), parse_level("strict-serializable"))
    (anomaly,) = verdict.anomalies
    assert (anomaly.name, len(anomaly.operations), anomaly.key) == ("stale-read", 2, 7)


@pytest.mark.slow
def test_an_order_is_found_for_writes_that_nobody_read_first() -> None:
    """Blind writes, and nothing told of time: the order of versions follows from who read what, or is looked for."""
    rng, held, count = random.Random(1), dict[int, int](), 300
    operations: list[Operation] = []
    for number in range(count):
        micro: list[tuple[str, int, int | None]] = []
        for part, key in enumerate(rng.sample(range(20), 4)):
            if part % 2:
                held[key] = 10 * number + part
            micro.append(("w" if part % 2 else "r", key, held.get(key)))
        asked = tuple((f, key, None if f == "r" else value) for f, key, value in micro)
        span = (2 * number, 2 * number + 1)
        operations.append(Operation(number % 5, "txn", None, asked, *span, "ok", tuple(micro), *span))
    history = History.of(operations)
    history.sessions_only = True
    assert check_transactions(history).figures["strongest"] == ["strong-session-serializable"]
    skewed = replace(operations[-1], result=tuple((f, key, value if f == "w" else None) for f, key, value in micro))
    history = History.of([*operations[:-1], skewed])
    history.sessions_only = True
    assert check_transactions(history).figures["levels"]["serializable"] is False


@pytest.mark.slow
def test_a_ring_of_a_thousand_writes_closed_by_one_read_is_found_among_many_milder_cycles() -> None:
    """Elle's test of a cycle that its search cannot show."""
    ring, skews = 1000, 2000
    operations: list[Operation] = []

    def add(*micro: tuple[str, object, object]) -> None:
        at = len(operations)
        asked = tuple((f, key, None if f == "r" else value) for f, key, value in micro)
        operations.append(Operation(at, "txn", None, asked, at, 10**6 + at, "ok", micro, at, 10**6 + at))  # type: ignore[arg-type]

    add(("append", "r0", 1), ("append", "z", 1))
    for number in range(1, ring - 1):
        add(("r", f"r{number - 1}", (1,)), ("append", f"r{number}", 1))
    add(("r", f"r{ring - 2}", (1,)), ("r", "z", ()))
    for number in range(skews):
        add(("r", f"a{number}", ()), ("append", f"b{number}", 1))
        add(("r", f"b{number}", ()), ("append", f"a{number}", 1))
    verdict = check_transactions(History.of(operations), parse_level("snapshot-isolation"))
    assert [(anomaly.name, len(anomaly.operations)) for anomaly in verdict.anomalies] == [("read-skew", ring)]
