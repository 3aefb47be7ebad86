"""The first screen: it opens with the finding, names the client impact, and fits at every width."""

from __future__ import annotations

import html
import json
import re
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from simulated import keep
from stored_trials import stored_run

from capsize.campaign.hunt.finding import HuntFinding
from capsize.campaign.hunt.issue import open_report_with
from capsize.campaign.trial import Trial, TrialResult
from capsize.diagnosis.kinds import CAUSE
from capsize.diagnosis.root_cause.violations import KINDS
from capsize.history.store import read_json, write_json
from capsize.nemesis.schedule import Schedule
from capsize.report.html.page import SCRIPTS, render, write_html
from capsize.report.html.sources import TEMPLATES
from capsize.report.issue import write_issue

OpenPage = Callable[..., Any]


def header(page: str) -> list[str]:
    lines = re.findall(r'<p class="(?:cause|also)">(.*?)</p>', page)
    return [html.unescape(re.sub(r"<[^>]+>", "", line)) for line in lines]


def diagnosis(folder: Path) -> list[dict[str, Any]]:
    """Return the stored diagnosis without the proved causes, after checking that the page shows its first line."""
    lines = [line for line in read_json(folder / "verdict.json")["diagnosis"] if line["kind"] not in CAUSE]
    assert header(render(folder))[1] == f"{lines[0]['label']}: {lines[0]['text']}"
    return lines


def first_anomaly(page: str) -> str:
    return re.findall(r"<article[^>]*>\s*<h3>([\w-]+)", page)[0]


