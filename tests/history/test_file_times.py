"""A history can write its times as its file did, and knows the lines of its operations."""

from pathlib import Path

import pytest

from capsize.history.formats import read_history


@pytest.mark.parametrize(
    ("names", "cells", "expected"),
    [
        ("start,end", "100,250", ("100", "250")),
        ("start_us,end_us", "1766311200000001,1766311200000950", ("1766311200000001 µs", "1766311200000950 µs")),
        ("start,end", "1766311200123456789,1766311200123456999", ("1766311200123456789", "1766311200123456999")),
        ("start,end", "1766311200.123456,1766311200.700001", ("1766311200.123456", "1766311200.700001")),
        ("start_ms,end_ms", "-2.5,0.75", ("-2.50 ms", "0.75 ms")),
        ("start_s,took_ms", "7,25", ("7.000 s", "7.025 s")),
        ("start,end", "2026-12-21T23:59:59.900+02:00,2026-12-22T00:00:00.100+02:00", ("23:59:59.900", "00:00:00.100")),
    ],
)
def test_the_times_of_a_table_read_as_they_were_written(tmp_path: Path, names, cells, expected) -> None:
    (tmp_path / "log.csv").write_text(f"client,op,value,result,{names}\n0,write,1,,{cells}\n")
    history = read_history(tmp_path / "log.csv")
    assert (history.file_times.text(history[0].call_ns), history.file_times.text(history[0].return_ns)) == expected


def test_operations_keep_their_lines_when_joined_logs_are_sorted(tmp_path: Path) -> None:
    events = [(0, "invoke", 50), (0, "ok", 60), (0, "invoke", 70), (0, "ok", 80), (1, "invoke", 10), (1, "ok", 20)]
    lines = [f"{{:process {p}, :type :{kind}, :f :write, :value 1, :time {time}}}" for p, kind, time in events]
    (tmp_path / "history.edn").write_text("\n".join(lines))
    history = read_history(tmp_path / "history.edn")
    assert (history.first_lines.tolist(), history.last_lines.tolist()) == ([5, 1, 3], [6, 2, 4])
