"""The end of a run: what was not tested, in few lines."""

from pathlib import Path

from capsize.history.suite_record import Result, ResultRow, SuiteRecord
from capsize.report.suite_text import suite_lines
from capsize.report.untested import untested_lines


def screen(*rows):
    record = SuiteRecord("run", "raft", "register", 1, "capsize run", "", "", tests=rows, exit_code=0)
    return suite_lines(record, Path())


def passed(number):
    return [ResultRow(f"test-{each}", Result.PASSED, tries=1) for each in range(number)]


def test_skips_are_grouped_by_reason_with_the_largest_group_first():
    rows = [ResultRow("join", Result.SKIPPED, "needs the hook `members`")]
    rows += [ResultRow(name, Result.SKIPPED, "needs the hook `snapshot`") for name in "abcd"]
    rows += [ResultRow("vote", Result.MISSED, "n1 had won"), ResultRow("last", Result.LEFT)]
    assert untested_lines(rows) == [
        "  skipped 4 tests need the hook `snapshot` · a, b, c …",
        "  skipped 1 test needs the hook `members` · join",
        "  missed  1 test: n1 had won · vote",
        "  left    1 test · last",
    ]


def test_conditions_that_the_server_could_not_take_are_grouped_by_reason():
    rows = [
        ResultRow(
            "a+large+odd", Result.PASSED, skipped_conditions={"large": "it takes no texts", "odd": "it takes no texts"}
        ),
        ResultRow("b+large+stopped", Result.PASSED, skipped_conditions={"large": "it takes no texts"}),
    ]
    assert untested_lines(rows) == ["  without +large, +odd in 2 tests: it takes no texts"]


def test_a_test_that_is_skipped_for_its_conditions_is_listed_once():
    row = ResultRow("a+large", Result.SKIPPED, "it takes no texts", skipped_conditions={"large": "it takes no texts"})
    assert untested_lines([row]) == ["  skipped 1 test: it takes no texts · a+large"]


def test_many_passes_are_only_counted():
    assert len(screen(*passed(75))) == 1
    assert len(screen(*passed(3))) == 4


def test_a_pass_is_listed_if_another_try_saw_more_than_a_miss():
    missed = ResultRow("a", Result.PASSED, tries=2, other_tries=("try 1 missed: too late",), missed_tries=1)
    stalled = ResultRow("b", Result.PASSED, tries=2, other_tries=("try 1 failed: majority-stalled",))
    text = "\n".join(screen(*passed(75), missed, stalled))
    assert "try 1 failed: majority-stalled" in text
    assert "too late" not in text


def test_hundreds_of_misses_fit_on_a_screen():
    lines = screen(*(ResultRow(f"test-{each}", Result.MISSED, f"reason {each}") for each in range(300)))
    assert len(lines) == 10
    assert "292 further reasons" in lines[-1]
