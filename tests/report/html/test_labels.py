"""No label of a report is cut, overlaps another, or shows markup: on a laptop and on a phone, folded and unfolded."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from simulated import keep
from stored_trials import stored_run

from capsize.report.html.page import write_html

pytestmark = [pytest.mark.slow, pytest.mark.browser]
BAD_LABELS = Path(__file__).with_name("bad_labels.js").read_text()
UNFOLD = "document.querySelectorAll('#anomalies details').forEach((fold) => { fold.open = true; })"
OpenPage = Callable[..., Any]


def assert_good_labels(report: Path, open_page: OpenPage) -> None:
    for width in (1280, 375):
        page = open_page(report, width, 800)
        assert page.evaluate(BAD_LABELS) == [], width
        page.evaluate(UNFOLD)
        page.click("#fit")
        assert page.evaluate(BAD_LABELS) == [], width


def test_the_labels_of_a_lost_write_are_whole_and_apart(reports: dict[str, Path], open_page: OpenPage) -> None:
    assert_good_labels(reports["invalid"], open_page)


@pytest.mark.long
@pytest.mark.parametrize("mutant", ["quorum.minority", "vote.twice", "stall.forwarding_ends", "snap.nonatomic_write"])
def test_the_labels_of_a_mutant_are_whole_and_apart(mutant: str, tmp_path: Path, open_page: OpenPage) -> None:
    keep(stored_run(mutant), tmp_path)
    assert_good_labels(write_html(tmp_path), open_page)


def test_bad_labels_are_found(reports: dict[str, Path], open_page: OpenPage) -> None:
    page = open_page(reports["invalid"], 1280, 800)
    page.evaluate(
        """() => {
          document.querySelector('.band span').textContent = 'F7?';
          document.querySelector('h1').style = 'width: 20px; overflow: hidden; white-space: nowrap';
          document.querySelector('.step p').style = 'grid-column: 1';
          document.querySelector('.step time').style = 'text-align: left';
          const pen = document.getElementById('board').getContext('2d');
          capsize.paint = () => { pen.fillText('follo…', 9, 9); pen.fillText('leader', 12, 9); };
        }"""
    )
    problems = page.evaluate(BAD_LABELS)
    assert {"markup: F7?", "cut: invalid", "cut: follo…", "overlap: follo… | leader"} <= set(problems)
    time = page.locator(".step time").first.inner_text()
    assert any(problem.startswith("overlap") and time in problem for problem in problems)
