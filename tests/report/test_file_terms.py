"""The explanation of an imported file has the file's own times and lines."""

import html
import re
from pathlib import Path

from capsize.cli import invoke

STALE = "client,op,key,value,result,start,end\na,write,x,1,,{},{}\nb,write,x,2,,{},{}\na,read,x,,1,{},{}\n"


def page_text(path: Path, text: str) -> str:
    """Return the words of the page above its timeline, without the text for an issue."""
    path.write_text(text)
    assert invoke(["check", str(path), "--report", str(path.with_suffix(".html"))]) == 1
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
    assert f"#0 was answered at {times[1]}, before #1 was called at {times[2]}." in text
    assert re.findall(r"\d\.\d{3} s\b", text) == []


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


def test_nanoseconds_of_a_short_history_get_commas_and_their_ticks_do_not_overlap(tmp_path: Path) -> None:
    events = [("write", 1, 1), ("write", 2, 2), ("read", "nil", 1)]
    calls = [(kind, f, value) for f, *values in events for kind, value in zip(("invoke", "ok"), values, strict=True)]
    lines = [
        f"{{:process 0, :type :{kind}, :f :{f}, :value {value}, :time {n * 100_000_000}}}"
        for n, (kind, f, value) in enumerate(calls, 1)
    ]
    assert "read 1 at 600,000,000 ns" in page_text(tmp_path / "history.edn", "\n".join(lines))
    (ticks,) = re.findall(r'<div class="ticks">(.*?)</div>', (tmp_path / "history.html").read_text())
    assert ticks.count(" ns<") == 2
