"""The timeline in a real Chromium: its one axis, faults, orders, imported files, paper and phones."""

import re
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from stored_trials import trial_path

from capsize.cli import invoke
from capsize.history.formats import read_history

pytestmark = pytest.mark.browser
OpenPage = Callable[..., Any]
FAMILY = "👨‍👩‍👧‍👦"
STALE = "client,op,key,value,result,start,end\na,write,{0},1,,{1},{2}\nb,write,{0},2,,{3},{4}\na,read,{0},,1,{5},{6}\n"


def checked(folder: Path, name: str, text: str) -> Path:
    (folder / name).write_text(text)
    assert invoke(["check", str(folder / name), "--report", str(folder / "page.html")]) in (0, 1, 2)
    return folder / "page.html"


def details(page: Any) -> str:
    text: str = page.locator("#details").inner_text()
    return text


def shade_begins(page: Any, canvas: str, y: int) -> int:
    """Return the x on the screen where the first shade of at least 20 pixels begins in this row of a canvas."""
    x: int = page.evaluate(
        """([id, y]) => {
          capsize.paint();
          const canvas = document.getElementById(id);
          const row = canvas.getContext('2d').getImageData(0, y, canvas.width, 1).data;
          const shaded = (x) => Array.from({ length: 20 }, (_, k) => row[4 * (x + k) + 3]).every(Boolean);
          return canvas.getBoundingClientRect().left + [...Array(canvas.width).keys()].find((x) => x > 66 && shaded(x));
        }""",
        [canvas, y],
    )
    return x


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize(("width", "scheme"), [(1280, "light"), (360, "dark")])
def test_one_moment_is_at_one_place_in_overview_timeline_and_plots(
    reports: dict[str, Path], open_page: OpenPage, width: int, scheme: str
) -> None:
    page = open_page(reports["valid"], width, 900, color_scheme=scheme)
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    start_us = page.evaluate("JSON.parse(document.getElementById('data').textContent).bands[0].start")
    page.evaluate("t => capsize.showMoment(t)", start_us)
    cursor = page.locator("#cursor").bounding_box()
    places = [shade_begins(page, canvas, y) for canvas, y in (("overview", 4), ("latency", 0), ("rate", 0))]
    places += [page.evaluate("capsize.pointOfFault(0)[0] - 2"), page.locator("#cursor-in-all").bounding_box()["x"]]
    assert places == pytest.approx([cursor["x"]] * 5, abs=2)
    board, rate = page.locator("#board").bounding_box(), page.locator("#rate").bounding_box()
    assert (cursor["y"], cursor["y"] + cursor["height"]) == pytest.approx((board["y"], rate["y"] + rate["height"]))


@pytest.mark.slow
@pytest.mark.long
def test_the_cursor_follows_the_pointer_and_then_returns(reports: dict[str, Path], open_page: OpenPage) -> None:
    page = open_page(reports["valid"])
    page.evaluate("capsize.setWindow(1e6, 2e6); capsize.showMoment(20e6)")
    assert page.evaluate("[capsize.view.t0, capsize.view.t1, scrollY]") == [19.5e6, 20.5e6, 0]
    page.locator("#latency").hover(position={"x": 100, "y": 20})
    assert page.locator("#cursor").bounding_box()["x"] == pytest.approx(
        page.locator("#latency").bounding_box()["x"] + 100, abs=1
    )
    page.mouse.move(0, 0)
    assert page.locator("#cursor").inner_text() == "20.000 s"


