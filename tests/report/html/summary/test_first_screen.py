"""The first screen: it opens with the finding, and shows the summary that the terminal has."""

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

from capsize.diagnosis.root_cause.violations import KINDS
from capsize.history.store import read_json, write_json
from capsize.report.html.page import SCRIPTS, render, write_html
from capsize.report.html.sources import TEMPLATES
from capsize.report.issue import write_issue
from capsize.report.opening import open_report_with
from capsize.report.stored_run import StoredRun
from capsize.report.summary import summarize

OpenPage = Callable[..., Any]


def text_of(markup: str) -> str:
    return html.unescape(re.sub(r"<[^>]+>", "", markup))


def header(page: str) -> list[str]:
    """Return the headline, and the possible cause if there is one."""
    lines = re.findall(r'(?:<p class="headline[^>]*>|<dt>Possible cause</dt>)(.*)', page)
    return [text_of(line) for line in lines]


def diagnosis(page: str) -> list[str]:
    return [text_of(line) for line in re.findall(r'<p class="also">(.*?)</p>', page)]


def first_anomaly(page: str) -> str:
    return re.findall(r"<h2><strong>([\w-]+)", page)[0]


@pytest.fixture(scope="module")
def lost(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The report of a run in which a leader answers too early, and a write is lost."""
    folder = tmp_path_factory.mktemp("hunt") / "lost-write"
    keep(stored_run("reply.before_commit", "lost-write"), folder)
    return write_html(folder)


def test_the_first_screen_has_the_summary_in_its_order_with_one_drawing(lost: Path) -> None:
    page, summary = lost.read_text(), summarize(StoredRun.read(lost.parent), folder=lost.parent)
    screen = page[page.index("<h1>") : page.index("</header>")]
    assert "before they were committed" in summary.cause
    parts = [summary.headline, "lost-write", *(row.text for row in summary.rows), summary.cause, summary.next_step]
    assert re.search(".*".join(map(re.escape, parts)), text_of(screen), re.DOTALL)
    assert re.findall(r'class="(scene|witness|cycle|difference|because|messages)"', screen) == ["scene"]
    assert not re.search(r"<details[^>]* open", page[: page.index('id="timeline"')])


@pytest.mark.parametrize(
    ("facts", "labels"),
    [({}, ["Not tested", "Next"]), ({"suite": "a"}, ["Not tested"]), ({"suite": "a", "test": "restart"}, [])],
)
def test_a_valid_test_leaves_the_next_step_to_its_run(tmp_path, facts, labels):
    untested = {"missing": ["power loss"], "commands": [{"command": "capsize campaign"}]}
    (tmp_path / "verdict.json").write_text(json.dumps({"valid": True, "figures": {"untested": untested}}))
    (tmp_path / "run.json").write_text(json.dumps(facts))
    assert re.findall(r"<dt>([^<]*)</dt>", render(tmp_path).partition("</header>")[0]) == labels


@pytest.mark.slow
def test_a_hunt_lets_the_report_open_with_its_own_finding(tmp_path: Path) -> None:
    keep(stored_run("reply.before_commit", "lost-write"), run := tmp_path / "run")
    report = write_html(run)
    open_report_with("promised-before-durable", run)
    assert first_anomaly(report.read_text()) == "promised-before-durable"
    assert header(report.read_text())[0].endswith(KINDS["reply-before-commit"])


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
@pytest.mark.parametrize(
    ("bug", "case", "false"),
    [
        (
            "read.index_no_wait_apply",
            "repeated-write",
            "wrote 40001",
        ),  # the answer to that write names the entry of its repeat
        ("reply.index_only", "follower-ahead", "as a follower"),  # the follower had applied more than the missing write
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
    assert re.search(r"would fit[^.<]*failed[^.<]*took effect", page)


@pytest.mark.slow
def test_the_page_diagnoses_only_a_verdict_that_has_no_diagnosis(lost: Path, tmp_path: Path) -> None:
    folder = Path(shutil.copytree(lost.parent, tmp_path / "run"))
    verdict = read_json(folder / "verdict.json")
    write_json(folder / "verdict.json", verdict | {"diagnosis": [{"kind": "new", "label": "Stored", "text": "As is."}]})
    assert diagnosis(render(folder)) == ["Stored: As is."]
    write_json(folder / "verdict.json", verdict | {"diagnosis": []})
    assert diagnosis(render(folder)) == []
    write_json(folder / "verdict.json", {name: value for name, value in verdict.items() if name != "diagnosis"})
    assert diagnosis(render(folder)) == diagnosis(lost.read_text())


@pytest.mark.slow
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
    seed = StoredRun.read(lost.parent).facts.whole("seed")
    assert f"```\ncapsize simulate --seed {seed}\n```" in offered(lost.read_text())
    assert "Copy as text</button>" not in render(build(tmp_path / "valid", "valid", seconds=5, pace_s=0.5))


def test_no_string_of_a_script_spans_lines_because_the_page_strips_them() -> None:
    for name in SCRIPTS:
        for line in (TEMPLATES / name).read_text().splitlines():
            assert line.count("`") % 2 == 0, (name, line)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.browser
def test_the_drawing_is_on_the_first_screen_and_the_text_is_copied(lost: Path, open_page: OpenPage) -> None:
    page = open_page(lost, 1280, 800, permissions=["clipboard-read", "clipboard-write"])
    scene = page.locator(".scene").first.bounding_box()
    assert scene["y"] < 400
    assert scene["y"] + scene["height"] < 800
    assert page.locator(".axes").bounding_box()["y"] > scene["y"]
    assert page.evaluate("document.documentElement.scrollHeight") < 4000
    page.get_by_role("button", name="Copy as text").click()
    assert page.evaluate("navigator.clipboard.readText()") == page.locator("#issue").text_content()
    link = page.locator(".scene p a.jump").first
    link.click()
    assert link.inner_text() in page.locator("#details").inner_text()


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.browser
@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_the_wrong_row_is_legible(lost: Path, open_page: OpenPage, scheme: str) -> None:
    words = open_page(lost, color_scheme=scheme).locator(".step.wrong b").first
    colours = words.evaluate("b => [getComputedStyle(b).color, getComputedStyle(b.parentElement).backgroundColor]")
    ink, paper = (sum(json.loads(f"[{rgb[4:-1]}]")) for rgb in colours)
    assert abs(ink - paper) > 300


@pytest.mark.slow
def test_a_violation_after_the_wrong_response_is_not_called_its_cause(tmp_path: Path) -> None:
    keep(stored_run("dedup.none", "violation-after-response"), tmp_path)
    run = StoredRun.read(tmp_path)
    summary, violation = summarize(run, folder=tmp_path), run.root_cause.problems[0]
    assert summary.example in violation.follow
    assert summary.cause != violation.sentence.removesuffix(".")
