"""The summary of a failure: its rows, its one cause, its size, and foreign text in each output."""

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from markdown_it import MarkdownIt

from capsize.diagnosis.kinds import line
from capsize.diagnosis.logged import Logged
from capsize.history.columns import History
from capsize.history.operation import Operation
from capsize.history.store import write_json
from capsize.history.verdict import Anomaly, Axis, BugReference, Diagnosis, Facts, Finding, Verdict
from capsize.report.ci_result import Result
from capsize.report.issue import issue_of_page, issue_text
from capsize.report.junit import junit_xml
from capsize.report.stored_run import StoredRun, files_in
from capsize.report.summary import Summary, summarize
from capsize.report.summary_text import failure_lines
from capsize.report.text import render
from capsize.trace.logs.levels import Level

S = 10**9
WRITE = Operation(1, "write", 3, 7, 10 * S, 11 * S, "ok", node="n1")
READ = Operation(2, "read", 3, None, 50 * S, 51 * S, "ok", 6, node="n2")
LOST = Anomaly(
    "lost-write", ("7 is gone.",), (WRITE, READ), key=3, details={"wrong": {"process": 1, "call_ns": 10 * S}}
)
Event = dict[str, Any]


def nemesis(second: float, word: str, **value: Any) -> Event:
    return {"time_ns": int(second * S), "process": "nemesis", "type": "info", "f": word, "value": value}


def fault(name: str, node: str, second: int, *, landed: bool = True, **detail: Any) -> list[Event]:
    facts = {"id": second, "targets": [node], "fault": {"fault": name}}
    probe = nemesis(second, name, phase="probe", landed=landed, detail=detail, **facts)
    return [probe, nemesis(second + 0.5, name, phase="heal", **facts)]


def invalid(*anomalies: Anomaly, diagnosis: tuple[Diagnosis, ...] = ()) -> Verdict:
    return Verdict("run", {Axis.SAFETY: Finding(False)}, anomalies, diagnosis=diagnosis)


def summary_of(verdict: Verdict, *events: Event) -> Summary:
    history = History.from_events(sorted(events, key=lambda event: event["time_ns"]))
    return summarize(StoredRun.with_verdict(verdict), history)