@pytest.mark.parametrize(("width", "scheme"), [(1280, "dark"), (360, "light")])
def test_a_click_on_a_fault_names_the_operations_that_failed_during_it(
    reports: dict[str, Path], open_page: OpenPage, width: int, scheme: str
) -> None:
    page = open_page(reports["valid"], width, 900, color_scheme=scheme)
    page.keyboard.press("g")
    page.mouse.click(*page.evaluate("capsize.pointOfFault(0)"))
    history = read_history(reports["valid"].with_name("history.jsonl"))
    start_ns, end_ns = page.evaluate(
        "(({ start, end }) => [start * 1000, end * 1000])(JSON.parse(document.getElementById('data').text).bands[0])"
    )
    failed = [
        row
        for row, op in enumerate(history)
        if op.outcome != "ok" and op.call_ns <= end_ns and (op.return_ns or history.gave_up[row]) >= start_ns
    ]
    assert len(failed) > 10
    assert details(page).startswith("kill-leader n2")
    assert f"{len(failed)} of the " in details(page)
    assert "n3 became leader" in details(page)
    for _ in range(page.locator("#details li button").count()):
        page.locator("#details li button").first.click()
    assert sorted(int(name[1:]) for name in page.locator("#details a").all_inner_texts()) == failed
    assert page.evaluate("document.documentElement.scrollWidth") <= width
    page.get_by_role("link", name=f"#{failed[0]}", exact=True).click()
    page.wait_for_function(f"() => capsize.view.selected === {failed[0]}")


@pytest.mark.slow
@pytest.mark.long
def test_the_keyboard_reaches_every_fault(reports: dict[str, Path], open_page: OpenPage) -> None:
    page = open_page(reports["valid"])
    for key, title in (("f", "kill-leader n2"), ("f", "partition n3"), ("F", "kill-leader n2"), ("F", "pause-disk n4")):
        page.keyboard.press(key)
        assert page.locator("#details h3").inner_text() == title
    page.keyboard.press("Escape")
    assert page.evaluate("capsize.view.fault") == -1
    page.locator("#faults button", has_text="partition").press("Enter")
    assert page.evaluate("[capsize.view.fault, document.activeElement.id]") == [1, "details"]
    assert page.evaluate("capsize.view.t0 < 12e6 && capsize.view.t0 > 10e6 && capsize.view.t1 < 20e6")


@pytest.mark.slow
@pytest.mark.long
def test_a_tooltip_goes_when_the_selection_moves(reports: dict[str, Path], open_page: OpenPage) -> None:
    page = open_page(reports["invalid"])
    page.keyboard.press("a")
    row = page.evaluate("capsize.view.selected")
    page.mouse.move(*page.evaluate("row => capsize.pointOf(row)", row))
    assert page.locator("#tooltip").inner_text().startswith(page.locator("#details h3").inner_text())
    assert page.locator("#tooltip").inner_text().startswith(f"#{row} ")
    page.keyboard.press("k")
    assert page.evaluate("capsize.view.selected") < row
    assert not page.locator("#tooltip").is_visible()


def test_the_order_of_a_proof_ends_at_the_answer_that_cannot_follow(tmp_path: Path, open_page: OpenPage) -> None:
    page = open_page(checked(tmp_path, "log.csv", STALE.format("x", 10, 20, 30, 40, 50, 60)))
    order = page.evaluate("capsize.order()")
    assert (order["rows"], order["refused"]) == ([0, 1], [2])
    assert page.locator("#plots, #faults, nav a[href='#faults'], nav a[href='#plots']").count() == 0


def test_a_valid_key_has_an_order_with_each_point_inside_its_operation(tmp_path: Path, open_page: OpenPage) -> None:
    rows = ["a,write,x,1,,10,90", "b,write,x,2,,20,30", "b,read,x,,2,40,50", "c,write,y,5,,55,58", "b,read,x,,1,60,70"]
    page = open_page(checked(tmp_path, "log.csv", "\n".join(["client,op,key,value,result,start,end", *rows])))
    page.fill("[name=search]", "#0")
    page.keyboard.press("Enter")
    order = page.evaluate("capsize.order()")
    assert order["rows"] == [1, 2, 0, 4]
    assert order["times"] == sorted(order["times"])
    for row, time_us in zip(order["rows"], order["times"], strict=True):
        start, end = map(int, rows[row].split(",")[-2:])
        assert start <= time_us / 1000 <= end
    assert "after #2, before #4" in details(page)


