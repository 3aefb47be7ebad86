"""The explanation of an imported file has the file's own times and lines."""

import html
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from capsize.cli import invoke

STALE = "client,op,key,value,result,start,end\na,write,x,1,,{},{}\nb,write,x,2,,{},{}\na,read,x,,1,{},{}\n"


def page_text(path: Path, text: str, *options: str) -> str:
    """Return the words of the page above its timeline, without the text for an issue."""
    path.write_text(text)
    assert invoke(["check", str(path), *options, "--report", str(path.with_suffix(".html"))]) == 1
    body = path.with_suffix(".html").read_text().partition("<body>")[2].partition('id="timeline"')[0]
    return html.unescape(re.sub(r"<pre.*?</pre>|<[^>]*>", "", body, flags=re.DOTALL))


def test_dates_stay_times_of_day_and_operations_name_their_lines(tmp_path: Path) -> None:
    text = page_text(tmp_path / "log.csv", STALE.format(*(f"2026-12-21T10:00:0{s}.250Z" for s in range(6))))
    assert "(#1, line 3, called at 10:00:02.250, answered at 10:00:03.250)" in text
    assert "read 1 at 10:00:05.250" in text
    assert re.findall(r"\d\.\d{3} s\b", text) == []


def test_nanoseconds_within_one_millisecond_stay_apart(tmp_path: Path) -> None:
    times = [1766311200123456000 + step for step in range(6)]
    text = page_text(tmp_path / "log.csv", STALE.format(*times))
    assert f"Client p0 read 1 at {times[5]}," in text
    assert f"called at {times[2]}, answered at {times[3]})" in text
    assert "#0 was answered before #1 was called." in text
    assert re.findall(r"\d\.\d{3} s\b", text) == []


def test_the_verdict_keeps_times_within_one_millisecond_apart_too(tmp_path: Path, capsys) -> None:
    (tmp_path / "log.csv").write_text(STALE.format(*(f"2026-12-21T10:00:00.2500{n}0Z" for n in range(6))))
    assert invoke(["check", str(tmp_path / "log.csv")]) == 1
    assert set(re.findall(r"(\d\.\d+) s\b", capsys.readouterr().out)) >= {f"0.0000{n}0" for n in (1, 3, 5)}


def test_a_file_without_times_shows_lines_and_no_invented_times(tmp_path: Path) -> None:
    events = [("write", 1, 1), ("write", 2, 2), ("read", "nil", 1)]
    lines = [
        f"{{:process 0, :type :{kind}, :f :{f}, :value {value}}}"
        for f, *values in events
        for kind, value in zip(("invoke", "ok"), values, strict=True)
    ]
    text = page_text(tmp_path / "history.edn", "\n".join(lines))
    assert "(#2, line 5)" in text
    assert "line 5 · ok" in text
    assert re.findall(r"\d\.\d{3} s\b", text) == []


@pytest.mark.parametrize(
    ("first", "step", "last"),
    [(0, 10**8, "600 ms"), (0, 1_234_567, "7.407 ms"), (10**6, 100, "1.000600 ms"), (0, 10, "60 ns")],
)
def test_nanoseconds_of_a_short_history_become_milliseconds_that_keep_its_events_apart(
    tmp_path: Path, first: int, step: int, last: str
) -> None:
    events = [("write", 1, 1), ("write", 2, 2), ("read", "nil", 1)]
    calls = [(kind, f, value) for f, *values in events for kind, value in zip(("invoke", "ok"), values, strict=True)]
    lines = [
        f"{{:process 0, :type :{kind}, :f :{f}, :value {value}, :time {first + n * step}}}"
        for n, (kind, f, value) in enumerate(calls, 1)
    ]
    assert f"read 1 at {last}," in page_text(tmp_path / "history.edn", "\n".join(lines))
    (ticks,) = re.findall(r'<div class="ticks">(.*?)</div>', (tmp_path / "history.html").read_text())
    assert ticks.count(f" {last[-2:]}<") >= 2


def edn(*events: str) -> str:
    """Return a history of events such as "0 invoke write 1", which are 1,234,567 ns apart."""
    line = "{{:process {}, :type :{}, :f :{}, :value {}, :time {time}}}"
    return "\n".join(line.format(*event.split(" ", 3), time=n * 1_234_567) for n, event in enumerate(events, 1))


NIL = edn(
    "0 invoke write nil", "0 ok write nil", "0 invoke cas [nil false]", "0 ok cas [nil false]",
    "0 invoke read nil", "0 ok read nil",
)  # fmt: skip


@pytest.mark.browser
def test_the_timeline_has_the_words_of_the_proof_and_exact_times(tmp_path: Path, open_page: Callable[..., Any]) -> None:
    assert "#1 cas nil to false → swapped" in page_text(tmp_path / "history.edn", NIL)
    page = open_page(tmp_path / "history.html")
    for row, title in enumerate(["write nil", "cas nil to false → swapped", "read → nil"]):
        page.evaluate(f"location.hash = '#op-{row}'")
        page.locator(f"h3:text-is('#{row} {title}')").wait_for()
    assert page.locator("dt:text-is('called') + dd").inner_text() == "6.173 ms (6172835 ns)"


def test_a_lock_with_two_holders_gets_no_cause(tmp_path: Path) -> None:
    events = [f"{client} {kind} acquire nil" for client in (0, 1) for kind in ("invoke", "ok")]
    assert "broken lock: Two clients held" in page_text(tmp_path / "history.edn", edn(*events))


def test_a_key_that_is_a_number_is_called_a_key(tmp_path: Path) -> None:
    history = edn(
        "0 invoke txn [[:append 3 1]]", "0 ok txn [[:append 3 1]]", "1 invoke txn [[:r 3 nil]]", "1 ok txn [[:r 3 [7]]]"
    )
    assert "read key 3 as [7]" in page_text(tmp_path / "history.edn", history, "--level", "serializable")


def test_a_cycle_of_transactions_is_the_first_drawing_and_has_each_reason_once(tmp_path: Path) -> None:
    history = edn(
        "0 invoke txn [[:r 1 nil] [:append 2 1]]", "1 invoke txn [[:r 2 nil] [:append 1 1]]",
        "0 ok txn [[:r 1 []] [:append 2 1]]", "1 ok txn [[:r 2 []] [:append 1 1]]",
        "2 invoke txn [[:r 1 nil] [:r 2 nil]]", "2 ok txn [[:r 1 [1]] [:r 2 [1]]]",
    )  # fmt: skip
    assert page_text(tmp_path / "history.edn", history, "--level", "serializable").count("comes before") == 2
    steps = re.findall(r"<li><div>.*?</li>", (tmp_path / "history.html").read_text().partition("</header>")[0])
    assert [re.findall(r"#op-(\d)", step)[:3] for step in steps] == [["0", "0", "1"], ["1", "1", "0"]]


def test_a_key_keeps_its_backticks_and_arrows(tmp_path: Path) -> None:
    text = page_text(tmp_path / "log.csv", STALE.format(*range(6)).replace(",x,", ",`a` -> b,"))
    assert text.count("-> b") == text.count("`a` -> b") > 1


def test_an_operation_that_timed_out_gets_no_cross(tmp_path: Path) -> None:
    history = edn(
        "0 invoke cas [3 4]", "0 info cas [3 4]", "1 invoke write 1", "1 ok write 1", "1 invoke read nil", "1 ok read 4"
    )
    text = page_text(tmp_path / "history.edn", history)
    assert "#0 cas 3 to 4 ?" in text
    assert re.findall(r"✗ (#\d) cannot follow", text) == ["#2"]
