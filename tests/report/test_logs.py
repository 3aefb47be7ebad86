"""The nodes' own logs in issue.md and in the page."""

import json
import re
from datetime import UTC, datetime

import pytest

from capsize.report.html.logs import MAX_BYTES
from capsize.report.html.page import render, write_html
from capsize.report.issue import write_issue
from capsize.report.logs import focus_of
from capsize.report.stored_run import StoredRun

START_S = 1_800_000_000
MARKUP = '</script><img src=x onerror="alert(1)"> ``` #1 1.250 s'


def stamped(at_s, text):
    return f"{datetime.fromtimestamp(START_S + at_s, UTC):%Y/%m/%d %H:%M:%S.%f} {text}\n"


def with_logs(folder, lines_per_s=20):
    """Give each node a log. The node that answered wrongly has a warning, and another one a panic, before that."""
    run = json.loads((folder / "run.json").read_text())
    run["wall_offsets_ns"] = [START_S * 10**9 - run.setdefault("origin_ns", 0)] * 2
    (folder / "run.json").write_text(json.dumps(run))
    order = StoredRun.read(folder).root_cause.order
    focus = focus_of(order[0]) if order else None
    at_s = focus.at_ns / 1e9 if focus else 5
    other = next(node for node in run["nodes"] if not focus or node not in focus.nodes)
    for node in run["nodes"]:
        lines = [(n / lines_per_s, f"[INFO] tick {n} of {node}") for n in range(30 * lines_per_s)]
        lines += [(-1, "[WARN] no swap"), (at_s - 0.5, "[WARN] no swap"), (at_s + 8, "[ERROR] much later")]
        lines.append((at_s - 0.7, f"[WARN] index 7 is missing on {node} {MARKUP}"))
        if node == other:
            lines.append((at_s - 1, "[INFO] applying\npanic: log is empty"))
        (folder / "nodes" / node).mkdir(parents=True, exist_ok=True)
        (folder / "nodes" / node / "node.log").write_text("".join(stamped(*line) for line in sorted(lines)))
    return focus, other


@pytest.mark.slow
def test_the_issue_of_a_wrong_answer_quotes_only_panics(build, tmp_path):
    folder = build(tmp_path, "invalid", pace_s=0.3)
    _, other = with_logs(folder)
    write_issue(folder)
    quoted = re.findall(r"^logged +(.*)", (folder / "issue.md").read_text(), re.MULTILINE)
    assert quoted == [f"{other}  1 × panic: log is empty"]
    page = write_html(folder).read_text()
    assert '<a href="nodes/n1/node.log">' in page
    assert "<img src=x" not in page
    assert 'href="nodes/' not in render(folder)


@pytest.mark.slow
def test_of_long_logs_the_page_has_the_part_around_the_anomaly(build, tmp_path):
    folder = build(tmp_path, "invalid", pace_s=0.3)
    focus, _ = with_logs(folder, lines_per_s=1_000)
    page = render(folder)
    data = re.search(r'id="log-data">(.*?)</script>', page, re.DOTALL)[1]
    times = [row[1] * 1000 for row in json.loads(data)]
    assert len(data) < 2 * MAX_BYTES
    assert times == sorted(times)
    assert 0 < times[0] < focus.at_ns < times[-1]
    assert "are here and searched" in page


IS_IN_SIGHT = """(row) => {
  const [box, its] = [row.parentElement, row].map((node) => node.getBoundingClientRect());
  return its.top >= box.top && its.bottom <= box.bottom;
}"""


@pytest.mark.slow
@pytest.mark.browser
def test_an_invalid_run_opens_on_its_anomaly_in_the_timeline_and_in_the_logs(build, tmp_path, open_page):
    folder = build(tmp_path, "invalid", pace_s=0.06)
    focus, other = with_logs(folder)
    page = open_page(write_html(folder), 1280)
    start_us, end_us, is_quiet = page.evaluate("[capsize.view.t0, capsize.view.t1, capsize.view.quiet]")
    assert start_us < focus.at_ns / 1000 < end_us < start_us + 10e6
    assert not is_quiet
    assert page.locator("#log-lines .wrong").first.evaluate(IS_IN_SIGHT)
    page.locator("#log-filters [name=search]").fill("PANIC")
    assert page.locator("#log-lines .crash b").all_text_contents() == [other]
    assert page.locator("#log-count").text_content().startswith("1 of ")
    page.locator("#log-filters [name=search]").fill("onerror")
    assert page.locator("#log-lines .warning span").first.text_content().endswith(MARKUP)
    page.set_viewport_size({"width": 375, "height": 700})
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")


@pytest.mark.slow
@pytest.mark.browser
def test_a_valid_run_opens_with_one_quiet_lane_for_each_node_and_names_on_demand(build, tmp_path, open_page):
    folder = build(tmp_path, "valid", pace_s=0.06)
    with_logs(folder)
    page = open_page(write_html(folder), 1280)
    assert set(page.evaluate("capsize.rows.map((row) => row.kind)")) == {"node", "answers"}
    page.locator("#board").scroll_into_view_if_needed()
    page.mouse.move(*page.evaluate("capsize.pointOfFault(0)"))
    assert "kill" in page.locator("#tooltip").text_content()
    page.evaluate("capsize.setWindow(5e6, 7e6)")
    assert "lane" in page.evaluate("capsize.rows.map((row) => row.kind)")
    assert "no swap" in page.locator("#log-lines > div").first.text_content()