@pytest.mark.parametrize(
    ("times", "tick"),
    [
        ([f"2026-12-21T10:00:0{second}.250+02:00" for second in range(6)], "10:00:03"),
        ([1766311200123456000 + 101 * step for step in range(6)], "1766311200123456400"),
    ],
)
def test_an_imported_file_keeps_its_times_and_lines(
    tmp_path: Path, open_page: OpenPage, times: list[object], tick: str
) -> None:
    page = open_page(checked(tmp_path, "log.csv", STALE.format("x", *times)))
    page.keyboard.press("a")
    page.keyboard.press("0")
    called, answered = (re.sub(r".*T|\+.*", "", str(time)) for time in times[4:])
    assert tick in page.evaluate("capsize.ticks()")
    assert f"called\n{called}\nanswered\n{answered}, after" in details(page)
    assert "line 4 of log.csv\nclient\np0 (a)" in details(page)


def test_without_times_the_axis_counts_lines(tmp_path: Path, open_page: OpenPage) -> None:
    lines = [f"{{:process 0, :type :{kind}, :f :write, :value {n}}}" for n in range(40) for kind in ("invoke", "ok")]
    page = open_page(checked(tmp_path, "history.edn", "\n".join(["; a comment", *lines])))
    assert page.evaluate("capsize.ticks()")[:2] == ["line 2", "line 22"]
    assert page.locator("#plots").count() == 0
    page.fill("[name=search]", "#3")
    page.keyboard.press("Enter")
    assert "lines 8 and 9" in details(page)
    assert "called" not in details(page)


def test_long_keys_are_short_and_stay_apart_and_emoji_stay_whole(tmp_path: Path, open_page: OpenPage) -> None:
    text = STALE.format("k" * 10_000, 10, 20, 30, 40, 50, 60) + f"c,write,{'k' * 9_999}2,1,,70,80\n"
    page = open_page(checked(tmp_path, "log.csv", text), 360, 740)
    page.keyboard.press("a")
    assert max(map(len, page.locator("#timeline").inner_text().split())) <= 80
    assert page.evaluate("document.documentElement.scrollWidth") <= 360
    page.get_by_role("button", name="only this key").click()
    assert page.evaluate("capsize.view.shown") == 3
    assert page.evaluate("text => capsize.brief(text)", FAMILY * 50).replace(FAMILY, "") == "…"


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_paper_has_the_whole_timeline_and_no_empty_page(
    reports: dict[str, Path], open_page: OpenPage, scheme: str
) -> None:
    page = open_page(reports["invalid"], color_scheme=scheme)
    page.evaluate(
        """addEventListener('beforeprint', () => {
          window.printed = [getComputedStyle(document.body).colorScheme, ...['overview', 'board', 'latency', 'rate']
            .map((id) => document.getElementById(id).width)];
        })"""
    )
    sheets = sheets_of(page.pdf(format="A4"))
    assert page.evaluate("printed") == ["light", 1320, 1320, 1320, 1320]
    assert page.evaluate("getComputedStyle(document.body).colorScheme") == "light dark"
    assert 1 < len(sheets) < 6
    assert all(b" Tj" in sheet for sheet in sheets)


def sheets_of(pdf: bytes) -> list[bytes]:
    """Return the drawing commands of each page of a PDF of Chromium: Tj writes text."""
    numbers = re.findall(rb"/Type /Page\n.*?/Contents (\d+) 0 R", pdf, re.DOTALL)
    streams = [pdf.partition(b"\n%b 0 obj" % number)[2].partition(b"stream\n")[2] for number in numbers]
    return [zlib.decompressobj().decompress(stream) for stream in streams]


@pytest.mark.slow
@pytest.mark.long
def test_the_timeline_of_a_simulated_run_is_short(tmp_path: Path, open_page: OpenPage) -> None:
    path = tmp_path / "page.html"
    trial = trial_path("read.follower_local", "lasting-faults")
    assert invoke(["simulate", "--trial", str(trial), "--report", str(path)]) == 1
    page = open_page(path, 1280, 800)
    timeline, faults = page.locator("#timeline").bounding_box(), page.locator("#faults").bounding_box()
    assert faults["y"] + faults["height"] - timeline["y"] < 1450
    names = page.locator("#faults button").all_inner_texts()
    assert (names.count("network"), names.count("messages")) == (1, 0)