def test_faults_and_leaders_stand_between_a_write_and_the_read_that_missed_it() -> None:
    lost = {"n1": {"files": {"raft.db": {"lost": 2, "size": [7000, 1000]}, "sparse": {"lost": 0, "size": [10**7, 0]}}}}
    shown = [*fault("kill", "n2", 4), *fault("power-loss", "n1", 20, lost=lost), nemesis(25, "leader", leader="n2")]
    early = [nemesis(1, "leader", leader="n1"), *fault("kill", "n2", 2), *fault("kill", "n1", 6)]
    others = [*fault("partition", "n1", 30, landed=False), *fault("kill", "n2", 60)]
    rows = summary_of(invalid(LOST), *shown, *early, *others).rows
    expected = [(4, "fault"), (11, "operation"), (20, "fault"), (25, "leader"), (51, "operation")]
    assert [(row.time_ns // S, row.kind) for row in rows] == expected
    assert [row.operation for row in rows if row.is_wrong] == [READ]
    assert "6.0 kB" in rows[2].text


@pytest.mark.parametrize(("leader", "last"), [("n1", "leader"), ("n3", "operation")])
def test_a_leader_that_polls_saw_just_too_late_has_a_row_if_it_took_part(leader: str, last: str) -> None:
    leaders = nemesis(1, "leader", leader="n2"), nemesis(51.2, "leader", leader=leader)
    assert summary_of(invalid(LOST), *leaders).rows[-1].kind == last


def test_an_unknown_action_of_another_tools_nemesis_has_a_row_without_an_end() -> None:
    lines = [nemesis(20, "hiccup", phase=phase, proof="recorded") for phase in ("inject", "heal")]
    assert [row.text for row in summary_of(invalid(LOST), *lines).rows if row.kind == "fault"] == ["hiccup"]


def test_of_many_faults_the_last_restart_and_a_power_loss_stay() -> None:
    cuts = [event for second in range(12, 50, 2) for event in fault("partition", "n1", second)]
    summary = summary_of(invalid(LOST), *cuts, *fault("kill", "n2", 29), *fault("power-loss", "n1", 31))
    assert {11, 29, 31, 51} < {row.time_ns // S for row in summary.rows}
    assert "not shown" in failure_lines(summary, "", [])[-2]


@pytest.mark.parametrize(("after", "role"), [("leader", "leader"), ("follower", None)])
def test_a_role_is_named_only_if_the_polls_around_an_operation_agree(after: str, role: str | None) -> None:
    polls = nemesis(9, "status", node="n1", role="leader"), nemesis(12, "status", node="n1", role=after)
    assert [row.role for row in summary_of(invalid(LOST), *polls).rows] == [role, None]


def test_an_operation_that_overlaps_the_one_before_says_when_it_was_sent() -> None:
    overlapping = replace(LOST, operations=(WRITE, replace(READ, call_ns=9 * S)))
    assert "sent at 9.000 s" in failure_lines(summary_of(invalid(overlapping)), "", [])[-1]
    assert "sent" not in failure_lines(summary_of(invalid(LOST)), "", [])[-1]


def test_an_anomaly_without_operations_or_events_has_its_reasons_and_its_nodes_last_restart() -> None:
    differ = Anomaly("members-differ", ("They differ.", "n3 is alone."), facts=Facts(nodes=("n3",)))
    summary = summary_of(invalid(differ), *fault("kill", "n3", 5), *fault("kill", "n1", 8))
    assert ([row.node for row in summary.rows], summary.reasons) == (["n3"], ("n3 is alone.",))


def test_a_failed_assertion_is_the_headline_and_wrong_data_is_not_its_cause() -> None:
    facts = {"call": "claim()", "answer": "10", "why": "expected 9", "state": "waiting=[9, 10]"}
    wrong = Anomaly("not-linearizable", ("At length.",), (READ,), key=3, details={"assertion": facts})
    verdict = invalid(
        Anomaly("state-changed", ("A restart changed it.",), details={"also_on": ["n2"]}), wrong, replace(wrong, key=4)
    )
    summary = summary_of(verdict)
    assert summary.headline == "claim() answered 10; expected 9"
    assert "waiting=[9, 10]" in summary.reasons[0]
    assert "2 keys" in str(summary.proof)
    assert (summary.cause, summary.others) == (None, ("state-changed",))
    assert StoredRun.with_verdict(invalid(wrong, replace(wrong, key=4))).root_cause.sentence.startswith(
        summary.headline
    )


def test_what_was_seen_comes_before_its_proof_the_one_cause_and_the_next_step() -> None:
    causes = line("cause", "At length.", {"brief": "it went back"}), line("other-cause", "A rival.")
    verdict = invalid(LOST, replace(LOST, key=4), diagnosis=causes)
    lines = render(verdict, workload="kv", seed=1, report=Path("r.html"), repeat="", next_step="go").splitlines()
    assert [each.split()[0] for each in lines] == ["INVALID", "lost-write", "11.000", "✗", "possible", "report", "next"]
    assert "2 acknowledged writes" in lines[0]
    assert "it went back (the report has 1 more" in lines[4]
    assert summary_of(invalid(LOST, diagnosis=causes[1:])).cause is None


def test_the_guesses_of_an_earlier_release_are_not_repeated(tmp_path: Path) -> None:
    old = Diagnosis("cause", "Explanation", "It was applied twice."), Diagnosis("cause-facts", "Facts", "No fault.")
    write_json(tmp_path / "verdict.json", invalid(LOST, diagnosis=old).to_json())
    text = issue_text(tmp_path)
    assert ("read → 6" in text, "twice" in text, "No fault" in text) == (True, False, False)


def test_damaged_details_cost_only_the_rows() -> None:
    summary = summary_of(invalid(Anomaly("node-stalled", ("n1 stalled.",), details={"stall": {"errors": {"x": []}}})))
    assert (summary.headline, summary.rows) == ("n1 stalled", ())


MARKUP = ["\x1b[31m", "\x9b", "\n", "\r", "\n```\n", "`", "``", "<Entry>", "<!--", "@name", "#12", "*a*", "_b_", "\\"]
MARKUP += ["[a](b)", "~~c~~", "&lt;", "http://a.example", "\uffff", "\ufffe", "\ud800", "\u202e", " ", "long " * 70]
FOREIGN = st.lists(st.sampled_from(MARKUP) | st.text(max_size=4), min_size=1, max_size=6).map("".join)


@pytest.mark.parametrize("note", ["caveat", "cause"])
@pytest.mark.parametrize(("words", "shown"), [(50, 50), (400, 0)])
def test_a_note_on_a_failure_is_whole_or_left_to_the_report(note: str, words: int, shown: int) -> None:
    summary = replace(summary_of(invalid(LOST)), **{note: "maybe " * words})
    assert " ".join(failure_lines(summary, "", ["report", "next"])).count("maybe") == shown


@st.composite
def foreign_verdicts(draw: st.DrawFn) -> Verdict:
    text = draw(FOREIGN)
    operations = tuple(
        replace(READ, process=n, result=text, node=text, key=text) for n in range(draw(st.integers(0, 9)))
    )
    bug = draw(st.sampled_from([None, BugReference("old", text, "docs")]))
    name = draw(st.sampled_from(["crashed", "dirty-read", text]))
    anomaly = Anomaly(name, (f"n1 {text}", text), operations, key=text, details={"last_lines": text}, known_bug=bug)
    return invalid(anomaly, LOST, diagnosis=(line("advice", text), line("cause", text, {"brief": text})))


@pytest.mark.slow
@settings(max_examples=60, deadline=None, derandomize=True)
@given(foreign_verdicts(), FOREIGN)
def test_any_failure_fits_the_screen_and_sends_no_code_to_the_terminal(verdict: Verdict, text: str) -> None:
    summary = summary_of(verdict, *fault(text, text, 50))
    lines = failure_lines(replace(summary, logged=(Logged("n1", 0, text, Level.ERROR),) * 5), text, ["report", "next"])
    assert len(lines) <= 15
    assert max(map(len, lines)) <= 100
    unknown = replace(verdict, axes={Axis.SAFETY: Finding("unknown", (text,))})
    lines += render(unknown, workload=text, seed=1, report=Path(text), repeat=text).split("\n")
    assert not {*"".join(lines)} & {*map(chr, range(32)), "\x9b", "\u202e", "\ud800"}


@settings(max_examples=60, deadline=None, derandomize=True)
@given(foreign_verdicts(), FOREIGN)
def test_foreign_text_is_no_markup_in_an_issue(verdict: Verdict, text: str) -> None:
    run = StoredRun.with_verdict(verdict, {"config": {"history": "h", "system": f"my {text}"}, "repeat": text})
    issue = issue_of_page(run, files_in(Path("missing")), summarize(run))
    tokens = MarkdownIt().enable("strikethrough").parse(issue)
    assert [token.tag for token in tokens if token.type == "heading_open"] == ["h1", "h2", "h2"]
    assert sum(token.type == "html_block" for token in tokens) == 2, "capsize's own fold"
    parts = [part for token in tokens for part in token.children or ()]
    assert {part.type for part in parts} <= {"text", "code_inline"}
    prose = " ".join(part.content for part in parts if part.type == "text")
    assert not any(mark in prose for mark in ("@", "#", "<", "//"))
    assert b"\x1b" not in issue.encode()


@settings(max_examples=60, deadline=None, derandomize=True)
@given(foreign_verdicts(), FOREIGN)
def test_foreign_text_leaves_junit_well_formed(verdict: Verdict, text: str) -> None:
    results = [Result(text, text, verdict, repeat=text, report=text), Result(text, text, error=text)]
    assert len(ElementTree.fromstring(junit_xml(results, name=text).encode()).findall("*/testcase")) == 2


@settings(max_examples=30, deadline=None, derandomize=True)
@given(st.text("a $;'\"\\*`(é", min_size=1))
def test_the_next_command_keeps_a_folder_in_one_word(name: str) -> None:
    summary = summarize(StoredRun.with_verdict(invalid(LOST)), folder=Path(name))
    assert shlex.split(summary.next_step or "") == ["capsize", "shrink", name]


def test_a_finding_about_a_node_quotes_its_error(tmp_path: Path) -> None:
    for node, text in (("n1", "[INFO] leading"), ("n3", "[INFO] started\n[ERROR] the id is taken")):
        (tmp_path / "nodes" / node).mkdir(parents=True)
        (tmp_path / "nodes" / node / "node.log").write_text(text)
    refused = Anomaly("member-refused", ("n3 was not taken back.",), details={"node": "n3"})
    summary = summarize(StoredRun.with_verdict(invalid(refused)), History.from_events(fault("kill", "n3", 5)), tmp_path)
    assert [(each.node, each.text) for each in summary.logged] == [("n3", "[ERROR] the id is taken")]