@pytest.fixture(scope="module")
def lost(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The report of a run in which a leader answers too early, and a write is lost."""
    folder = tmp_path_factory.mktemp("hunt") / "lost-write"
    keep(stored_run("reply.before_commit", "lost-write"), folder)
    return write_html(folder)


def test_a_simulated_run_opens_with_the_finding_that_the_terminal_names_and_then_its_cause(lost: Path) -> None:
    page = lost.read_text()
    headline, cause = header(page)
    assert first_anomaly(page) == "lost-write"
    assert re.match(r"Client p\d+ on n\d wrote ", headline)
    assert [line["kind"] for line in diagnosis(lost.parent)] == ["likely-cause"]
    assert re.search(r"before they were committed\. First: n\d confirmed entry", cause)
    assert "0x" not in cause


@pytest.mark.slow
def test_a_hunt_lets_the_report_open_with_its_own_finding(tmp_path: Path) -> None:
    result = TrialResult(Trial(1, {}, Schedule((), 1)), False, ("I14",))
    finding = HuntFinding(tmp_path / "findings" / "promised-before-durable", result)
    keep(stored_run("reply.before_commit", "lost-write"), finding.run(result))
    report = write_html(finding.run(result))
    open_report_with(finding)
    headline, impact = header(report.read_text())
    assert first_anomaly(report.read_text()) == "promised-before-durable"
    assert headline.endswith(f"{KINDS['reply-before-commit'].one}.")
    assert [line["kind"] for line in diagnosis(report.parent)] == ["client-impact"]
    assert re.search(r"Client p\d+ on n\d wrote ", impact)


def test_a_finding_in_a_later_chapter_comes_first_and_an_unknown_one_changes_nothing(
    build: Callable[..., Path], tmp_path: Path
) -> None:
    folder = build(tmp_path, "invalid", seconds=5, pace_s=0.5)
    verdict, run = read_json(folder / "verdict.json"), read_json(folder / "run.json")
    crashes = [
        {"name": "crashed", "because": [f"{node} ended: {why}."], "details": {"signature": why, "deed": f"said {why}"}}
        for node, why in (("n1", "disk full"), ("n2", "index out of range"))
    ]
    write_json(folder / "verdict.json", verdict | {"anomalies": crashes})
    for finding, node in (("crashed-index-out-range", "n2"), ("no-such-thing", "n1")):
        write_json(folder / "run.json", run | {"finding": finding})
        assert header(render(folder))[0].startswith(f"{node} ended")


@pytest.mark.slow
def test_a_violation_after_the_wrong_response_is_not_called_its_cause(tmp_path: Path) -> None:
    keep(stored_run("dedup.none", "violation-after-response"), tmp_path)
    assert diagnosis(tmp_path)[0]["kind"] == "seen-later"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "case", "false"),
    [
        (
            "read.index_no_wait_apply",
            "repeated-write",
            "wrote 40001",
        ),  # the answer to that write names the entry of its repeat
        ("reply.index_only", "follower-ahead", "as a follower"),  # the follower had applied more than the missing write
        ("log.no_tail_truncate", "one-event", "Likely cause"),  # one event broke both rules
    ],
)
def test_the_first_lines_blame_no_innocent_part(bug: str, case: str, false: str, tmp_path: Path) -> None:
    keep(stored_run(bug, case), tmp_path)
    lines = header(render(tmp_path))
    assert lines
    assert [line for line in lines if false in line] == []


@pytest.mark.slow
def test_a_counter_that_is_too_high_is_shown_with_the_failed_increment_that_was_applied(tmp_path: Path) -> None:
    keep(stored_run("reply.timeout_as_fail", "double-increment"), tmp_path)
    page = render(tmp_path)
    assert first_anomaly(page) == "double-increment"
    line = diagnosis(tmp_path)[0]
    assert line["kind"] == "response-contradicts-log"
    assert re.match(r"n\d answered #\d+ with fail .* applied it", line["text"])
    assert re.search(r"would fit[^.<]*failed[^.<]*took effect", page)


@pytest.mark.slow
def test_without_a_wrong_answer_the_page_says_so(tmp_path: Path) -> None:
    keep(stored_run("commit.regress", "no-client-impact"), tmp_path)
    assert diagnosis(tmp_path)[0]["kind"] == "no-client-impact"


@pytest.mark.slow
def test_the_page_diagnoses_only_a_verdict_that_has_no_diagnosis(lost: Path, tmp_path: Path) -> None:
    folder = Path(shutil.copytree(lost.parent, tmp_path / "run"))
    verdict = read_json(folder / "verdict.json")
    write_json(folder / "verdict.json", verdict | {"diagnosis": [{"kind": "new", "label": "Stored", "text": "As is."}]})
    assert header(render(folder))[1:] == ["Stored: As is."]
    write_json(folder / "verdict.json", verdict | {"diagnosis": []})
    assert header(render(folder))[1:] == []
    write_json(folder / "verdict.json", {name: value for name, value in verdict.items() if name != "diagnosis"})
    assert header(render(folder)) == header(lost.read_text())


def test_the_text_to_copy_is_the_issue_and_never_that_of_another_verdict(
    build: Callable[..., Path], tmp_path: Path, lost: Path
) -> None:
    def offered(page: str) -> str:
        return html.unescape(re.findall(r'id="issue">(.*?)</pre>', page, re.DOTALL)[0])

    folder = build(tmp_path, "invalid", seconds=5, pace_s=0.5)
    before = offered(render(folder))
    write_issue(folder)
    assert before == offered(render(folder)) == (folder / "issue.md").read_text()
    (folder / "issue.md").write_text("# another verdict\n")
    assert offered(render(folder)) == before
    assert "```\ncapsize simulate --seed 1\n```" in offered(lost.read_text())
    assert "Copy as text</button>" not in render(build(tmp_path / "valid", "valid", seconds=5, pace_s=0.5))


def test_no_string_of_a_script_spans_lines_because_the_page_strips_them() -> None:
    for name in SCRIPTS:
        for line in (TEMPLATES / name).read_text().splitlines():
            assert line.count("`") % 2 == 0, (name, line)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.browser
def test_the_small_timeline_is_on_the_first_screen_and_the_text_is_copied(lost: Path, open_page: OpenPage) -> None:
    page = open_page(lost, 1280, 800, permissions=["clipboard-read", "clipboard-write"])
    scene = page.locator(".scene").bounding_box()
    assert scene["y"] < 400
    assert scene["y"] + scene["height"] < 800
    assert page.locator(".axes").bounding_box()["y"] > scene["y"]
    assert page.evaluate("document.documentElement.scrollHeight") < 4000
    assert page.locator("#anomalies .badge").count() == 0
    page.get_by_role("button", name="Copy as text").click()
    assert page.evaluate("navigator.clipboard.readText()") == page.locator("#issue").text_content()
    link = page.locator(".scene a.jump").first
    link.click()
    assert link.inner_text() in page.locator("#details").inner_text()


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.browser
@pytest.mark.parametrize(("width", "scheme"), [(360, "light"), (360, "dark"), (1280, "dark")])
def test_no_words_of_the_small_timeline_overlap_or_leave_the_page(
    lost: Path, open_page: OpenPage, width: int, scheme: str
) -> None:
    page = open_page(lost, width, 740, color_scheme=scheme)
    boxes = sorted((words.bounding_box() for words in page.locator(".scene .step p").all()), key=lambda box: box["y"])
    assert len(boxes) > 2
    assert all(0 <= box["x"] <= box["x"] + box["width"] <= width for box in boxes)
    assert all(a["y"] + a["height"] <= b["y"] + 1 for a, b in zip(boxes, boxes[1:], strict=False))  # noqa: RUF007
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    colours = "node => ['color', 'backgroundColor'].map((name) => getComputedStyle(node)[name])"
    for text in (".scene .violation b", ".scene .roles .leader"):
        ink, paper = (sum(json.loads(f"[{rgb[4:-1]}]")) for rgb in page.locator(text).first.evaluate(colours))
        assert abs(ink - paper) > 300
