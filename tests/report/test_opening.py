"""The first screen: it opens with the finding, says what a client suffered, and fits at every width."""

from __future__ import annotations

import html
import json
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from simulated import keep, simulated

from capsize.campaign.hunt.finding import HuntFinding
from capsize.campaign.hunt.issue import open_report_with
from capsize.campaign.trial import Trial, TrialResult
from capsize.history.store import read_json, write_json
from capsize.nemesis.schedule import Schedule
from capsize.report.html.page import SCRIPTS, render, write_html
from capsize.report.html.sources import TEMPLATES
from capsize.report.issue import write_issue

OpenPage = Callable[..., Any]


def header(page: str) -> list[str]:
    lines = re.findall(r'<p class="(?:cause|also)">(.*?)</p>', page)
    return [html.unescape(re.sub(r"<[^>]+>", "", line)) for line in lines]


def first_anomaly(page: str) -> str:
    return re.findall(r"<article[^>]*>\s*<h3>([\w-]+)", page)[0]


@pytest.fixture(scope="module")
def lost(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The report of a run in which a leader answers too early, and a write is lost."""
    folder = tmp_path_factory.mktemp("hunt") / "lost-write"
    keep(simulated(["reply.before_commit"], 1), folder)
    return write_html(folder)


def test_a_simulated_run_opens_with_the_finding_that_the_terminal_names_and_then_its_cause(lost: Path) -> None:
    page = lost.read_text()
    headline, cause = header(page)
    assert first_anomaly(page) == "lost-write"
    assert re.match(r"Client p\d+ on n\d wrote ", headline)
    assert re.match(r"Earlier, and able to cause it: .* before they were committed\. First: n\d confirmed entry", cause)
    assert "0x" not in cause


def test_a_hunt_lets_the_report_open_with_its_own_finding(tmp_path: Path) -> None:
    result = TrialResult(Trial(1, {}, Schedule((), 1)), False, ("I14",))
    finding = HuntFinding(tmp_path / "findings" / "promised-before-durable", result)
    keep(simulated(["reply.before_commit"], 1), finding.run(result))
    report = write_html(finding.run(result))
    open_report_with(finding)
    headline, suffered = header(report.read_text())
    assert first_anomaly(report.read_text()) == "promised-before-durable"
    assert headline.endswith("confirmed writes to clients before they were committed.")
    assert re.match(r"What a client suffered: Client p\d+ on n\d wrote ", suffered)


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
def test_a_rule_that_was_broken_after_the_wrong_answer_is_not_called_earlier(tmp_path: Path) -> None:
    keep(simulated(["dedup.none"], 204), tmp_path)
    assert header(render(tmp_path))[1].startswith("Seen later, perhaps from the same bug: All nodes applied requests")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "seed", "false"),
    [
        ("dedup.none", 302, "only as a part of a snapshot"),  # it applied both entries itself, and later replayed one
        ("read.index_no_wait_apply", 302, "wrote 40001"),  # the answer to that write names the entry of its repeat
        ("reply.index_only", 311, "as a follower"),  # the follower had applied more than the missing write
        ("log.no_tail_truncate", 401, "Earlier"),  # one event broke both rules
    ],
)
def test_the_first_lines_blame_no_innocent_part(bug: str, seed: int, false: str, tmp_path: Path) -> None:
    keep(simulated([bug], seed), tmp_path)
    lines = header(render(tmp_path))
    assert lines
    assert [line for line in lines if false in line] == []


@pytest.mark.slow
def test_a_counter_that_is_too_high_is_shown_with_the_failed_increment_that_was_applied(tmp_path: Path) -> None:
    keep(simulated(["reply.timeout_as_fail"], 401), tmp_path)
    page = render(tmp_path)
    assert first_anomaly(page) == "double-increment"
    assert re.match(r"The answer and the log: n\d answered #\d+ with fail .* applied it", header(page)[1])
    assert "It would fit if changes that failed took effect" in page


def test_without_a_wrong_answer_the_page_says_so(tmp_path: Path) -> None:
    keep(simulated(["commit.regress"], 1), tmp_path)
    assert header(render(tmp_path))[1].startswith("What a client suffered: No wrong answer was found")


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


@pytest.mark.browser
def test_the_small_timeline_is_on_the_first_screen_and_the_text_is_copied(lost: Path, open_page: OpenPage) -> None:
    page = open_page(lost, 1280, 800, permissions=["clipboard-read", "clipboard-write"])
    scene = page.locator(".scene").bounding_box()
    assert scene["y"] < 300
    assert scene["y"] + scene["height"] < 800
    assert page.locator(".axes").bounding_box()["y"] > scene["y"]
    assert page.evaluate("document.documentElement.scrollHeight") < 4000
    assert page.locator("#anomalies .badge").count() == 0
    page.get_by_role("button", name="Copy as text").click()
    assert page.evaluate("navigator.clipboard.readText()") == page.locator("#issue").text_content()
    link = page.locator(".scene a.jump").first
    link.click()
    assert link.inner_text() in page.locator("#details").inner_text()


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
