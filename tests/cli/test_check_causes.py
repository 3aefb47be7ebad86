"""`capsize check` gives a verdict before its explanation, and searches for a cause only to show or store it."""

import json
import time

import pytest

from capsize.api.checking.time_limit import check_with_time_limit
from capsize.checker.assumptions import table
from capsize.cli.check_output import check_and_print
from capsize.history.verdict import Axis, Finding, Verdict

STALE = "".join(
    f"{{:process 0 :type {kind} :f :{f} :value {value}}}\n"
    for f, value in (("write", 1), ("write", 2), ("read", 1))
    for kind in (":invoke", ":ok")
)


@pytest.mark.parametrize(
    ("files", "options", "searches"),
    [(1, {}, 1), (2, {}, 0), (2, {"as_json": True}, 2), (2, {"report": "reports"}, 2), (2, {"junit": "junit.xml"}, 2)],
)
def test_a_cause_is_sought_only_where_it_is_shown_or_stored(tmp_path, monkeypatch, capsys, files, options, searches):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("GITHUB_STEP_SUMMARY", raising=False)
    calls, search = [], table.try_assumptions
    monkeypatch.setattr(table, "try_assumptions", lambda *given, **named: calls.append(1) or search(*given, **named))
    paths = [tmp_path / f"run-{number}.edn" for number in range(files)]
    for path in paths:
        path.write_text(STALE)
    assert check_and_print(paths, **{"as_json": False, "quiet": True, **options}) == 1
    assert len(calls) == searches
    out = capsys.readouterr().out
    if options.get("as_json"):
        assert all("assumptions" in file["verdict"]["figures"] for file in json.loads(out)["files"])
    else:
        assert out.count("  stale-read") == files


def test_with_a_time_limit_an_invalid_verdict_does_not_wait_for_its_explanation(tmp_path):
    taken, marker = [], tmp_path / "taken"

    def check(budget, early):
        early(Verdict("bare", {Axis.SAFETY: Finding(False)}))
        while not marker.exists():  # the time limit ends this
            time.sleep(0.01)
        return Verdict("explained", {Axis.SAFETY: Finding(False)})

    def take(verdict):
        taken.append(verdict.checker)
        marker.touch()

    assert check_with_time_limit(check, None, 60, take=take).checker == "explained"
    assert taken == ["bare"]
