"""Sets and counters on which nodes agree some day; logs with offsets; ids and echoes."""

from collections.abc import Callable
from typing import Any

import pytest

from capsize.checker.workloads.eventual import everything_arrives, everything_is_counted
from capsize.checker.workloads.log import nothing_is_skipped
from capsize.errors import HistoryError
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.workloads.answers import never_twice, says_the_same

END = {"final": True}


def history(*told: tuple[Any, ...]) -> History:
    """Return the operations (node, f, value, outcome, result[, meta]), one after the other, all on key x."""
    return History.of([
        Operation(at, f, "x", value, 2 * at, None if outcome == "info" else 2 * at + 1, outcome, result, node=node,
                  meta=more[0] if more else {})
        for at, (node, f, value, outcome, result, *more) in enumerate(told)
    ])  # fmt: skip


def both(f: str, *results: Any) -> list[tuple[Any, ...]]:
    return [(f"n{at}", f, None, "ok", result, END) for at, result in enumerate(results, 1)]


ADDED = [("n1", "add", 1, "ok", None), ("n2", "add", 2, "info", None), ("n2", "add", 3, "fail", None)]
SENT = [("n1", "send", 7, "ok", 0), ("n1", "send", 8, "ok", 1), ("n2", "send", 9, "info", None)]


@pytest.mark.parametrize(
    ("check", "told", "names"),
    [
        (everything_arrives, [*ADDED, *both("read", (1,), (1,))], []),
        (everything_arrives, [*ADDED, *both("read", (2, 1), (1, 2))], []),  # what was not answered may be in
        (everything_arrives, [*ADDED, ("n2", "read", None, "ok", ()), *both("read", (1,), (1,))], []),  # not yet there
        (everything_arrives, [*ADDED, *both("read", (1,), ())], ["lost-element"]),
        (everything_arrives, [*ADDED, *both("read", (1, 2), (1,))], ["lost-element"]),  # it was in after all
        (everything_arrives, [*ADDED, *both("read", (1, 1), (1,))], ["duplicate-element"]),
        (everything_arrives, [*ADDED, *both("read", (1, 3), (1, 3))], ["dirty-read"] * 2),
        (everything_arrives, [*ADDED, *both("read", (1, 4), (1, 4))], ["garbage-read"] * 2),
        (
            everything_arrives,
            [*ADDED, ("n2", "add", 1, "fail", None), *both("read", (1,))],
            [],
        ),  # refused the second time
        (everything_arrives, [*ADDED, *both("read", (True,))], ["garbage-read", "lost-element"]),  # true is not 1
        (everything_arrives, [*ADDED, *both("read", None)], ["lost-element"]),
        (everything_is_counted, [*ADDED, *both("read", 1, 1)], []),
        (everything_is_counted, [*ADDED, *both("read", 1.0)], []),
        (everything_is_counted, [*ADDED, *both("read", "1")], ["garbage-read"]),
        (everything_is_counted, [*ADDED, *both("read", 3, 3)], []),
        (everything_is_counted, [*ADDED, *both("read", 2, 2)], ["double-increment"] * 2),
        (everything_is_counted, [*ADDED, *both("read", 0, 0)], ["lost-increment"] * 2),
        (everything_is_counted, [*ADDED, *both("read", 1, 3)], ["diverged-reads"]),
        (everything_is_counted, [("n1", "add", -5, "info", None), ("n1", "add", 2, "ok", None), *both("read", -3)], []),
        (nothing_is_skipped, [*SENT, *both("read", ((0, 7), (1, 8)), ((0, 7), (1, 8)))], []),
        (nothing_is_skipped, [*SENT, ("n2", "poll", None, "ok", ((1, 8), (5, 9)), {"from": 1})], []),  # may be sparse
        (nothing_is_skipped, [*SENT, ("n2", "poll", None, "ok", ((1, 8),))], ["lost-element"]),
        (nothing_is_skipped, [*SENT, *both("read", ((0, 7),))], ["lost-element"]),
        (nothing_is_skipped, [*SENT, ("n2", "poll", None, "ok", ((1, 8), (0, 7)))], ["out-of-order"]),
        (nothing_is_skipped, [*SENT, ("n2", "poll", None, "ok", ((0, 9),))], ["reused-offset"]),
        (nothing_is_skipped, [*SENT, ("n2", "poll", None, "ok", ((0, 7), (1, 8), (2, 7)))], ["duplicate-element"]),
        (nothing_is_skipped, [*SENT, ("n2", "assign", None, "ok", 2)], []),
        (nothing_is_skipped, [*SENT, ("n2", "assign", None, "ok", 3)], ["garbage-read"]),
        (never_twice, [("n1", "generate", None, "ok", 1), ("n2", "generate", None, "ok", "1")], []),
        (never_twice, [("n1", "generate", None, "ok", 1), ("n2", "generate", None, "ok", 1)], ["duplicate-id"]),
        (says_the_same, [("n1", "echo", "a", "ok", "a"), ("n1", "echo", "b", "info", None)], []),
        (says_the_same, [("n1", "echo", "a", "ok", "b")], ["wrong-echo"]),
    ],
)
def test_a_history_is_accused_of_what_is_wrong_with_it_and_of_nothing_else(
    check: Callable[[History], Any], told: list[tuple[Any, ...]], names: list[str]
) -> None:
    assert [anomaly.name for anomaly in check(history(*told))] == names


@pytest.mark.parametrize(
    ("check", "told", "says"),
    [
        (everything_arrives, [*ADDED, *both("read", "1")], "read has 1; expected a list of elements"),
        (everything_is_counted, [("n1", "add", "5", "ok", None)], "add has 5; expected a whole number"),
        (everything_is_counted, [("n1", "add", None, "info", None)], "add has nil; expected a whole number"),
        (
            nothing_is_skipped,
            [*SENT, ("n2", "poll", None, "ok", (7, 8))],
            r"answered \[7 8\]; expected \[offset",
        ),
        (nothing_is_skipped, [("n1", "send", 7, "ok", "0")], "a send was answered 0; expected an offset"),
    ],
)
def test_an_answer_that_is_not_understood_is_refused(
    check: Callable[[History], Any], told: list[tuple[Any, ...]], says: str
) -> None:
    with pytest.raises(HistoryError, match=says):
        list(check(history(*told)))
