"""A short search measures a rate that `replay` can use, before it makes the finding simpler."""

import pytest
from stand_in_bug import Bug, new_search, original, run_search
from table import Table

from capsize.finding.rate import Tally
from capsize.finding.shrink.destination import Destination
from capsize.finding.shrink.session import Shrinking
from capsize.finding.sources import finding_of_run
from capsize.history import store


@pytest.mark.parametrize("seconds", range(45, 200, 10))
@pytest.mark.parametrize("conditions", ["", "large,past,stopped"])
def test_a_search_with_time_for_five_failures_needs_few_clean_runs(seconds, conditions):
    bug = Bug(1, "a", possible=lambda candidate: len(candidate.conditions) == len(whole.conditions))
    whole = original("abc", 6).with_options(conditions=conditions)
    search = new_search(bug, whole)
    assert run_search(search, bug, seconds).clean_runs_needed <= 5
    assert search.missing_failures == 0


def test_a_search_that_was_too_short_knows_what_is_missing_and_the_next_one_measures_it():
    bug, whole = Bug(1, "a"), original("abc", 6)
    short = new_search(bug, whole)
    assert (run_search(short, bug, 13).tally, short.missing_failures) == (Tally(1, 1), 3)
    seconds = (short.missing_failures + 1) * short.failure_s + 1
    assert run_search(new_search(bug, whole, short.log), bug, seconds).tally == Tally(4, 4)


@pytest.mark.parametrize(("seconds", "is_warned"), [(35, True), (120, False)])
def test_shrink_says_before_its_first_try_that_it_needs_longer(tmp_path, monkeypatch, seconds, is_warned):
    table, lines = Table(stop_after=1), []
    table.root = tmp_path
    run = table.execute(table.test(1, 1)).finished.folder
    store.write_json(run / store.RUN, store.read_json(run / store.RUN) | {"waits_s": {"run": {"the load": 12.0}}})
    monkeypatch.setattr("capsize.finding.shrink.session.PlayTest", lambda root: table)
    finding = finding_of_run(run, "lost-write")
    session = Shrinking(run, finding, Destination.choose(run / "finding.json", finding), tmp_path, lines.append)
    with pytest.raises(KeyboardInterrupt):  # the table ends the first try
        session.shrink(seconds, "1")
    assert any("--for 90s" in line for line in lines) == is_warned
