"""The terminal, the page of the run, the report and the issue open a failure with the same facts."""

import html
import json
import re
import shutil
from dataclasses import replace

import pytest
from scripted_runs import play, record_of
from service_events import CUT, fault, judged, stalled

from capsize.diagnosis.broken_rule import FRESH, KEEPS, SERVES, broken_rule
from capsize.diagnosis.catalog import CATALOG
from capsize.history import store
from capsize.history.suite_record import Result, ResultRow
from capsize.history.verdict import Anomaly
from capsize.nemesis.rules import RULES, Caught, rules_of
from capsize.report.stored_run import StoredRun

SAYS = {rule.id: rule.says for rule in RULES}
LARGE = {"name": "large", "says": "with values of 256 KB", "skipped": None}


def outputs(root, capsys, test):
    record = record_of(root)
    folder = root / next(row.folder for row in record.tests if row.name.startswith(test))
    page = (root / "suites" / f"{record.name}.html").read_text().partition('id="failures"')[2].partition("</section")[0]
    report = (folder / store.REPORT).read_text().partition("<header")[2].partition("</header>")[0]
    texts = [html.unescape(re.sub(r"<[^>]*>", "", each)) for each in (page, report)]
    texts += [capsys.readouterr().out.partition("INVALID  3 tests")[0], (folder / store.ISSUE).read_text()]
    return [" ".join(text.split()) for text in texts]


@pytest.mark.slow
def test_all_four_have_the_anomaly_the_expected_value_the_rule_and_the_conditions(tmp_path, build, capsys):
    source = build(tmp_path / "source", "invalid", pace_s=0.2)

    def change(name, finished):
        if not name.startswith("lost-tail"):
            return finished.verdict
        shutil.copy(source / store.HISTORY, finished.folder)
        run = store.read_json(finished.folder / store.RUN)
        run |= {"conditions": [LARGE]}
        store.write_json(finished.folder / store.RUN, run)
        return StoredRun.read(source).verdict

    assert play(tmp_path / "store", "run --conditions large", change=change) == 1
    for text in outputs(tmp_path / "store", capsys, "lost-tail"):
        assert re.search("|".join(name for name in CATALOG if "-" in name), text)[0] == "lost-write"
        assert "that 90002 was written to key lost" in text
        assert KEEPS in text
        assert re.search(r"[Pp]layed ?with values of 256 KB", text)


def test_a_new_failure_comes_before_an_ignored_one(tmp_path, capsys):
    assert play(tmp_path, "run --ignore lost-write", {"restart": ["lost-write dirty-read"]}, change=unchanged) == 1
    for text in outputs(tmp_path, capsys, "restart"):
        assert "lost-write" not in text.partition("dirty-read")[0]
        assert "dirty-read" in text


def unchanged(_name, finished):
    return finished.verdict


def test_stalls_under_other_faults_are_other_failures_and_each_gets_a_screen(tmp_path, capsys):
    cut, killed = judged(CUT, stalled()), judged(fault("kill", ["n1"], 5, 20), stalled())
    verdicts = {"restart": killed, "lost-tail": cut, "second-term": cut}
    assert play(tmp_path, "run", change=lambda name, _: verdicts[name]) == 1
    failures = {rows[0].failure: [row.name for row in rows] for rows in record_of(tmp_path).failures()}
    assert failures == {
        "majority-stalled during kill, with a leader": ["restart"],
        "majority-stalled during partition, with a leader": ["lost-tail", "second-term"],
    }
    assert capsys.readouterr().out.count("INVALID  No write succeeded") == 2


def test_the_same_anomaly_gets_a_screen_for_each_rule_that_it_breaks(tmp_path, capsys):
    def after_a_kill(name, finished):
        lines = [{"capsize": "history", "version": 1}, *fault("kill", ["n1"], 0, 1)]
        (finished.folder / store.HISTORY).write_text("".join(f"{json.dumps(line)}\n" for line in lines))
        return replace(finished.verdict, figures={**finished.verdict.figures, "scenarios": {"reached": [name]}})

    assert play(tmp_path, "run", {"restart": ["lost-write"], "lost-tail": ["lost-write"]}, change=after_a_kill) == 1
    first, second = (row for (row,) in record_of(tmp_path).failures())
    assert (first.failure, second.failure) == ("lost-write", "lost-write")
    screens = " ".join(capsys.readouterr().out.split())
    assert first.rule != second.rule
    assert all(f"test {row.name} rule {row.rule}" in screens for row in (first, second))


def test_a_known_bug_is_one_failure_whichever_rule_it_breaks():
    rows = [ResultRow(rule, Result.FAILED, anomaly="lost-write", known_bug="old", rule=rule) for rule in (FRESH, KEEPS)]
    assert rows[0].failure_key == rows[1].failure_key


@pytest.mark.parametrize(
    ("anomaly", "test", "rule"),
    [
        ("majority-stalled", "lagging-follower", SERVES),
        ("majority-stalled", "members:leader-restarts", SAYS["leader-leaves"]),
        ("stale-read", "old-leader:cut-off", SAYS["read-confirms-leader"]),
        ("lost-write", "old-leader:cut-off", SAYS["log-matching"]),
        ("stale-read", "election:split", SAYS["count-real-votes"]),
        ("stale-read", "old-leader:useless", FRESH),
        ("term-forgotten", "lagging-follower", SAYS["durable-vote"]),
        ("crashed", "lagging-follower", None),
        ("voters-differ", "restart", None),
        ("expectation-failed", "restart", None),
    ],
)
def test_a_failure_has_the_rule_of_its_test_only_if_that_explains_it(anomaly, test, rule):
    assert broken_rule(Anomaly(anomaly, ()), [test]) == rule


def test_a_mutant_that_stalls_has_the_rule_that_its_test_is_written_for():
    pairs = [(rule, each) for rule in RULES for each in rule.mutants if isinstance(each, Caught)]
    stalls = [(rule, each) for rule, each in pairs if each.mutant.startswith("stall.") and rule in rules_of(each.test)]
    assert stalls
    for _, caught in stalls:
        assert broken_rule(Anomaly("majority-stalled", ()), [caught.test]) != SERVES, caught


def test_every_anomaly_of_the_catalog_can_be_asked_for_its_rule():
    assert {broken_rule(Anomaly(name, ()), ["restart"]) for name in CATALOG} >= {SERVES, SAYS["one-vote"], None}
